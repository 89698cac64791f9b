//! `lxc network forward delete`

use shared_api::networks::NetworkForward;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete network forwards
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkForward>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let address = arguments.subject.target.address.clone();
    let (client, _, path) = arguments.subject.locate(ctx)?;
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Network forward {address} deleted"))?)
}
