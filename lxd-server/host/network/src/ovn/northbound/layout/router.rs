//! The router of a network: its ports, routes, NAT and policies, and its connection to the uplink.

use std::net::IpAddr;

use ipnet::{IpAddrRange, IpNet, Ipv4AddrRange, Ipv6AddrRange};
use shared_api::config::ovn::{addresses, family};

use super::super::row::{Id, List, Row};
use super::super::table::Table;
use super::super::value::Value;
use super::dhcp;
use super::names::Side;
use super::network::{Network, protocol};
use crate::ovn::Uplink;

/// The priorities of policies.
const ALLOW: u16 = 600;
const DROP: u16 = 500;

pub(super) fn rows(network: &Network<'_>) -> Vec<Row> {
    let mut rows = vec![Row::named(Table::Router, &network.names.router())];
    rows.extend(address_sets(network));
    if !network.internal.is_empty() {
        rows.extend(internal(network));
    }
    if let Some(uplink) = network.logical.uplink.as_ref().filter(|_| !network.external.is_empty()) {
        rows.extend(external(network, uplink));
        rows.extend(gateways(network));
        rows.extend(source_nat(network));
        if !uplink.is_routed {
            rows.extend(published(network));
        }
    }
    rows
}

pub(super) fn port(
    network: &Network<'_>,
    name: &str,
    addresses: impl Iterator<Item = IpNet>,
) -> Row {
    Row::named(Table::RouterPort, name)
        .text("mac", &network.hwaddr)
        .set("networks", Value::texts(addresses))
        .within(network.router_list("ports"))
}

pub(super) fn route(network: &Network<'_>, subnet: IpNet, via: IpAddr, port: &str) -> Row {
    let columns = [
        ("route_table", Value::text("")),
        ("ip_prefix", Value::text(subnet)),
        ("nexthop", Value::text(via)),
        ("output_port", Value::text(port)),
    ];
    Row::rule(Table::Route, network.router_list("static_routes"), columns.into())
}

/// Returns a policy that drops packets.
pub(super) fn deny(network: &Network<'_>, condition: &str) -> Row {
    policy(network, DROP, condition, "drop")
}

fn policy(network: &Network<'_>, priority: u16, condition: &str, action: &str) -> Row {
    let columns = [
        ("priority", Value::number(priority)),
        ("match", Value::text(format_args!("({condition})"))),
        ("action", Value::text(action)),
    ];
    Row::rule(Table::Policy, network.router_list("policies"), columns.into())
}

/// Returns the sets of the addresses that belong to the network. Both always exist, because matches name both.
fn address_sets(network: &Network<'_>) -> [Row; 2] {
    let subnets = network.subnets();
    ["ip4", "ip6"].map(|wanted| {
        let subnets = subnets.iter().filter(|subnet| protocol(subnet.addr()) == wanted);
        Row::named(Table::AddressSet, &network.names.address_set(wanted))
            .set("addresses", Value::texts(subnets))
    })
}

/// Returns the port to the instances, their routes, and the policies that drop packets with foreign sources.
fn internal(network: &Network<'_>) -> Vec<Row> {
    let name = network.names.router_port(Side::Internal);
    let mut rows =
        Vec::from(link(network, Side::Internal, network.internal.iter().copied(), |port| {
            port.set("ipv6_ra_configs", dhcp::advertisements(network))
        }));
    rows.extend(network.routes().iter().map(|to| route(network, to.subnet, to.via, &name)));
    for ip in ["ip4", "ip6"] {
        let set = network.names.address_set(ip);
        let condition = format!("inport == \"{name}\" && {ip} && {ip}.src == ${set}");
        rows.push(policy(network, ALLOW, &condition, "allow"));
    }
    rows.push(deny(network, &format!("inport == \"{name}\"")));
    rows
}

/// Returns the switch that leads to the uplink, and the default routes.
fn external(network: &Network<'_>, uplink: &Uplink) -> Vec<Row> {
    let names = network.names;
    let group = Id::of(Table::ChassisGroup, &names.chassis_group());
    let addresses = network.external.iter().map(|external| external.address);
    let link = link(network, Side::External, addresses, |port| {
        port.refer("ha_chassis_group", Some(group))
    });
    let provider = Row::named(Table::SwitchPort, &names.uplink_port())
        .text("type", "localnet")
        .text("addresses", "unknown")
        .set("options", Value::map([("network_name", &uplink.name)]))
        .within(network.switch_list(Side::External, "ports"));
    let mut rows = vec![Row::named(Table::Switch, &names.switch(Side::External)), provider];
    rows.extend(link);
    for external in &network.external {
        let all = IpNet::new_assert(external.gateway, 0).trunc();
        rows.push(route(network, all, external.gateway, &names.router_port(Side::External)));
    }
    rows
}

