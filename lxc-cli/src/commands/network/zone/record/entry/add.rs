//! `lxc network zone record entry add`

use shared_api::zones::{NetworkZoneRecord, NetworkZoneRecordEntry};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Add a network zone record entry
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkZoneRecord>,
    /// Type of the entry, such as `A` or `TXT`
    #[arg(value_name = "type")]
    kind: String,
    /// Value in the syntax of zone files, such as `10 mail.example.net.`
    #[arg(value_name = "value")]
    value: String,
    /// Time to live in seconds (300 by default)
    #[arg(long, value_name = "seconds", default_value = "0", hide_default_value = true)]
    ttl: u32,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, kind, value, ttl } = arguments;
    let add = |record: &mut NetworkZoneRecord| {
        record.entries.push(NetworkZoneRecordEntry { kind, ttl, value });
        Ok(())
    };
    subject.change(ctx, add).await
}
