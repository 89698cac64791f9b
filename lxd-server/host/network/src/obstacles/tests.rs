//! Rule sets as administrators write them. The tests on hosts use those of real programs.

use serde_json::{Value, json};

use super::needs::{self, Routing};
use super::rules::Table;
use super::{blocked, iptables, nftables};
use crate::plan::Plan;
use crate::{Encryption, Network, Segment, Traffic, Tunnel};

const ALL_FORWARDED: &str = "outgoing traffic and traffic between instances";

/// Returns the traffic that a table blocks for the network `br0` and the tunnel from 10.0.0.2.
fn dropped(table: Table) -> String {
    let config = [("ipv4.address".to_owned(), "10.1.0.1/24".to_owned())].into();
    let name = "br0".parse().unwrap();
    let root = "/lxd".into();
    let traffic = Traffic::default();
    let plan = Plan::of(&Network { name, config, root, tunnel: None, traffic }).unwrap();
    let routing = Routing { uplink: Some("eth0".to_owned()), filters_bridges: true };
    let mut needs = needs::of_network(&plan, &routing, &routing);
    let peer = "10.0.0.2".parse().ok();
    let own = "10.0.0.1:4789".parse().unwrap();
    needs.push(needs::port("udp", peer, own, routing.uplink));
    let traffic = blocked(&[table], &needs).into_iter().map(|obstacle| {
        let text = obstacle.problem.split_once(" blocks ").unwrap().1;
        let text = text.split(" in the network").next().unwrap();
        text.split(" between the members").next().unwrap().to_owned()
    });
    Vec::from_iter(traffic).join("; ")
}

/// Returns the blocked traffic for rules that are separated by semicolons, and a chain whose policy is DROP.
fn with_iptables(chain: &str, rules: &str) -> String {
    let rules = String::from_iter(rules.split(';').map(|rule| format!("-A {rule}\n")));
    let text = format!("*filter\n:{chain} DROP [0:0]\n:own - [0:0]\n{rules}COMMIT\n");
    dropped(iptables::parse(iptables::NFT_V4, &text).unwrap())
}

fn with_nftables(statements: &Value) -> String {
    let listing = json!({"nftables": [
        {"chain": {"name": "in", "type": "filter", "hook": "input", "policy": "drop"}},
        {"rule": {"chain": "in", "expr": statements}},
    ]});
    let name = nftables::Name { family: "inet".to_owned(), table: "filter".to_owned() };
    dropped(nftables::parse(&name, &listing).unwrap())
}

#[test]
fn forwarded_packets_follow_the_rules_of_iptables() {
    for (rules, expected) in [
        ("FORWARD -j own; own -j RETURN; own -j ACCEPT", ALL_FORWARDED),
        ("FORWARD -g own; FORWARD -j ACCEPT", ALL_FORWARDED),
        ("FORWARD -j own; FORWARD -j LOG --log-prefix \"a b\"; FORWARD -j ACCEPT", ""),
        ("FORWARD -i br0 -j ACCEPT", "outgoing traffic"),
        ("FORWARD -i br+ -j ACCEPT; FORWARD -m state --state RELATED,ESTABLISHED -j ACCEPT", ""),
        ("FORWARD -s 10.1.0.0/24 -j ACCEPT; FORWARD -d 10.1.0.0/24 -j ACCEPT", ""),
        (
            "FORWARD -i br0 ! -o br0 -j ACCEPT; FORWARD -i eth0 -j ACCEPT",
            "traffic between instances",
        ),
        ("FORWARD -m physdev --physdev-is-bridged -j ACCEPT", "outgoing traffic"),
        ("FORWARD -m mark --mark 0x40000/0xff0000 -j ACCEPT", ALL_FORWARDED),
        ("FORWARD -m comment --comment \"\\\" -j ACCEPT \" -j own", ALL_FORWARDED),
    ] {
        assert_eq!(with_iptables("FORWARD", rules), expected, "{rules}");
    }
}

#[test]
fn ports_and_sources_are_compared() {
    for (rules, expected) in [
        ("INPUT -p tcp -m tcp --dport 4789 -j ACCEPT", "port 4789/udp; DHCP and DNS"),
        ("INPUT -p udp -m multiport --dports 53,4000:5000 -j ACCEPT", "DHCP"),
        ("INPUT -s 10.1.0.0/24 -j ACCEPT; INPUT -s 10.0.0.2/32 -j ACCEPT", "DHCP"),
        ("INPUT -i br0 -j ACCEPT; INPUT -s 10.0.0.3/32 -j ACCEPT", "port 4789/udp"),
    ] {
        assert_eq!(with_iptables("INPUT", rules), expected, "{rules}");
    }
}

