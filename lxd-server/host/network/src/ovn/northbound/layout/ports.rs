//! The internal switch of a network, with the ports and DNS records of its instances.

use std::net::IpAddr;

use hickory_proto::rr::Name;

use super::super::row::Row;
use super::super::table::Table;
use super::super::value::Value;
use super::dhcp;
use super::names::{Side, acl_group};
use super::network::{Interface, Network, group_list};

pub(super) fn rows(network: &Network<'_>) -> Vec<Row> {
    let switch = network.names.switch(Side::Internal);
    let group = Row::named(Table::PortGroup, &network.names.group()).label("lxd_switch", &switch);
    let mut rows = vec![Row::named(Table::Switch, &switch), group];
    for interface in &network.interfaces {
        rows.push(port(network, interface));
        if !interface.addresses.is_empty() {
            rows.push(records(network, interface).label("lxd_switch", &switch));
        }
    }
    rows
}

fn port(network: &Network<'_>, interface: &Interface<'_>) -> Row {
    let addresses = interface.addresses.iter().map(|address| format!(" {address}"));
    let chassis = interface.port.chassis.iter().map(|chassis| ("requested-chassis", chassis));
    let mut row = Row::named(Table::SwitchPort, &interface.name)
        .text("type", "")
        .text("addresses", interface.hwaddr.clone() + &addresses.collect::<String>())
        // Instances may add IP addresses of the subnet, as targets of forwards or for failover.
        .text("port_security", &interface.hwaddr)
        .set("options", Value::map(chassis))
        .within(network.switch_list(Side::Internal, "ports"))
        .within(group_list(&network.names.group(), "ports"));
    for &address in &interface.addresses {
        let column = if address.is_ipv4() { "dhcpv4_options" } else { "dhcpv6_options" };
        row = row.refer(column, dhcp::options(network, address));
    }
    for acl in interface.acls.iter().filter_map(|name| network.acls.get(name)) {
        row = row
            .within(group_list(&acl_group(acl.id), "ports"))
            .within(group_list(&network.names.acl_group(acl.id), "ports"));
    }
    row
}

/// Returns the forward and reverse records of an interface. OVN looks up names in lower case.
fn records(network: &Network<'_>, interface: &Interface<'_>) -> Row {
    let name = format!("{}.{}", interface.port.host, network.keys.get("dns.domain")).to_lowercase();
    let addresses = Vec::from_iter(interface.addresses.iter().map(IpAddr::to_string));
    let reverse = |address: &IpAddr| {
        (Name::from(*address).to_ascii().trim_end_matches('.').to_owned(), name.clone())
    };
    let records =
        interface.addresses.iter().map(reverse).chain([(name.clone(), addresses.join(" "))]);
    Row::keyed(Table::Dns, &interface.name)
        .set("records", Value::map(records))
        .label("lxd_switch_port", &interface.name)
        .within(network.switch_list(Side::Internal, "dns_records"))
}
