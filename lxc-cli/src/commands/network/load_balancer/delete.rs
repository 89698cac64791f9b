//! `lxc network load-balancer delete`

use shared_api::load_balancers::NetworkLoadBalancer;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete network load balancers
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkLoadBalancer>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let address = arguments.subject.target.address.clone();
    let (client, _, path) = arguments.subject.locate(ctx)?;
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Network load balancer {address} deleted"))?)
}