#[test]
fn unknown_conditions_cause_no_alarm() {
    for rules in [
        "INPUT -m set --match-set friends src -j ACCEPT",
        "INPUT -m recent --update --seconds 30 -j DROP; INPUT -j ACCEPT",
        "INPUT -j own; own -m addrtype --dst-type LOCAL -j RETURN; own -j DROP; INPUT -j ACCEPT",
        "INPUT -j NFQUEUE --queue-num 0",
    ] {
        assert_eq!(with_iptables("INPUT", rules), "", "{rules}");
    }
    assert_eq!(with_nftables(&json!([{"vmap": {"key": {}, "data": "@named"}}])), "");
    assert_eq!(with_nftables(&json!([{"limit": {"rate": 1}}, {"accept": null}])), "");
}

#[test]
fn sets_ranges_and_maps_of_nftables_are_compared() {
    let port = |protocol| json!({"payload": {"protocol": protocol, "field": "dport"}});
    let source = |protocol| json!({"payload": {"protocol": protocol, "field": "saddr"}});
    let input = json!({"meta": {"key": "iifname"}});
    for (left, op, right, expected) in [
        (port("udp"), "==", json!({"set": [53, {"range": [4000, 5000]}]}), "DHCP"),
        (port("tcp"), "!=", json!(22), "port 4789/udp; DHCP and DNS"),
        (source("ip"), "==", json!({"prefix": {"addr": "10.0.0.0", "len": 8}}), "DHCP"),
        (source("ip"), "==", json!("@friends"), ""),
        (source("ip6"), "==", json!("@friends"), "port 4789/udp; DHCP and DNS"),
        (input.clone(), "!=", json!("eth*"), "port 4789/udp"),
    ] {
        let comparison = json!({"match": {"op": op, "left": left, "right": right}});
        let rule = json!([comparison, {"counter": {}}, {"accept": null}]);
        assert_eq!(with_nftables(&rule), expected, "{rule}");
    }
    let entries = json!([["br0", {"accept": null}], ["eth0", {"drop": null}]]);
    let map = json!([{"vmap": {"key": input, "data": {"set": entries}}}]);
    assert_eq!(with_nftables(&map), "port 4789/udp");
}

#[test]
fn the_advice_for_an_encrypted_network_only_opens_the_port_of_wireguard() {
    let local = [10, 0, 0, 1].into();
    let encryption = Some(Encryption::example(local));
    let segment = Segment { id: 7, port: 4789 };
    let tunnel = Tunnel { segment, local, peers: [].into(), address: None, encryption };
    let listing = json!({"nftables": [
        {"chain": {"name": "in", "type": "filter", "hook": "input", "policy": "drop"}},
    ]});
    let name = nftables::Name { family: "inet".to_owned(), table: "filter".to_owned() };
    let needs = needs::of_tunnel(&tunnel, Some(&"eth0".to_owned()));
    let found = blocked(&[nftables::parse(&name, &listing).unwrap()], &needs);
    let command = |rule| format!("nft 'insert rule inet filter in {rule} accept'");
    let commands = Vec::from_iter(found.into_iter().flat_map(|obstacle| obstacle.commands));
    assert_eq!(commands, ["udp dport 4790", "iifname \"lxdwg4790\""].map(command));
}

#[test]
fn the_tunnels_of_ovn_need_their_port() {
    let problems = |port: u16| {
        let rule = format!("-A INPUT -i eth0 -p udp -m udp --dport {port} -j ACCEPT");
        let text = format!("*filter\n:INPUT DROP [0:0]\n{rule}\nCOMMIT\n");
        let need = needs::of_geneve([10, 0, 0, 1].into(), Some("eth0".to_owned()));
        let found = blocked(&[iptables::parse(iptables::NFT_V4, &text).unwrap()], &[need]);
        String::from_iter(found.into_iter().map(|obstacle| obstacle.problem))
    };
    assert!(problems(4789).contains("blocks port 6081/udp between the members"));
    assert_eq!(problems(6081), "");
}
