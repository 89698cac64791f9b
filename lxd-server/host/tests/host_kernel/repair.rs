//! Tests of the repair of running networks, and of changes that affect all of them.

use host::network::{Network, NetworkDriver, Networks, Segment, Tunnel, driver};

use crate::network::{dnsmasqs, network};
use crate::sandbox::{Sandbox, inside, sh, wait_until};

/// Starts two networks whose tunnels lead to one other member. No interface reaches that member.
async fn two_networks(sandbox: &Sandbox, host: &Networks) -> [Network; 2] {
    sh("ip address add 192.0.2.1/32 dev lo");
    let networks = [1, 2].map(|id| {
        let config = format!("ipv4.address=10.85.{id}.1/24 ipv4.nat=true ipv6.address=none");
        let tunnel = Tunnel {
            segment: Segment { id, port: 4789 },
            local: [192, 0, 2, 1].into(),
            peers: [[192, 0, 2, 2].into()].into(),
            address: None,
            encryption: None,
        };
        Network { tunnel: Some(tunnel), ..network(sandbox, &format!("br{id}"), &config) }
    });
    bridge().start_together(host, &networks).await.unwrap();
    networks
}

fn bridge() -> &'static dyn NetworkDriver {
    driver("bridge").unwrap()
}

fn port(bridge: &str) -> String {
    let line = sh(&format!("ip -brief link show master {bridge}"));
    line.split_whitespace().next().unwrap().to_owned()
}

#[test]
fn neighbours_are_no_change_of_the_host() {
    inside("repair::neighbours_are_no_change_of_the_host", |_| async move {
        std::fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1").unwrap();
        sh("ip link add near type veth peer name far");
        let host = Networks::default();
        let before = host.changes().await;
        sh("ip neighbour add 192.0.2.9 lladdr 00:16:3e:00:00:09 dev near");
        assert_eq!(host.changes().await, before);
        sh("ip address add 192.0.2.1/24 dev near");
        assert!(host.changes().await > before);
    });
}

#[test]
fn interfaces_of_instances_are_no_change_of_the_host() {
    inside("repair::interfaces_of_instances_are_no_change_of_the_host", |_| async move {
        sh("ip link add br1 address 00:16:3e:00:00:01 type bridge");
        sh("ip link add near master br1 type veth peer name far");
        let host = Networks::default();
        let before = host.changes().await;

        sh("ip link add veth0000000a type veth peer name veth0000000b");
        sh("ip link set veth0000000a master br1 up");
        sh("ip address add 192.0.2.1/24 dev veth0000000a");
        assert_eq!(host.changes().await, before);

        sh("ip link set br1 mtu 1400");
        assert!(host.changes().await > before);
    });
}

#[test]
fn damage_is_noticed_and_repaired() {
    inside("repair::damage_is_noticed_and_repaired", |sandbox| async move {
        let host = Networks::default();
        let [first, _] = two_networks(&sandbox, &host).await;
        let rules = || {
            let parts = [
                "chain inet lxd out.br1",
                "chain inet lxd pstrt.br2",
                "table inet lxd_tunnel_br1",
                "table bridge lxd_tunnel_br2",
            ];
            parts.map(|part| sh(&format!("nft list {part}")))
        };
        let state =
            || (rules(), sh("ip -4 -oneline address"), sh("bridge fdb show").contains("192.0.2.2"));
        let intact = state();
        for damage in [
            "nft flush ruleset".to_owned(),
            "nft delete table inet lxd_tunnel_br1".to_owned(),
            "nft flush chain inet lxd out.br1 ; delete chain inet lxd out.br1".to_owned(),
            "ip address delete 10.85.1.1/24 dev br1".to_owned(),
            format!("bridge fdb delete 00:00:00:00:00:00 dev {}", port("br1")),
        ] {
            bridge().start(&host, &first).await.unwrap();
            let before = host.changes().await;
            sh(&damage);
            assert!(host.changes().await > before, "{damage}");
            assert!(!bridge().start(&host, &first).await.unwrap());
            assert_eq!(state(), intact, "{damage}");
            assert!(sh(&format!("bridge fdb show dev {}", port("br1"))).contains("192.0.2.2"));
        }
    });
}

#[test]
fn a_new_member_is_admitted_to_all_tunnels_at_once() {
    inside("repair::a_new_member_is_admitted_to_all_tunnels_at_once", |sandbox| async move {
        let host = Networks::default();
        let mut networks = two_networks(&sandbox, &host).await;
        wait_until("one dnsmasq", || dnsmasqs(&networks[0]).len() == 1).await;
        let services = dnsmasqs(&networks[0]);
        for network in &mut networks {
            network.tunnel.as_mut().unwrap().peers.insert([192, 0, 2, 3].into());
        }
        bridge().start_together(&host, &networks).await.unwrap();
        // Replaced tables would get new handles.
        let rules = sh("nft --handle list ruleset");
        assert_eq!(rules.matches("192.0.2.3").count(), 2, "{rules}");
        for network in &networks {
            let affects_instances = bridge().start(&host, network).await.unwrap();
            assert!(!affects_instances);
        }
        assert_eq!(sh("nft --handle list ruleset"), rules);
        assert_eq!(sh("bridge fdb show").matches("192.0.2.3").count(), 2);
        assert_eq!(dnsmasqs(&networks[0]), services);
    });
}
