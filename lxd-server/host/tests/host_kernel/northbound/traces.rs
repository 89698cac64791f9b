//! The paths that packets take through the flows of `ovn-northd`, according to `ovn-trace`.

use super::Central;
use super::example::{self, BLUE, GREEN, acl, config, hwaddr, port, router_hwaddr, yaml};
use crate::sandbox::inside;

/// An instance, by the id of its network and its own.
#[derive(Clone, Copy)]
struct Instance(i64, u16);

const C11: Instance = Instance(2, 11);
const C12: Instance = Instance(2, 12);
const C13: Instance = Instance(3, 13);

impl Instance {
    fn port(self) -> String {
        format!("lxd-net{}-instance-{}-eth0", self.0, self.1)
    }

    fn address(self) -> String {
        format!("10.{}.0.{}", 86 + self.0, self.1)
    }

    fn has_received(self, trace: &str) -> bool {
        trace.contains(&format!("output(\"{}\")", self.port()))
    }
}

impl Central {
    /// Traces a packet of an instance to a MAC address.
    fn send(&self, from: Instance, next: &str, fields: &str) -> String {
        let port = from.port();
        let own = hwaddr(from.1);
        let packet = format!(
            "inport == \"{port}\" && eth.src == {own} && eth.dst == {next} && ip.ttl == 64 && {fields}"
        );
        self.trace(&format!("lxd-net{}-ls-int", from.0), &packet)
    }

    /// Traces a packet of an instance through its router.
    fn route(&self, from: Instance, fields: &str) -> String {
        self.send(from, &router_hwaddr(from.0), fields)
    }

    /// Traces a packet from the uplink to the router of blue.
    fn enter(&self, fields: &str) -> String {
        let start = "inport == \"lxd-net2-ls-ext-lsp-provider\" && eth.src == 02:00:00:00:00:01 && ip.ttl == 64";
        self.trace(
            "lxd-net2-ls-ext",
            &format!("{start} && eth.dst == {} && {fields}", router_hwaddr(2)),
        )
    }

    /// Returns whether the router of blue answers for an address on the uplink.
    fn answers_arp(&self, address: &str) -> bool {
        let request = format!(
            "inport == \"lxd-net2-ls-ext-lsp-provider\" && eth.src == 02:00:00:00:00:01 \
            && eth.dst == ff:ff:ff:ff:ff:ff && arp.op == 1 && arp.sha == 02:00:00:00:00:01 \
            && arp.spa == 198.51.100.1 && arp.tpa == {address}"
        );
        self.trace("lxd-net2-ls-ext", &request).contains("arp.op = 2")
    }

    fn connects(&self, from: Instance, to: Instance, port: u16) -> bool {
        let next = if from.0 == to.0 { hwaddr(to.1) } else { router_hwaddr(from.0) };
        to.has_received(&self.send(from, &next, &tcp(&from.address(), &to.address(), port)))
    }
}

fn tcp(source: &str, destination: &str, port: u16) -> String {
    let ip = if source.contains(':') { "ip6" } else { "ip4" };
    format!(
        "{ip}.src == {source} && {ip}.dst == {destination} && tcp.dst == {port} && tcp.flags == 2"
    )
}

