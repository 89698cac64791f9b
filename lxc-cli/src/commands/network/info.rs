//! `lxc network info`

use std::fmt::Write;

use shared_api::networks::{NetworkState, NetworkStateBridge};
use shared_api::paths;

use crate::commands::instance::human;
use crate::context::{self, Context};

/// Get runtime information on networks
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the network, or of an interface of the host
    #[arg(value_name = "[remote:]network")]
    network: String,
    /// Cluster member whose interface to show, instead of the one that responds
    #[arg(long, value_name = "member")]
    target: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.network, "network")?;
    let target = context::target(arguments.target.as_deref());
    let path = client.in_project(&paths::network_state(&name), &target);
    let state: NetworkState = client.get(&path).await?;
    let mut text = String::new();
    interface(&mut text, &name, &state)?;
    if let Some(state) = &state.bridge {
        bridge(&mut text, state)?;
    }
    if let Some(ovn) = &state.ovn {
        writeln!(text, "\nOVN:\n  Chassis: {}", ovn.chassis)?;
    }
    Ok(ctx.ui.text(text)?)
}

fn interface(text: &mut String, name: &str, state: &NetworkState) -> std::fmt::Result {
    writeln!(text, "Name: {name}")?;
    writeln!(text, "MAC address: {}", state.hwaddr)?;
    writeln!(text, "MTU: {}", state.mtu)?;
    writeln!(text, "State: {}", state.state)?;
    writeln!(text, "Type: {}", state.kind)?;
    if !state.addresses.is_empty() {
        writeln!(text, "\nIP addresses:")?;
    }
    for address in &state.addresses {
        let family = &address.family;
        let scope = &address.scope;
        writeln!(text, "  {family}\t{}/{} ({scope})", address.address, address.netmask)?;
    }
    let counters = &state.counters;
    writeln!(text, "\nNetwork usage:")?;
    writeln!(text, "  Bytes received: {}", human(counters.bytes_received))?;
    writeln!(text, "  Bytes sent: {}", human(counters.bytes_sent))?;
    writeln!(text, "  Packets received: {}", counters.packets_received)?;
    writeln!(text, "  Packets sent: {}", counters.packets_sent)
}

fn bridge(text: &mut String, bridge: &NetworkStateBridge) -> std::fmt::Result {
    writeln!(text, "\nBridge:")?;
    writeln!(text, "  ID: {}", bridge.id)?;
    writeln!(text, "  STP: {}", bridge.stp)?;
    writeln!(text, "  Forward delay: {}", bridge.forward_delay)?;
    writeln!(text, "  Default VLAN ID: {}", bridge.vlan_default)?;
    writeln!(text, "  VLAN filtering: {}", bridge.vlan_filtering)?;
    writeln!(text, "  Upper devices: {}", bridge.upper_devices.join(", "))
}
