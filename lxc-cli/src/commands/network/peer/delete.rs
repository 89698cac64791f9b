//! `lxc network peer delete`

use shared_api::networks::NetworkPeer;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete network peerings
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkPeer>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let peer = arguments.subject.target.peer.clone();
    let (client, _, path) = arguments.subject.locate(ctx)?;
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Network peer {peer} deleted"))?)
}
