//! Tests of the comparison of ports, on the output of `ovs-vsctl`.

use std::collections::BTreeMap;

use base::id::InstanceId;
use serde_json::{Value, json};

use super::ports::{self, Changes};
use super::switch::Switch;
use super::{Chassis, Error, LocalPort};

const WEB: InstanceId = InstanceId::new(1);

#[test]
fn only_changed_ports_of_an_instance_are_written() {
    assert_eq!(changes(&[("veth1", "web")], false), (vec![], vec![]));
    assert_eq!(changes(&[("veth1", "web"), ("veth9", "new")], false), (vec![], names(&["veth9"])));
    assert_eq!(changes(&[("veth1", "other")], false), (names(&["veth1"]), names(&["veth1"])));
    assert_eq!(changes(&[], false), (names(&["veth1"]), vec![]));
}

#[test]
fn only_ports_of_this_daemon_are_removed() {
    // The wanted port stays, although its interface is missing, too.
    assert_eq!(changes(&[("veth1", "web")], true), (names(&["veth2"]), vec![]));
    let taken = [("veth1", "web"), ("veth2", "a"), ("veth3", "b"), ("ovn-node2-0", "c")];
    assert_eq!(changes(&taken, false).0, ["veth2"]);
}

#[test]
fn a_repair_completes_a_failed_removal_although_the_interface_exists() {
    let chassis = Chassis { root: "/lxd".into(), integration_bridge: "br-int".into() };
    let repair = || Changes::of(&chassis, &switch(), &ports::wanted(&chassis), |_| false).removed;
    let new = LocalPort { interface: "veth9".to_owned(), port: "new".to_owned() };
    ports::record_removal(&chassis, WEB, &[new]);
    assert!(repair().is_empty());
    ports::record_removal(&chassis, WEB, &[]);
    assert_eq!(Vec::from_iter(repair()), ["veth1"]);
}

#[test]
fn interfaces_that_cannot_be_opened_are_reported() {
    let check = |name| switch().check_interface(name).map_err(|error| error.to_string());
    assert_eq!(["veth1", "unknown"].map(check), [Ok(()), Ok(())]);
    let error = check("veth2").unwrap_err();
    assert_eq!(error, "Open vSwitch cannot use interface \"veth2\": Device or resource busy");
}

#[test]
fn incomplete_output_is_an_error() {
    for output in ["", "{\"data\":[]}", "[]"] {
        assert!(matches!(Switch::parse(output), Err(Error::Output(_))), "{output}");
    }
}

/// Returns the removed and the added interfaces for these ports of [`WEB`].
fn changes(ports: &[(&str, &str)], are_missing: bool) -> (Vec<String>, Vec<String>) {
    let chassis = Chassis { root: "/lxd".into(), integration_bridge: "br-int".into() };
    let port = |(interface, port): &(&str, &str)| LocalPort {
        interface: (*interface).to_owned(),
        port: (*port).to_owned(),
    };
    let wanted = BTreeMap::from([(WEB, ports.iter().map(port).collect())]);
    let Changes { removed, added } = Changes::of(&chassis, &switch(), &wanted, |_| are_missing);
    (Vec::from_iter(removed), added.into_iter().map(|(_, port)| port.interface).collect())
}

/// Returns a switch with ports of two instances, one of another daemon, and a tunnel.
fn switch() -> Switch {
    let ids = |owner: &str, instance: &str, port: &str| {
        json!(["map", [["iface-id", port], ["lxd_instance", instance], ["lxd_owner", owner]]])
    };
    let interfaces = json!([
        ["veth1", ids("/lxd", "1", "web"), ["set", []]],
        ["veth2", ids("/lxd", "2", "db"), "Device or resource busy"],
        ["veth3", ids("/other", "1", "web"), ["set", []]],
        ["ovn-node2-0", ["map", []], ["set", []]],
    ]);
    let ports = json!([[["uuid", "a"], "veth1"], [["uuid", "b"], "veth2"], [["uuid", "c"], "up"]]);
    let bridges = json!([
        ["br-int", "", ["set", [["uuid", "a"], ["uuid", "b"]]], ["map", []]],
        ["up", "netdev", ["uuid", "c"], ["map", []]],
    ]);
    let line = |data: Value| format!("{}\n", json!({"data": data}));
    Switch::parse(&[json!([[["map", []]]]), ports, bridges, interfaces].map(line).concat()).unwrap()
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}