/// Returns both ends of the link between the router and a switch. `complete` changes the router's end.
fn link(
    network: &Network<'_>,
    side: Side,
    addresses: impl Iterator<Item = IpNet>,
    complete: impl FnOnce(Row) -> Row,
) -> [Row; 2] {
    let name = network.names.router_port(side);
    let router =
        port(network, &name, addresses).set("options", Value::map([("gateway_mtu", network.mtu)]));
    let announce = matches!(side, Side::External).then_some(("nat-addresses", "router"));
    let switch = Row::named(Table::SwitchPort, &network.names.switch_port(side))
        .text("type", "router")
        .text("addresses", "router")
        .set("options", Value::map([("router-port", name.as_str())].into_iter().chain(announce)))
        .within(network.switch_list(side, "ports"));
    [complete(router), switch]
}

/// Returns the candidates for the gateway. A priority only depends on the network and the chassis, so networks spread
/// over the chassis, and other members do not change their order.
fn gateways(network: &Network<'_>) -> Vec<Row> {
    let name = network.names.chassis_group();
    let group = Row::named(Table::ChassisGroup, &name);
    let list = List { parent: group.id, column: "ha_chassis" };
    let candidate = |chassis: &String| {
        let key = format!("{name} {chassis}");
        let [high, low, ..] = *blake3::hash(key.as_bytes()).as_bytes();
        Row::keyed(Table::Chassis, &key)
            .text("chassis_name", chassis)
            .set("priority", Value::number(u16::from_be_bytes([high, low]) >> 1))
            .within(list)
    };
    network.logical.chassis.iter().map(candidate).chain([group]).collect()
}

fn source_nat(network: &Network<'_>) -> Vec<Row> {
    let translate = |subnet: &IpNet| {
        let key = format!("{}.nat.address", family(subnet.addr()));
        let own = uplink_address(network, subnet.addr())?;
        let source = addresses(&network.logical.config, &key).pop().unwrap_or(own);
        Some(nat(network, "snat", source, Value::text(subnet.trunc())))
    };
    let translated = network.internal.iter().filter(|subnet| network.is_on(subnet.addr(), "nat"));
    translated.filter_map(translate).collect()
}

/// Returns rules that translate external addresses to themselves, for which the router then answers ARP and NDP.
fn published(network: &Network<'_>) -> Vec<Row> {
    let own = network.interfaces.iter().flat_map(|interface| interface.addresses.iter().copied());
    let routes = network.routes().into_iter().filter(|route| route.is_external);
    let routed =
        routes.flat_map(|route| all_addresses(route.subnet).take(1 << Uplink::PROXIED_BITS_MAX));
    let all = own.filter(|address| !network.is_on(*address, "nat")).chain(routed);
    let publish = |address| {
        nat(network, "dnat_and_snat", address, Value::text(address))
            .set("options", Value::map([("stateless", true)]))
    };
    all.filter(|address| uplink_address(network, *address).is_some()).map(publish).collect()
}

fn nat(network: &Network<'_>, kind: &str, external: IpAddr, logical: Value) -> Row {
    let columns = [
        ("type", Value::text(kind)),
        ("external_ip", Value::text(external)),
        ("external_port_range", Value::text("")),
        ("logical_ip", logical),
    ];
    Row::rule(Table::Nat, network.router_list("nat"), columns.into())
}

/// Returns the router's address on the uplink in the family of another address.
fn uplink_address(network: &Network<'_>, like: IpAddr) -> Option<IpAddr> {
    let mut own = network.external.iter().map(|external| external.address.addr());
    own.find(|own| own.is_ipv4() == like.is_ipv4())
}

/// Returns the addresses of a subnet, including the first and the last.
fn all_addresses(subnet: IpNet) -> IpAddrRange {
    match subnet {
        IpNet::V4(net) => Ipv4AddrRange::new(net.network(), net.broadcast()).into(),
        IpNet::V6(net) => Ipv6AddrRange::new(net.network(), net.broadcast()).into(),
    }
}
