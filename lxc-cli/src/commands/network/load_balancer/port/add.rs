//! `lxc network load-balancer port add`

use shared_api::load_balancers::{NetworkLoadBalancer, NetworkLoadBalancerPort};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Add ports to a load balancer
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkLoadBalancer>,
    /// `tcp` or `udp`
    #[arg(value_name = "protocol")]
    protocol: String,
    /// Ports to which clients connect, such as `80,90-99`
    #[arg(value_name = "listen-ports")]
    listen_port: String,
    /// Names of the backends that share the connections, separated by commas
    #[arg(value_name = "backend-names", value_delimiter = ',', num_args = 1, required = true)]
    target_backend: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, protocol, listen_port, target_backend } = arguments;
    let add = |balancer: &mut NetworkLoadBalancer| {
        balancer.ports.push(NetworkLoadBalancerPort {
            description: String::new(),
            protocol,
            listen_port,
            target_backend,
        });
        Ok(())
    };
    subject.change(ctx, add).await
}
