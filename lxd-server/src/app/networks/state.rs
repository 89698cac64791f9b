//! The state of network interfaces, and the addresses in use on a network.

use super::{Networks, leases};
use crate::app::everywhere::ObjectKind;
use crate::app::model::errors::host_error;
use crate::app::model::projects;
use crate::context::Context;
use crate::db::tables::objects::Object;
use crate::error::{Error, Result};
use host::network::{self, Address, Bridge};
use shared_api::config::device;
use shared_api::instances::InstanceStateNetworkAddress;
use shared_api::networks::{NetworkLease, NetworkState, NetworkStateBridge, NetworkStateCounters};

/// Returns the state of an interface of this host, which may be a network's.
pub async fn state(ctx: &Context, project: &str, name: &str) -> Result<NetworkState> {
    projects::check(&ctx.db, project).await?;
    let state = network::state(name).await.map_err(|error| match error {
        network::Error::NotFound(_) => Error::not_found(error),
        error => host_error(&error),
    })?;
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    Ok(NetworkState {
        addresses: state.addresses.into_iter().map(address).collect(),
        counters: NetworkStateCounters {
            bytes_received: signed(state.counters.bytes_received),
            bytes_sent: signed(state.counters.bytes_sent),
            packets_received: signed(state.counters.packets_received),
            packets_sent: signed(state.counters.packets_sent),
        },
        hwaddr: state.hwaddr,
        mtu: state.mtu.into(),
        state: if state.up { "up" } else { "down" }.to_owned(),
        kind: state.kind.to_owned(),
        bridge: state.bridge.map(bridge),
        ..NetworkState::default()
    })
}

/// Returns the addresses of a network's gateway and of the project's instances on all members.
pub async fn leases(ctx: &Context, project: &str, name: &str) -> Result<Vec<NetworkLease>> {
    projects::check(&ctx.db, project).await?;
    let read = ctx.db.read(|tx| {
        let network = Networks::RULES.find(tx, name)?;
        let mut leases = gateways(&network);
        leases.extend(leases::leases(tx, project, &network)?);
        Ok(leases)
    });
    read.await
}

fn address(address: Address) -> InstanceStateNetworkAddress {
    InstanceStateNetworkAddress {
        family: address.family.to_owned(),
        address: address.address.to_string(),
        netmask: address.prefix.to_string(),
        scope: address.scope.to_owned(),
    }
}

fn bridge(bridge: Bridge) -> NetworkStateBridge {
    NetworkStateBridge {
        id: bridge.id,
        stp: bridge.stp,
        forward_delay: bridge.forward_delay.into(),
        vlan_default: bridge.vlan_default.into(),
        vlan_filtering: bridge.vlan_filtering,
        upper_devices: bridge.ports,
    }
}

/// Returns the addresses of a network's gateway.
pub fn gateways(network: &Object) -> Vec<NetworkLease> {
    let addresses = ["ipv4.address", "ipv6.address"].map(|key| device::get(&network.config, key));
    let gateway = |address: &str| {
        let (address, _) = address.split_once('/')?;
        Some(NetworkLease {
            hostname: format!("{}.gw", network.name),
            address: address.to_owned(),
            kind: "gateway".to_owned(),
            ..NetworkLease::default()
        })
    };
    addresses.into_iter().flatten().filter_map(gateway).collect()
}
