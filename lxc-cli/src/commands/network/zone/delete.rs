//! `lxc network zone delete`

use shared_api::zones::NetworkZone;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete network zones
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkZone>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name, path) = arguments.subject.locate(ctx)?;
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Network Zone {name} deleted"))?)
}
