//! The plans of tunnels. `tests/run vm-networks` tests encrypted ones in the kernel.

use std::collections::BTreeMap;

use super::*;
use crate::{Network, Traffic};

fn key(letter: char) -> PublicKey {
    format!("{letter}{}=", "A".repeat(42)).parse().unwrap()
}

/// Returns the plan of a member with one peer, which has published these keys.
fn plan(local: &str, peer_keys: Option<&str>, link_mtu: u32) -> Plan {
    let peer = IpAddr::from([10, 0, 0, 2]);
    let local = local.parse().unwrap();
    let encryption = peer_keys.map(|letters| {
        let peers = BTreeMap::from_iter(letters.chars().map(|letter| (key(letter), peer)));
        Encryption { peers, ..Encryption::example(local) }
    });
    let segment = Segment { id: 7, port: 4789 };
    let tunnel = Some(Tunnel { segment, local, peers: [peer].into(), address: None, encryption });
    let name = "blue".parse().unwrap();
    let root = "/lxd".into();
    let traffic = Traffic::default();
    let network = Network { name, config: Map::new(), root, tunnel, traffic };
    Plan::on_link(&network, Some(link_mtu)).unwrap()
}

#[test]
fn the_mtu_leaves_room_for_wireguard() {
    for (local, keys, link_mtu, mtu) in [
        ("10.0.0.1", None, 1500, 1450),
        ("10.0.0.1", Some(""), 1500, 1370),
        ("10.0.0.1", Some(""), 9000, 1370),
        ("10.0.0.1", Some(""), 1450, 1320),
        ("10.0.0.1", Some(""), 1300, 1280),
        ("fd00::1", Some(""), 1500, 1350),
    ] {
        assert_eq!(plan(local, keys, link_mtu).mtu, mtu, "{local} {link_mtu}");
    }
}

#[test]
fn a_link_carries_the_largest_packets_of_its_networks() {
    for (mtus, largest) in [
        (vec![Some(1300)], 1300),
        (vec![Some(1300), None], 1370),
        (vec![Some(1300), None, Some(8000)], 8000),
    ] {
        let mut plan = Plan { mtu: 1300, ..plan("10.0.0.1", Some(""), 1500) };
        plan.tunnel.as_mut().unwrap().encryption.as_mut().unwrap().mtus.extend(mtus);
        assert_eq!(largest_mtu(&plan), largest);
    }
}

#[test]
fn new_keys_do_not_affect_instances() {
    let [clear, one, other] =
        [None, Some("B"), Some("BC")].map(|keys| plan("10.0.0.1", keys, 1500));
    assert!(!one.affects_instances(&other));
    assert!(one.affects_instances(&clear) && clear.affects_instances(&one));
}

#[test]
fn an_encrypted_tunnel_only_sends_to_published_keys() {
    let destinations = |keys| plan("10.0.0.1", Some(keys), 1500).tunnel.unwrap().destinations();
    assert_eq!(destinations(""), BTreeSet::new());
    assert_eq!(destinations("BC"), ['B', 'C'].map(|letter| key(letter).address().into()).into());
}

#[test]
fn a_failure_to_encrypt_does_not_restore_cleartext() {
    let [clear, encrypted] = [None, Some("B")].map(|keys| plan("10.0.0.1", keys, 1500));
    assert_eq!(encrypted.fallback(&clear).tunnel.unwrap().destinations(), BTreeSet::new());
    assert_eq!(clear.fallback(&encrypted), encrypted);
    assert_eq!(clear.fallback(&clear), clear);
}

#[test]
fn ports_in_cleartext_keep_the_names_of_earlier_releases() {
    let name = |keys| interface("blue", &plan("10.0.0.1", keys, 1500).tunnel.unwrap());
    assert_eq!(name(None), "lxdvx164776069e");
    assert_ne!(name(Some("")).len(), name(None).len());
}
