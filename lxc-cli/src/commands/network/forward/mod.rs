//! `lxc network forward …`

mod create;
mod delete;
mod list;
mod port;

use clap::{Args, Subcommand};
use shared_api::config::Map;
use shared_api::networks::{NetworkForward, NetworkForwardPort, NetworkForwardPut};
use shared_api::paths;

use super::remove_port::HasPorts;
use crate::commands::configured::{self, Configured};
use crate::context::Context;

/// Manage network forwards
///
/// A forward sends connections to an address on to instances. In a bridge, the address must belong to a cluster member or
/// be routed to it. In an OVN network, it comes from the uplink.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<NetworkForward>),
    Create(create::Arguments),
    Delete(delete::Arguments),
    List(list::Arguments),
    Port(port::Group),
    Show(configured::show::Arguments<NetworkForward>),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Port(group) => port::run(ctx, group).await,
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
    }
}

/// A forward of a network.
#[derive(Args, Default)]
pub(crate) struct ForwardArgs {
    /// Address to which clients connect
    #[arg(value_name = "listen-address")]
    address: String,
    /// Cluster member of the forward, if several have one for this address
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

impl From<ForwardArgs> for Option<String> {
    fn from(target: ForwardArgs) -> Self {
        target.target
    }
}

impl Configured for NetworkForward {
    const KIND: &'static str = "network forward";
    const ARGUMENT: &'static str = "[remote:]network";
    const HELP: &'static str = "Name of the network";
    const COMMENT: &'static str = "### This is a YAML representation of the network forward.
### Any line starting with a '# will be ignored.
###
### A network forward consists of a default target address and optional set of port forwards for a listen address.
###
### An example would look like:
### listen_address: 192.0.2.1
### config:
###   target_address: 198.51.100.2
### description: test desc
### ports:
### - description: port forward
###   protocol: tcp
###   listen_port: 80,81,8080-8090
###   target_address: 198.51.100.3
###   target_port: 80,81,8080-8090
### location: lxd01
###
### Note that the listen_address and location cannot be changed.

";
    type Target = ForwardArgs;
    type Put = NetworkForwardPut;

    fn path(name: &str, target: &ForwardArgs) -> String {
        paths::network_forward(name, &target.address)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }
}

impl HasPorts for NetworkForward {
    type Port = NetworkForwardPort;

    fn ports(&mut self) -> &mut Vec<NetworkForwardPort> {
        &mut self.ports
    }

    fn listen(port: &NetworkForwardPort) -> (&str, &str) {
        (&port.protocol, &port.listen_port)
    }
}
