//! Tests of packets between a machine on a bridge and an outside host: NAT, routes, ACLs and forwards.

use std::fs::File;
use std::net::UdpSocket;
use std::time::Duration;

use host::network::{self, Network, Running};
use nix::sched::{CloneFlags, setns};
use serde_json::{from_value, json};

use crate::lease::Machine;
use crate::network::network;
use crate::sandbox::{Sandbox, inside, sh};

#[test]
fn nat_and_routing_follow_the_configuration() {
    inside("routing::nat_and_routing_follow_the_configuration", |sandbox| async move {
        let (mut bridge, mut running) = connect(&sandbox).await;
        let sources = || {
            ["192.0.2.2:7", "[2001:db8::2]:7"].map(|to| {
                let receiver = socket("outside", to);
                socket("machine", "[::]:0").send_to(b"", to).unwrap();
                receiver.recv_from(&mut []).unwrap().1.ip().to_string()
            })
        };
        assert_eq!(sources(), ["10.99.0.2", "fd42::2"]);
        sh("nft table inet host { chain out { type nat hook postrouting priority srcnat ; \
            udp dport 7 snat ip to 192.0.2.9 ; udp dport 7 snat ip6 to 2001:db8::9 ; } ; }");
        for (keys, expected) in [
            ("ipv4.nat=true ipv6.nat=true", ["192.0.2.1", "2001:db8::1"]),
            (
                "ipv4.nat.address=192.0.2.5 ipv6.nat.address=2001:db8::5",
                ["192.0.2.5", "2001:db8::5"],
            ),
            ("ipv4.nat.order=after", ["192.0.2.9", "2001:db8::5"]),
            ("ipv6.nat.order=after", ["192.0.2.9", "2001:db8::9"]),
        ] {
            bridge.config.extend(network(&sandbox, "br0", keys).config);
            network::update(&mut running, &bridge).await.unwrap();
            assert_eq!(sources(), expected, "{keys}");
        }
        sh("nft delete table inet host");
        assert_eq!(sources(), ["192.0.2.5", "2001:db8::5"]);

        let rules = "nft list table inet lxd";
        for (key, command, text, appears) in [
            ("ipv6.routes=fd43::/64", "ip -6 route show dev br0", "fd43::/64", true),
            ("ipv6.routing=false", rules, "version 6 iifname \"br0\" reject", true),
            ("ipv4.firewall=false", rules, "udp dport 67 accept", false),
            ("ipv6.firewall=false", rules, "udp dport 547 accept", false),
        ] {
            assert_ne!(sh(command).contains(text), appears, "without {key}");
            bridge.config.extend(network(&sandbox, "br0", key).config);
            network::update(&mut running, &bridge).await.unwrap();
            assert_eq!(sh(command).contains(text), appears, "{key}");
        }
    });
}

#[test]
fn acls_and_forwards_select_packets_by_all_fields() {
    inside("routing::acls_and_forwards_select_packets_by_all_fields", |sandbox| async move {
        let (mut bridge, mut running) = connect(&sandbox).await;
        let keys = "security.acls=one \
            security.acls.default.egress.action=allow security.acls.default.egress.logged=true \
            security.acls.default.ingress.action=drop security.acls.default.ingress.logged=true";
        bridge.config.extend(network(&sandbox, "br0", keys).config);
        let ingress = json!([
            {"action": "allow", "protocol": "udp", "source_port": "1", "state": "disabled"},
            {"action": "allow", "protocol": "udp", "source_port": "2", "destination": "10.99.0.3"},
            {"action": "allow", "protocol": "udp", "source_port": "3", "destination": "10.99.0.2"},
            {"action": "reject", "protocol": "icmp4", "icmp_type": "3", "icmp_code": "99"},
        ]);
        let port = json!({"protocol": "udp", "listen_port": "5,6", "target_port": "8,7", "target_address": "10.99.0.2"});
        bridge.traffic.acls = from_value(json!([{"ingress": ingress}])).unwrap();
        bridge.traffic.forwards =
            from_value(json!([{"listen_address": "192.0.2.1", "ports": [port]}])).unwrap();
        network::update(&mut running, &bridge).await.unwrap();

        let [machine, outside] = ["machine", "outside"].map(|name| socket(name, "0.0.0.0:7"));
        for port in 1..=3 {
            socket("outside", &format!("0.0.0.0:{port}")).send_to(b"", "192.0.2.1:6").unwrap();
        }
        assert_eq!(machine.recv_from(&mut []).unwrap().1.port(), 3, "the others are dropped");
        machine.send_to(b"", "192.0.2.2:7").unwrap();
        outside.recv(&mut []).unwrap();
        // The kernel only logs the packets of the first network namespace.
        let rules = sh("nft list ruleset");
        for rule in [
            "log prefix \"br0-egress \" accept",
            "log prefix \"br0-ingress \" drop",
            "icmp code 99 reject",
        ] {
            assert!(rules.contains(rule), "{rule} in {rules}");
        }
    });
}

