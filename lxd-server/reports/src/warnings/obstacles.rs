//! Warnings about firewalls and other settings of the host that break networks.

use host::network::Obstacle;
use lxd_member::context::Context;
use lxd_member::db::tables::warnings::Condition;
use lxd_resources::ingress::serving;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::member;
use lxd_resources::networks::{host_names, ovn};
use shared_api::address::Address;
use shared_api::paths;

/// Returns the obstacles on this host. `joining` is the address of a server that is not yet a member, or empty.
pub async fn obstacles(ctx: &Context, joining: &str) -> Vec<Obstacle> {
    let own = member::own(ctx).await.ok().filter(|_| ctx.node.is_clustered());
    let address = own.as_ref().map_or(joining, |own| &own.address);
    let address = match address.parse::<Address>() {
        Ok(address) if !address.host.is_empty() => host_names::look_up(&address).await.ok(),
        _ => None,
    };

    let address = address.filter(|address| !host_names::is_host_only(address.ip()));
    ctx.networks().obstacles(address, ovn::tunnel_address(ctx).await).await
}

/// Returns a condition for each obstacle.
pub(super) async fn conditions(ctx: &Context) -> Vec<Condition> {
    let condition = |obstacle: Obstacle| {
        let url = obstacle.network.as_ref().map_or_else(|| paths::API.to_owned(), paths::network);
        Condition::new(obstacle.code, obstacle.to_string()).about(url)
    };
    let of_ingress = |(name, obstacle): (String, Obstacle)| {
        Condition::new(obstacle.code, obstacle.to_string()).about(paths::ingress(&name))
    };

    let ingresses = serving::obstacles(ctx).await.unwrap_or_default().into_iter().map(of_ingress);
    obstacles(ctx, "").await.into_iter().map(condition).chain(ingresses).collect()
}
