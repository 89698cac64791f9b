//! Tests of the rows for unusual and invalid values.

use std::collections::BTreeSet;

use base::id::InstanceId;
use shared_api::config::Map;
use shared_api::networks::{NetworkAcl, NetworkAclRule};

use super::super::table::Table;
use super::super::value::Value;
use super::{port_name, router_hwaddr, rows};
use crate::ovn::{Acl, Logical, Port, Topology, Uplink};

fn config(keys: &str) -> Map {
    let pairs = keys.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns a network with an uplink and one interface.
fn topology(keys: &str, interface_keys: &str) -> Topology {
    let port = Port {
        instance: InstanceId::new(7),
        device: "eth0".to_owned(),
        host: "c1".to_owned(),
        hwaddr: "00:16:3e:00:00:07".to_owned(),
        addresses: vec!["10.0.0.7".parse().unwrap()],
        config: config(interface_keys),
        chassis: None,
    };
    let network = Logical {
        id: 1,
        config: config(&format!(
            "ipv4.address=10.0.0.1/24 volatile.network.ipv4.address=192.0.2.9 {keys}"
        )),
        uplink: Some(Uplink {
            gateways: vec!["192.0.2.1/24".parse().unwrap()],
            ..Uplink::default()
        }),
        ports: vec![port],
        ..Logical::default()
    };
    Topology { networks: vec![network], ..Topology::default() }
}

fn values(topology: &Topology, table: Table, column: &str) -> Vec<Value> {
    let rows = rows(topology).into_iter().filter(|row| row.id.table == table);
    rows.filter_map(|mut row| row.columns.remove(column)).collect()
}

fn texts(topology: &Topology, table: Table, column: &str) -> Vec<String> {
    values(topology, table, column).iter().filter_map(Value::as_text).collect()
}

/// Returns the matches of an ingress rule, without their common start.
fn matches(fields: &str) -> Vec<String> {
    let rule: NetworkAclRule =
        serde_yaml::from_str(&format!("{{action: allow, {fields}}}")).unwrap();
    let acl = |id, name: &str, project: &str| {
        let acl = NetworkAcl {
            name: name.to_owned(),
            ingress: vec![rule.clone()],
            ..NetworkAcl::default()
        };
        Acl { id, project: project.to_owned(), acl }
    };
    let acls = vec![acl(5, "web", ""), acl(6, "unused", ""), acl(8, "web", "other")];
    let all = texts(&Topology { acls, ..topology("", "security.acls=web") }, Table::Acl, "match");
    assert!(!all.concat().contains("lxd_acl8"));
    all.iter()
        .filter_map(|text| Some(text.strip_prefix("(outport == @lxd_acl5")?.split_once(')')?.1))
        .map(String::from)
        .collect()
}

#[test]
fn rules_become_matches() {
    for (fields, expected) in [
        ("state: enabled", ""),
        ("source: '10.0.0.5/24, fd00::1'", " && (ip4.src == 10.0.0.0/24 || ip6.src == fd00::1)"),
        ("destination: 10.0.0.2-10.0.0.4", " && ((ip4.dst >= 10.0.0.2 && ip4.dst <= 10.0.0.4))"),
        ("protocol: udp, source_port: '053'", " && (udp) && (udp.src == 53)"),
        (
            "protocol: icmp6, icmp_type: '1', icmp_code: '4'",
            " && (icmp6) && (icmp6.type == 1) && (icmp6.code == 4)",
        ),
        ("source: '#internal'", " && (eth.src == $lxd_net1_macs)"),
        ("source: 'web, unused, @net/gone'", " && (eth.src == $lxd_acl5_net1_macs)"),
    ] {
        assert_eq!(matches(fields), [expected], "{fields}");
    }
}

#[test]
fn disabled_rules_and_invalid_text_match_nothing() {
    for fields in [
        "state: disabled",
        "source: unused",
        "source: '10.0.0.1 || 1'",
        "protocol: 'tcp || 1'",
        "protocol: tcp, destination_port: '1) || (1'",
        "protocol: icmp4, icmp_type: '1 || 1'",
    ] {
        assert_eq!(matches(fields), [""; 0], "{fields}");
    }
}

#[test]
fn long_lists_are_split_into_several_rules() {
    let addresses = Vec::from_iter((0..10_000).map(|number| format!("fd00::{number}")));
    let matches = matches(&format!("source: '{}'", addresses.join(",")));
    assert!(matches.iter().all(|text| text.len() < 32 << 10));
    assert_eq!(matches.concat().matches("ip6.src").count(), addresses.len());
}

#[test]
fn names_of_devices_and_domains_cannot_leave_their_quotes() {
    assert_eq!(
        port_name(1, InstanceId::new(7), "a\" || é"),
        "lxd-net1-instance-7-a%22%20%7C%7C%20%C3%A9"
    );
    let topology =
        topology("ipv6.address=fd00::1/64 dns.domain=x\");drop dns.search=a.test,\");drop", "");
    let options = [
        values(&topology, Table::Dhcp, "options"),
        values(&topology, Table::RouterPort, "ipv6_ra_configs"),
    ];
    let text = format!("{options:?}");
    assert!(text.contains("a.test") && !text.contains("drop"), "{text}");
}

#[test]
fn missing_acl_leaves_the_default_rules() {
    let topology = topology("security.acls=gone security.acls.default.egress.action=drop", "");
    assert!(
        texts(&topology, Table::Acl, "action").ends_with(&["reject", "drop"].map(String::from))
    );
}

#[test]
fn only_l2proxy_publishes_external_addresses() {
    let routes = "ipv4.routes=10.1.0.0/30 ipv4.routes.external=203.0.113.0/31";
    let external = |topology: &Topology| texts(topology, Table::Nat, "external_ip");
    let mut plain = topology("", routes);
    assert_eq!(external(&plain), ["10.0.0.7", "203.0.113.0", "203.0.113.1"]);
    let translated = topology("ipv4.nat=true ipv4.nat.address=203.0.113.9", routes);
    assert_eq!(external(&translated), ["203.0.113.9", "203.0.113.0", "203.0.113.1"]);
    plain.networks[0].uplink.as_mut().unwrap().is_routed = true;
    assert_eq!(external(&plain), [""; 0]);
    assert_eq!(
        texts(&plain, Table::Route, "ip_prefix"),
        ["10.1.0.0/30", "203.0.113.0/31", "0.0.0.0/0"]
    );
}

#[test]
fn gateways_differ_between_networks_and_keep_their_priorities() {
    let priorities = |id, chassis: &[&str]| {
        let mut topology = topology("", "");
        topology.networks[0].id = id;
        topology.networks[0].chassis = chassis.iter().copied().map(String::from).collect();
        Vec::from_iter(values(&topology, Table::Chassis, "priority").iter().map(Value::as_number))
    };
    assert_eq!(priorities(1, &["a", "b"]), priorities(1, &["a", "b", "c"])[..2]);
    let is_first_preferred = |id| priorities(id, &["a", "b"]).is_sorted();
    assert_eq!(BTreeSet::from_iter((1..20).map(is_first_preferred)).len(), 2);
}

#[test]
fn routers_have_different_addresses_unless_one_is_set() {
    assert_ne!(router_hwaddr(1, &Map::new()), router_hwaddr(2, &Map::new()));
    assert_eq!(
        router_hwaddr(1, &config("bridge.hwaddr=00:16:3e:01:02:03")),
        [0, 0x16, 0x3e, 1, 2, 3]
    );
}