#[test]
fn multicast_tunnels_follow_the_configuration() {
    inside("routing::multicast_tunnels_follow_the_configuration", |sandbox| async move {
        let (mut bridge, mut running) = connect(&sandbox).await;
        let keys = "tunnel.t.protocol=vxlan tunnel.t.group=239.1.2.3 tunnel.t.id=42 \
                    tunnel.t.interface=wan0 tunnel.t.port=4000 tunnel.t.ttl=9";
        bridge.config.extend(network(&sandbox, "br0", keys).config);
        network::update(&mut running, &bridge).await.unwrap();
        assert!(sh("ip -details link show br0-t").contains(" ttl 9 "));
        sh("ip -n outside link add vx up type vxlan id 42 group 239.1.2.3 dstport 4000 dev eth0");
        sh("ip -n outside address add 10.99.0.3/24 dev vx");
        sh("ip netns exec machine busybox ping -c 1 -W 5 10.99.0.3");
    });
}

/// Creates the bridge `br0` with the namespace `machine`, and the namespace `outside` behind the interface `wan0`.
async fn connect(sandbox: &Sandbox) -> (Network, Running) {
    let bridge = network(sandbox, "br0", "ipv4.address=10.99.0.1/24 ipv6.address=fd42::1/64");
    let running = network::create(&bridge).await.unwrap();
    // The host cannot forward packets until its link-local address is checked.
    std::fs::write("/proc/sys/net/ipv6/conf/default/accept_dad", "0").unwrap();
    Machine::new(sandbox, "machine", "br0");
    for line in [
        "-n machine address add 10.99.0.2/24 dev eth0",
        "-n machine address add fd42::2/64 dev eth0 nodad",
        "-n machine route add default via 10.99.0.1",
        "-n machine route add 2001:db8::/64 via fd42::1 src fd42::2",
        "netns add outside",
        "link add name wan0 up type veth peer name eth0 netns outside",
        "address add 192.0.2.1/24 dev wan0",
        "address add 2001:db8::1/64 dev wan0 nodad",
        "-n outside link set eth0 up",
        "-n outside address add 192.0.2.2/24 dev eth0",
        "-n outside address add 2001:db8::2/64 dev eth0 nodad",
        "-n outside route add default via 192.0.2.1",
    ] {
        sh(&format!("ip {line}"));
    }
    (bridge, running)
}

/// Opens a socket in a network namespace.
fn socket(namespace: &str, address: &str) -> UdpSocket {
    let bind = || {
        let namespace = File::open(format!("/run/netns/{namespace}")).unwrap();
        setns(namespace, CloneFlags::CLONE_NEWNET).unwrap();
        UdpSocket::bind(address).unwrap()
    };
    let socket = std::thread::scope(|scope| scope.spawn(bind).join().unwrap());
    socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    socket
}
