//! `lxc network peer …`

mod create;
mod delete;
mod list;

use clap::{Args, Subcommand};
use shared_api::config::Map;
use shared_api::networks::{NetworkPeer, NetworkPeerPut};
use shared_api::paths;

use crate::commands::configured::{self, Configured};
use crate::context::Context;

/// Manage network peerings
///
/// A peering routes traffic directly between two OVN networks. It is pending until each network has a peer that names
/// the other.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<NetworkPeer>),
    Create(create::Arguments),
    Delete(delete::Arguments),
    List(list::Arguments),
    Show(configured::show::Arguments<NetworkPeer>),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
    }
}

/// A peer of a network.
#[derive(Args, Default)]
pub(crate) struct PeerArgs {
    /// Name of the peer
    #[arg(value_name = "peer")]
    peer: String,
}

impl From<PeerArgs> for Option<String> {
    fn from(_: PeerArgs) -> Self {
        None
    }
}

impl Configured for NetworkPeer {
    const KIND: &'static str = "network peer";
    const ARGUMENT: &'static str = "[remote:]network";
    const HELP: &'static str = "Name of the network";
    const COMMENT: &'static str = "### This is a YAML representation of the network peer.
### Any line starting with a '# will be ignored.
###
### An example would look like:
### description: A peering to mynet
### config: {}
### name: mypeer
### target_project: default
### target_network: mynet
### status: Pending
###
### Note that the name, target_project, target_network and status fields cannot be changed.

";
    type Target = PeerArgs;
    type Put = NetworkPeerPut;

    fn path(name: &str, target: &PeerArgs) -> String {
        paths::network_peer(name, &target.peer)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }
}