#[test]
fn acls_filter_by_selectors_priorities_and_defaults() {
    let name = "northbound::traces::acls_filter_by_selectors_priorities_and_defaults";
    inside(name, |sandbox| async move {
        let central = Central::with_northd(&sandbox);
        let mut topology = example::topology();
        let rules = "ingress: [
        {action: allow, source: '@internal', protocol: tcp, destination_port: 80-89},
        {action: drop, source: 'elsewhere, client', protocol: tcp, destination_port: '81'},
        {action: reject, state: logged, source: 10.88.0.2-10.88.0.12, protocol: tcp, destination_port: '82,83'},
        {action: drop, state: disabled},
        {action: allow, source: '@blue/to-green', protocol: tcp, destination_port: '90'},
        {action: allow, source: '@external', protocol: tcp, destination_port: '91'},
        {action: allow, source: '@blue/to-green, fd88::1-fd88::9, 10.0.0.5/8', protocol: icmp6, icmp_type: '128', icmp_code: '0'},
        {action: allow, source: '0.0.0.0/0, ::/0', protocol: udp, source_port: 0-65535}]";
        topology.acls = vec![acl(1, "web", rules), acl(2, "client", ""), acl(3, "elsewhere", "")];
        topology.networks[BLUE].ports[1].config = config("security.acls=client");
        let open = "security.acls=elsewhere security.acls.default.egress.action=allow";
        topology.networks[GREEN].config.extend(config(open));
        central.apply(&topology).await;

        let allowed = |from, to| {
            Vec::from_iter(
                [22, 80, 81, 82, 90, 91]
                    .into_iter()
                    .filter(|port| central.connects(from, to, *port)),
            )
        };
        assert_eq!(allowed(C12, C11), [80]);
        assert_eq!(allowed(C13, C11), [90, 91]);
        assert!(central.connects(C11, C12, 81) && !central.connects(C11, C13, 80));
        let inside =
            |source, port| central.send(C12, &hwaddr(11), &tcp(source, "10.88.0.11", port));
        assert!(inside("10.88.0.12", 82).contains("lxd_acl1-ingress-2"));
        assert!(!C11.has_received(&inside("10.89.0.13", 90)));
        let outside =
            |source, port| C11.has_received(&central.enter(&tcp(source, "10.88.0.11", port)));
        assert!(
            outside("192.0.2.1", 91) && !outside("192.0.2.1", 90) && !outside("10.89.0.13", 90)
        );

        let keys =
            "security.acls.default.egress.action=allow security.acls.default.egress.logged=true";
        topology.networks[BLUE].ports[0].config = config(keys);
        topology.networks[GREEN].ports[0].config =
            config("security.acls.default.ingress.action=allow");
        central.apply(&topology).await;
        assert!(central.connects(C11, C13, 22) && !central.connects(C12, C13, 22));
        assert!(central.route(C11, &tcp("10.88.0.11", "192.0.2.1", 22)).contains("11-eth0-egress"));
    });
}

#[test]
fn a_sender_does_not_open_its_filtered_neighbour() {
    let name = "northbound::traces::a_sender_does_not_open_its_filtered_neighbour";
    inside(name, |sandbox| async move {
        let central = Central::with_northd(&sandbox);
        let mut topology = example::topology();
        let server = "ingress: [{action: allow, protocol: tcp, destination_port: '80'}]";
        let open = "egress: [{action: allow, state: logged}]";
        topology.acls = vec![acl(1, "server", server), acl(2, "open", open), acl(3, "empty", "")];
        topology.networks[BLUE].config.remove("security.acls");

        let by_default = "security.acls=empty security.acls.default.egress.action=allow";
        for sender in ["security.acls=open", by_default] {
            for (action, is_open) in [("reject", false), ("drop", false), ("allow", true)] {
                let receiver =
                    format!("security.acls=server security.acls.default.ingress.action={action}");
                topology.networks[BLUE].ports[0].config = config(&receiver);
                topology.networks[BLUE].ports[1].config = config(sender);
                central.apply(&topology).await;

                assert_eq!(central.connects(C12, C11, 22), is_open, "{sender} {action}");
                assert!(central.connects(C12, C11, 80) && central.connects(C12, C13, 22));
            }
        }
    });
}

