//! `lxc network forward port add`

use shared_api::networks::{NetworkForward, NetworkForwardPort};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Add ports to a forward
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkForward>,
    /// `tcp` or `udp`
    #[arg(value_name = "protocol")]
    protocol: String,
    /// Ports to which clients connect, such as `80,90-99`
    #[arg(value_name = "listen-ports")]
    listen_port: String,
    /// Address of the instance
    #[arg(value_name = "target-address")]
    target_address: String,
    /// Ports of the instance; the default is the same ports
    #[arg(value_name = "target-ports")]
    target_port: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, protocol, listen_port, target_address, target_port } = arguments;
    let add = |forward: &mut NetworkForward| {
        forward.ports.push(NetworkForwardPort {
            description: String::new(),
            protocol,
            listen_port,
            target_port: target_port.unwrap_or_default(),
            target_address,
        });
        Ok(())
    };
    subject.change(ctx, add).await
}
