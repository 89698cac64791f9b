//! The settings that instances receive by DHCP and in router advertisements.

use std::net::IpAddr;

use ipnet::IpNet;
use shared_api::config::device;
use shared_api::config::ovn::family;

use super::super::row::{Id, Row};
use super::super::table::Table;
use super::super::value::{Value, quote};
use super::names::Side;
use super::network::Network;

const LEASE_SECONDS: u32 = 3600;

/// The room for domains in an option. OVN does not split longer options.
const DOMAINS_BYTES_MAX: usize = 250;

type Options = Vec<(&'static str, String)>;

pub(super) fn rows(network: &Network<'_>) -> Vec<Row> {
    let row = |subnet: &IpNet| {
        let router = subnet.addr();
        let mut options = if router.is_ipv4() { ipv4(network, router) } else { ipv6(network) };
        let servers = name_servers(network, router);
        options
            .extend(servers.first().map(|_| ("dns_server", format!("{{{}}}", servers.join(",")))));
        Row::keyed(Table::Dhcp, &key(network, router))
            .text("cidr", subnet.trunc())
            .set("options", Value::map(options))
            .label("lxd_switch", &network.names.switch(Side::Internal))
    };
    network.internal.iter().filter(|subnet| network.is_on(subnet.addr(), "dhcp")).map(row).collect()
}

/// Returns the row for the family of an address, if that has DHCP.
pub(super) fn options(network: &Network<'_>, address: IpAddr) -> Option<Id> {
    network.is_on(address, "dhcp").then(|| Id::of(Table::Dhcp, &key(network, address)))
}

/// Returns the column `ipv6_ra_configs` of the router's internal port.
pub(super) fn advertisements(network: &Network<'_>) -> Value {
    let Some(router) = network.internal.iter().map(IpNet::addr).find(IpAddr::is_ipv6) else {
        return Value::default();
    };
    let mode = match (network.is_on(router, "dhcp"), network.is_on(router, "dhcp.stateful")) {
        (false, _) => "slaac",
        (true, false) => "dhcpv6_stateless",
        (true, true) => "dhcpv6_stateful",
    };
    let fixed = [
        ("address_mode", mode),
        ("send_periodic", "true"),
        ("min_interval", "30"),
        ("max_interval", "60"),
    ];
    let mut options = Vec::from(fixed.map(|(name, value)| (name, value.to_owned())));
    options.push(("mtu", network.mtu.to_string()));
    options.extend(name_servers(network, router).into_iter().take(1).map(|first| ("rdnss", first)));
    options.extend(domains(search_list(network)).map(|list| ("dnssl", list)));
    Value::map(options)
}

fn ipv4(network: &Network<'_>, router: IpAddr) -> Options {
    let mut options = vec![
        ("server_id", router.to_string()),
        ("server_mac", network.hwaddr.clone()),
        ("router", router.to_string()),
        ("lease_time", LEASE_SECONDS.to_string()),
        ("mtu", network.mtu.to_string()),
    ];
    let search = device::get(&network.logical.config, "dns.search").and_then(domains);
    options
        .extend(domains(network.keys.get("dns.domain")).map(|name| ("domain_name", quote(name))));
    options.extend(search.map(|list| ("domain_search_list", quote(list))));
    options
}

fn ipv6(network: &Network<'_>) -> Options {
    // OVN sends this option as a single name.
    let first = search_list(network).split(',').next().and_then(domains);
    let search = first.map(|name| ("domain_search", quote(name)));
    [("server_id", network.hwaddr.clone())].into_iter().chain(search).collect()
}

fn key(network: &Network<'_>, address: IpAddr) -> String {
    format!("{} {}", network.names.switch(Side::Internal), family(address))
}

fn name_servers(network: &Network<'_>, like: IpAddr) -> Vec<String> {
    let servers = network.name_servers().into_iter();
    servers
        .filter(|server| server.is_ipv4() == like.is_ipv4())
        .map(|server| server.to_string())
        .collect()
}

fn search_list<'a>(network: &Network<'a>) -> &'a str {
    let domain = network.keys.get("dns.domain");
    device::get(&network.logical.config, "dns.search").unwrap_or(domain)
}

/// Returns the domains of a list that fit into an option. OVN copies them into its flows without escaping them.
fn domains(list: &str) -> Option<String> {
    let is_plain = |name: &&str| {
        !name.is_empty()
            && name.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char))
    };
    let mut bytes = 0;
    let names = list.split(',').map(str::trim).filter(is_plain).take_while(|name| {
        bytes += name.len() + 2;
        bytes <= DOMAINS_BYTES_MAX
    });
    Some(Vec::from_iter(names).join(",")).filter(|list| !list.is_empty())
}
