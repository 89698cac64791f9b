//! `lxc network zone record entry remove`

use anyhow::Context as _;
use shared_api::zones::{NetworkZoneRecord, NetworkZoneRecordEntry};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Remove a network zone record entry
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkZoneRecord>,
    /// Type of the entry
    #[arg(value_name = "type")]
    kind: String,
    /// Value of the entry, written as it is shown
    #[arg(value_name = "value")]
    value: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, kind, value } = arguments;
    let remove = |record: &mut NetworkZoneRecord| {
        let is_removed =
            |entry: &NetworkZoneRecordEntry| entry.kind == kind && entry.value == value;
        let place = record.entries.iter().position(is_removed);
        record.entries.remove(place.context("Couldn't find a matching entry")?);
        Ok(())
    };
    subject.change(ctx, remove).await
}
