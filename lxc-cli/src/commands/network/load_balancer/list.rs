//! `lxc network load-balancer list`

use shared_api::load_balancers::NetworkLoadBalancer;
use shared_api::paths;

use crate::context::Context;
use crate::table::{self, OutputArguments, Rows};

/// List available network load balancers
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
    let path = client.in_project(&paths::network_load_balancers(name), &[("recursion", "1")]);
    let balancers: Vec<NetworkLoadBalancer> = client.get(&path).await?;
    Ok(ctx.ui.data(table::render(arguments.output.format, &balancers, rows)?)?)
}

fn rows(balancers: &[NetworkLoadBalancer]) -> Rows {
    // Only a floating address has a location.
    let has_locations = balancers.iter().any(|balancer| !balancer.location.is_empty());
    let row = |balancer: &NetworkLoadBalancer| {
        let mut row = vec![
            balancer.listen_address.clone(),
            balancer.description.clone(),
            balancer.ports.len().to_string(),
        ];
        row.extend(has_locations.then(|| balancer.location.clone()));
        row
    };

    let mut columns = vec!["LISTEN ADDRESS", "DESCRIPTION", "PORTS"];
    columns.extend(has_locations.then_some("LOCATION"));
    Rows { columns, rows: balancers.iter().map(row).collect() }
}
