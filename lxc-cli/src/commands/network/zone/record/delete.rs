//! `lxc network zone record delete`

use shared_api::zones::NetworkZoneRecord;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete network zone records
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkZoneRecord>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let record = arguments.subject.target.record.clone();
    let (client, _, path) = arguments.subject.locate(ctx)?;
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Network zone record {record} deleted"))?)
}
