//! The state of a logical network, which is that of its router.

use super::northbound;
use host::network::hwaddr_text;
use host::network::ovn::router_hwaddr;
use ipnet::IpNet;
use lxd_member::context::Context;
use lxd_member::db::tables::objects::Object;
use lxd_member::error::Result;
use shared_api::config::ovn::{FAMILIES, subnets, uplink};
use shared_api::config::{Effective, setting};
use shared_api::instances::InstanceStateNetworkAddress;
use shared_api::networks::{NetworkState, NetworkStateOvn};

/// Returns the state of a logical network.
pub(in crate::networks) async fn state(ctx: &Context, network: &Object) -> Result<NetworkState> {
    let config = &network.config;
    let chassis = match uplink(config) {
        Some(_) => northbound::gateway_chassis(ctx, network.id).await?,
        None => None,
    };
    let gateways = FAMILIES.iter().flat_map(|family| subnets(config, &format!("{family}.address")));
    Ok(NetworkState {
        addresses: gateways.map(address).collect(),
        hwaddr: hwaddr_text(router_hwaddr(network.id, config)),
        mtu: Effective::network(config).parsed(setting::network::BRIDGE_MTU).into(),
        state: "up".to_owned(),
        kind: "broadcast".to_owned(),
        ovn: Some(NetworkStateOvn { chassis: chassis.unwrap_or_default() }),
        ..NetworkState::default()
    })
}

fn address(gateway: IpNet) -> InstanceStateNetworkAddress {
    InstanceStateNetworkAddress {
        family: if gateway.addr().is_ipv4() { "inet" } else { "inet6" }.to_owned(),
        address: gateway.addr().to_string(),
        netmask: gateway.prefix_len().to_string(),
        scope: "link".to_owned(),
    }
}
