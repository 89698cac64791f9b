//! `lxc network forward create`

use shared_api::networks::{NetworkForwardPut, NetworkForwardsPost};
use shared_api::paths;

use crate::commands::network::listen::{self, Listen};
use crate::context::{self, Context};
use crate::editor;

/// Create new network forwards
///
/// If standard input is not a terminal, the description, configuration and ports are read from it as YAML.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the network
    #[arg(value_name = "[remote:]network")]
    network: String,
    #[command(flatten)]
    listen: Listen,
    /// Cluster member that receives the connections of a bridge, instead of the one that serves the request
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, network) = ctx.object(&arguments.network, "network")?;
    let (listen_address, pairs) = arguments.listen.parse()?;
    let NetworkForwardPut { description, mut config, ports } = editor::read_new(ctx).await?;
    config.extend(pairs);
    let request = NetworkForwardsPost { description, config, ports, listen_address };
    let target = context::target(arguments.target.as_deref());
    let path = client.in_project(&paths::network_forwards(network), &target);
    let address = listen::create(&client, &path, &request).await?.unwrap_or(request.listen_address);
    Ok(ctx.ui.note(format_args!("Network forward {address} created"))?)
}
