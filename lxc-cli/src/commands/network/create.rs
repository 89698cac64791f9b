//! `lxc network create`

use shared_api::config::network::is_member_key;
use shared_api::networks::{NetworkPut, NetworksPost};
use shared_api::paths;

use crate::commands::configured::create::Members;
use crate::context::Context;
use crate::{editor, pairs};

/// Create new networks
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the new network
    #[arg(value_name = "[remote:]name")]
    network: String,
    /// Configuration of the new network
    #[arg(value_name = "key=value")]
    config: Vec<String>,
    #[command(flatten)]
    members: Members,
    /// Type of the network
    #[arg(short = 't', long = "type", value_name = "type")]
    kind: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let network = ctx.resource(&arguments.network)?;
    let client = ctx.client(&network)?;
    let NetworkPut { mut config, description } = editor::read_redirected(ctx).await?;
    config.extend(pairs::parse(&arguments.config, |pair| format!("Bad key/value pair: {pair}"))?);
    let request = |config| NetworksPost {
        config,
        name: network.name.clone(),
        kind: arguments.kind.clone().unwrap_or_default(),
        description: description.clone(),
        ..NetworksPost::default()
    };
    let paths = [paths::NETWORKS, &paths::network(&network.name)];
    arguments.members.create(&client, paths, config, is_member_key, request).await?;
    Ok(match arguments.members.target {
        Some(member) => {
            ctx.ui.note(format_args!("Network {} pending on member {member}", network.name))
        }
        None => ctx.ui.note(format_args!("Network {} created", network.name)),
    }?)
}
