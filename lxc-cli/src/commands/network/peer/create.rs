//! `lxc network peer create`

use anyhow::ensure;
use shared_api::networks::{NetworkPeer, NetworkPeerPut, NetworkPeersPost};
use shared_api::paths;

use crate::context::Context;
use crate::{editor, pairs};

/// Create new network peering
///
/// If standard input is not a terminal, the description and configuration are read from it as YAML.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the network
    #[arg(value_name = "[remote:]network")]
    network: String,
    /// Name of the new peer
    #[arg(value_name = "peer")]
    peer: String,
    /// Other network, by default in the same project
    #[arg(value_name = "[project/]target-network")]
    target: String,
    /// Configuration of the new peer
    #[arg(value_name = "key=value")]
    config: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { network, peer: name, target, config } = arguments;
    let (client, network) = ctx.object(&network, "network")?;
    ensure!(!name.is_empty(), "Missing peer name");
    ensure!(!target.is_empty(), "Missing target network");
    let (target_project, target_network) = target.split_once('/').unwrap_or(("", &target));
    let pairs = pairs::parse(&config, |pair| format!("Bad key/value pair: {pair}"))?;
    let NetworkPeerPut { description, mut config } = editor::read_new(ctx).await?;
    config.extend(pairs);
    let request = NetworkPeersPost {
        description,
        config,
        name: name.clone(),
        target_project: target_project.to_owned(),
        target_network: target_network.to_owned(),
    };
    client.create(&client.in_project(&paths::network_peers(&network), &[]), &request).await?;
    let path = client.in_project(&paths::network_peer(&network, &name), &[]);
    let created: NetworkPeer = client.get(&path).await?;
    let state = match created.status.as_str() {
        NetworkPeer::CREATED => "created".to_owned(),
        NetworkPeer::PENDING => {
            "pending (please complete mutual peering on peer network)".to_owned()
        }
        other => format!("is in unexpected state \"{other}\""),
    };
    Ok(ctx.ui.note(format_args!("Network peer {name} {state}"))?)
}
