//! `lxc network load-balancer backend add`

use shared_api::load_balancers::{NetworkLoadBalancer, NetworkLoadBalancerBackend};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Add backends to a load balancer
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkLoadBalancer>,
    /// Name of the new backend
    #[arg(value_name = "backend-name")]
    backend: String,
    /// Address of the instance
    #[arg(value_name = "target-address")]
    target_address: String,
    /// Ports of the instance; the default is the same ports
    #[arg(value_name = "target-ports")]
    target_port: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, backend, target_address, target_port } = arguments;
    let add = |balancer: &mut NetworkLoadBalancer| {
        balancer.backends.push(NetworkLoadBalancerBackend {
            name: backend,
            description: String::new(),
            target_port: target_port.unwrap_or_default(),
            target_address,
        });
        Ok(())
    };
    subject.change(ctx, add).await
}
