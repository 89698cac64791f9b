//! The state of network interfaces.

use super::{ovn, scoped};
use crate::model::errors::host_error;
use host::network::{self, Address, Bridge};
use lxd_member::context::Context;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::db::tables::scope::Scope;
use lxd_member::error::{Error, Result};
use shared_api::instances::InstanceStateNetworkAddress;
use shared_api::networks::{NetworkState, NetworkStateBridge, NetworkStateCounters};

/// Returns the state of a logical network, or of an interface of this host, which may be a network's.
pub async fn state(ctx: &Context, project: &str, name: &str) -> Result<NetworkState> {
    let key = &scoped::key(ctx, project, name).await?;
    match ctx.db.read_local(|tx| NETWORKS.by_name(tx, key)).await? {
        Some(network) if ovn::is_logical(&network.kind) => ovn::state(ctx, &network).await,
        _ if Scope::of_key(key).is_default() => interface_state(name).await,
        _ => Err(Error::not_found("Network not found")),
    }
}

async fn interface_state(name: &str) -> Result<NetworkState> {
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
