//! `lxc network forward port remove` and `lxc network load-balancer port remove`

use anyhow::ensure;

use crate::commands::configured::{Configured, NamedObject};
use crate::context::Context;

/// An object with ports to which clients connect.
pub(crate) trait HasPorts: Configured {
    type Port;

    fn ports(&mut self) -> &mut Vec<Self::Port>;
    /// Returns the protocol and the listen ports of an entry.
    fn listen(port: &Self::Port) -> (&str, &str);
}

#[derive(clap::Args)]
#[command(about = format!("Remove ports from a {}", Of::KIND.trim_start_matches("network ")))]
pub(crate) struct Arguments<Of: HasPorts> {
    #[command(flatten)]
    subject: NamedObject<Of>,
    /// Only remove ports of this protocol
    #[arg(value_name = "protocol")]
    protocol: Option<String>,
    /// Only remove the entry with these ports, written as they are shown
    #[arg(value_name = "listen-ports")]
    listen_port: Option<String>,
    /// Remove all ports that match
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run<Of: HasPorts>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    let Arguments { subject, protocol, listen_port, force } = arguments;
    let is_removed = |port: &Of::Port| {
        let (of_protocol, of_listen_port) = Of::listen(port);
        protocol.as_ref().is_none_or(|protocol| of_protocol == *protocol)
            && listen_port.as_ref().is_none_or(|listen_port| of_listen_port == *listen_port)
    };
    let remove = |object: &mut Of| {
        let ports = object.ports();
        let count = ports.iter().filter(|port| is_removed(port)).count();
        ensure!(count > 0, "No matching port(s) found");
        ensure!(count == 1 || force, "Multiple ports match. Use --force to remove them all");
        ports.retain(|port| !is_removed(port));
        Ok(())
    };
    subject.change(ctx, remove).await
}
