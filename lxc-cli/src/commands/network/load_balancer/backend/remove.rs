//! `lxc network load-balancer backend remove`

use anyhow::ensure;
use shared_api::load_balancers::NetworkLoadBalancer;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Remove backends from a load balancer
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkLoadBalancer>,
    /// Name of the backend
    #[arg(value_name = "backend-name")]
    backend: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, backend: name } = arguments;
    let remove = |balancer: &mut NetworkLoadBalancer| {
        let count = balancer.backends.len();
        balancer.backends.retain(|backend| backend.name != name);
        ensure!(balancer.backends.len() < count, "No matching backend found");
        Ok(())
    };
    subject.change(ctx, remove).await
}