#[test]
fn routers_translate_and_forward_but_drop_foreign_sources() {
    let name = "northbound::traces::routers_translate_and_forward_but_drop_foreign_sources";
    inside(name, |sandbox| async move {
        let central = Central::with_northd(&sandbox);
        let mut topology = example::topology();
        let blue = &mut topology.networks[BLUE];
        blue.config.remove("security.acls");
        blue.ports[1].config = config(
            "ipv4.routes=10.99.0.0/24 ipv4.routes.external=203.0.113.8/31 ipv6.routes.external=2001:db8:1::/127",
        );
        blue.forwards[0].config = config("target_address=10.88.0.12");
        blue.load_balancers = vec![yaml(
            "{listen_address: '2001:db8:2::1', ports: [{protocol: tcp, listen_port: '80,81', target_backend: [a, b]}],
            backends: [{name: a, target_address: 'fd88::a', target_port: '90,91'}, {name: b, target_address: 'fd88::b'}]}",
        )];
        central.apply(&topology).await;
        central.nbctl("--wait=sb sync");
        for gateway in ["198.51.100.1", "2001:db8::1"] {
            central.sbctl(&format!(
                "-- --id=@router get Datapath_Binding lxd-net2-lr -- create MAC_Binding datapath=@router \
                logical_port=lxd-net2-lr-lrp-ext ip=\"{gateway}\" mac=\"02:00:00:00:00:01\""
            ));
        }

        let out = |source, destination| central.route(C12, &tcp(source, destination, 80));
        let leaves = |trace: String| trace.contains("output(\"lxd-net2-ls-ext-lsp-provider\")");
        assert!(out("10.88.0.12", "192.0.2.1").contains("ip4.src=198.51.100.102"));
        assert!(out("fd88::12", "2001:db8:9::1").contains("ip6.src=2001:db8::2"));
        assert!(
            leaves(out("203.0.113.9", "192.0.2.1")) && !leaves(out("203.0.113.10", "192.0.2.1"))
        );

        let enter = |destination, port| central.enter(&tcp("192.0.2.1", destination, port));
        assert!(
            C11.has_received(&enter("203.0.113.5", 80))
                && C12.has_received(&enter("203.0.113.5", 81))
        );
        assert!(C12.has_received(&enter("203.0.113.9", 22)));
        let balanced = &central.rows("Load_Balancer", "vips")[1];
        assert!(balanced.ends_with("[2001:db8:2::1]:81=[fd88::a]:91,[fd88::b]:81"), "{balanced}");
        let is_answered = |address| central.answers_arp(address);
        assert!(
            is_answered("203.0.113.5") && is_answered("203.0.113.9") && !is_answered("10.99.0.1")
        );

        assert!(C12.has_received(&central.route(C13, &tcp("10.89.0.13", "10.99.0.5", 80))));
        assert!(central.connects(C11, C13, 80) && !C13.has_received(&enter("10.89.0.13", 80)));
        let forged = format!(
            "inport == \"{}\" && eth.src == {} && eth.dst == {}",
            C12.port(),
            router_hwaddr(2),
            hwaddr(11)
        );
        assert!(!C11.has_received(&central.trace("lxd-net2-ls-int", &forged)));
    });
}

#[test]
fn equal_subnets_stay_apart() {
    inside("northbound::traces::equal_subnets_stay_apart", |sandbox| async move {
        let central = Central::with_northd(&sandbox);
        let mut topology = example::topology();
        topology.networks[BLUE].config.remove("security.acls");
        let mut twin = example::network(4, 88, &[11]);
        twin.uplink = None;
        twin.ports.push(port(88, 14));
        twin.ports[1].device = "odd \"name\" || 1".into();
        twin.ports[1].config =
            config("security.acls=web security.acls.default.ingress.logged=true");
        topology.networks.push(twin);
        central.apply(&topology).await;

        let twin = Instance(4, 11);
        let trace = central.route(C13, &tcp("10.89.0.13", "10.88.0.11", 80));
        assert!(C11.has_received(&trace) && !twin.has_received(&trace));
        for destination in ["10.88.0.12", "10.89.0.13", "192.0.2.1"] {
            let trace = central.route(twin, &tcp("10.88.0.11", destination, 80));
            assert!(
                !trace.contains("net2") && !trace.contains("net3") && !trace.contains("provider"),
                "{trace}"
            );
        }
        let request =
            "ip4.src == 0.0.0.0 && ip4.dst == 255.255.255.255 && udp.src == 68 && udp.dst == 67";
        let offer = central.send(twin, "ff:ff:ff:ff:ff:ff", request);
        assert!(
            offer.contains("offerip = 10.88.0.11") && offer.contains("dns_server = {10.88.0.1}"),
            "{offer}"
        );
    });
}
