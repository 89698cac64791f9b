//! `lxc network peer list`

use shared_api::networks::NetworkPeer;
use shared_api::paths;

use crate::context::Context;
use crate::table::{self, OutputArguments, Rows};

/// List available network peers
#[derive(clap::Args)]
#[command(visible_alias = "ls")]
pub(crate) struct Arguments {
    /// Name of the network
    #[arg(value_name = "[remote:]network")]
    network: String,
    #[command(flatten)]
    output: OutputArguments,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.network, "network")?;
    let path = client.in_project(&paths::network_peers(name), &[("recursion", "1")]);
    let peers: Vec<NetworkPeer> = client.get(&path).await?;
    Ok(ctx.ui.data(table::render(arguments.output.format, &peers, rows)?)?)
}

fn rows(peers: &[NetworkPeer]) -> Rows {
    let row = |peer: &NetworkPeer| {
        // LXD forgets the target when the other side is deleted.
        let target = match peer.target_network.as_str() {
            "" => "Unknown".to_owned(),
            network => format!("{}/{network}", peer.target_project),
        };
        vec![peer.name.clone(), peer.description.clone(), target, peer.status.to_uppercase()]
    };
    Rows {
        columns: vec!["NAME", "DESCRIPTION", "PEER", "STATE"],
        rows: peers.iter().map(row).collect(),
    }
}
