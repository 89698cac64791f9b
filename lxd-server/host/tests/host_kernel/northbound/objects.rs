//! The rows of networks, compared with those that LXD 5.0 writes.

use host::network::ovn::Topology;

use super::Central;
use super::example::{self, BLUE, config, port, yaml};
use crate::sandbox::inside;

/// For each table and some of its columns, rows that the network blue must have. The rule of the ACL
/// differs from that of LXD in its groups and its priority, and the default for ingress in its priority.
const EXPECTED: &str = r#"
Logical_Router name
    lxd-net2-lr
Logical_Switch name
    lxd-net2-ls-ext
    lxd-net2-ls-int
Logical_Router_Port name,mac,networks,options,peer
    lxd-net2-lr-lrp-ext|00:16:3e:00:00:02|198.51.100.102/24 2001:db8::2/64|gateway_mtu=1442|
    lxd-net2-lr-lrp-int|00:16:3e:00:00:02|10.88.0.1/24 fd88::1/64|gateway_mtu=1442|
    lxd-net2-lr-lrp-peer-net3|00:16:3e:00:00:02|10.88.0.1/32 fd88::1/128||lxd-net3-lr-lrp-peer-net2
Logical_Router_Port ipv6_ra_configs
    address_mode=dhcpv6_stateless dnssl=lxd max_interval=60 min_interval=30 mtu=1442 send_periodic=true
Logical_Switch_Port name,type,addresses,options
    lxd-net2-instance-11-eth0||00:16:3e:01:00:0b 10.88.0.11 fd88::216:3eff:fe01:b|requested-chassis=h1
    lxd-net2-ls-ext-lsp-provider|localnet|unknown|network_name=UPLINK
    lxd-net2-ls-ext-lsp-router|router|router|nat-addresses=router router-port=lxd-net2-lr-lrp-ext
    lxd-net2-ls-int-lsp-router|router|router|router-port=lxd-net2-lr-lrp-int
NAT type,external_ip,logical_ip
    snat|198.51.100.102|10.88.0.0/24
    snat|2001:db8::2|fd88::/64
Logical_Router_Static_Route ip_prefix,nexthop,output_port
    0.0.0.0/0|198.51.100.1|lxd-net2-lr-lrp-ext
    ::/0|2001:db8::1|lxd-net2-lr-lrp-ext
    10.89.0.0/24|10.89.0.1|lxd-net2-lr-lrp-peer-net3
Logical_Router_Policy priority,match,action
    600|(inport == "lxd-net2-lr-lrp-int" && ip6 && ip6.src == $lxd_net2_routes_ip6)|allow
    500|(inport == "lxd-net2-lr-lrp-ext" && ip4 && ip4.src == $lxd_net3_routes_ip4)|drop
    500|(inport == "lxd-net2-lr-lrp-int")|drop
Load_Balancer name,protocol,vips
    lxd-net2-lb-203.0.113.5-tcp|tcp|203.0.113.5:80=10.88.0.11:8080
ACL priority,match,action,name
    301|(outport == @lxd_acl1_net2) && (eth.src == $lxd_net2_macs) && (tcp) && (tcp.dst == 80)|allow-related|lxd_acl1-ingress-0
    200|outport == "lxd-net2-ls-int-lsp-router" && ip4.dst == 198.51.100.1 && (udp.dst == 53 || tcp.dst == 53)|allow|
    111|inport == "lxd-net2-instance-11-eth0"|reject|
    150|outport == "lxd-net2-instance-11-eth0"|reject|
    0|(inport == @lxd_acl1 || outport == @lxd_acl1)|drop|
Port_Group name
    lxd_acl1
    lxd_acl1_net2
    lxd_net2
Address_Set name,addresses
    lxd_net2_routes_ip4|10.88.0.0/24
    lxd_net2_routes_ip6|fd88::/64
HA_Chassis_Group name
    lxd-net2
DHCP_Options cidr,options
    10.88.0.0/24|dns_server={198.51.100.1} domain_name="lxd" lease_time=3600 mtu=1442 router=10.88.0.1 server_id=10.88.0.1 server_mac=00:16:3e:00:00:02
    fd88::/64|domain_search="lxd" server_id=00:16:3e:00:00:02
DNS records
    13.0.89.10.in-addr.arpa=c13.lxd c13.lxd=10.89.0.13
"#;

#[test]
fn objects_match_lxd() {
    inside("northbound::objects::objects_match_lxd", |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        assert!(central.apply(&example::topology()).await);
        let mut rows = Vec::new();
        for line in EXPECTED.trim().lines() {
            if let Some(row) = line.strip_prefix("    ") {
                assert!(rows.contains(&row.replace('"', "")), "{row} is not in {rows:#?}");
            } else {
                let (table, columns) = line.split_once(' ').unwrap();
                rows = central.rows(table, columns);
            }
        }
        assert_eq!(central.nbctl("--type=switch acl-list lxd-net2-ls-int").lines().count(), 14);
    });
}

#[test]
fn deletion_leaves_only_foreign_rows() {
    inside("northbound::objects::deletion_leaves_only_foreign_rows", |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let nothing = |cluster: &str| Topology { cluster: cluster.into(), ..Topology::default() };
        assert!(!central.apply(&nothing("ours")).await);
        let networks = vec![example::network(4, 88, &[14])];
        let theirs = Topology { networks, ..nothing("theirs") };
        central.apply(&theirs).await;
        central.nbctl("ls-add foreign -- lsp-add foreign port -- dhcp-options-create 10.88.0.0/24");
        let foreign = central.count();

        let mut topology = example::topology();
        central.apply(&topology).await;
        central.nbctl("pg-add watched lxd-net2-instance-11-eth0");
        assert!(!central.apply(&topology).await);
        central.nbctl("pg-del watched");
        // Blue's peering still names the deleted network.
        topology.networks.pop();
        central.apply(&topology).await;
        assert!(!central.nbctl("show").contains("net3"));
        central.apply(&nothing("ours")).await;
        assert_eq!(central.count(), foreign);
        assert!(!central.apply(&theirs).await);

        central.nbctl("ls-del foreign -- --all destroy DHCP_Options");
        central.apply(&nothing("theirs")).await;
        assert_eq!(central.count(), 0);
    });
}

#[test]
fn changes_lead_to_the_same_rows_as_a_creation() {
    let name = "northbound::objects::changes_lead_to_the_same_rows_as_a_creation";
    inside(name, |sandbox| async move {
        let central = Central::with_northd(&sandbox);
        let original = example::topology();
        central.apply(&original).await;
        let count = central.count();
        for keys in [
            "ipv4.nat=false ipv6.nat.address=2001:db8:1::1 dns.domain=a.test dns.search=b.test,c.test",
            "ipv4.dhcp=false ipv6.dhcp=false security.acls=",
            "ipv4.address=10.77.0.1/24 ipv6.dhcp.stateful=true",
            "ipv4.address=none",
            "ipv4.address=none ipv6.address=none",
            "volatile.network.ipv4.address= volatile.network.ipv6.address=",
        ] {
            let mut changed = original.clone();
            changed.networks[BLUE].config.extend(config(keys));
            changed.networks[BLUE].forwards.clear();
            assert!(central.apply(&changed).await, "{keys}");
            central.trace("lxd-net2-ls-int", "inport == \"lxd-net2-instance-11-eth0\"");
            assert!(central.apply(&original).await, "{keys}");
            assert_eq!(central.count(), count, "{keys}");
        }
    });
}

#[test]
fn large_networks_are_written_in_several_transactions() {
    let name = "northbound::objects::large_networks_are_written_in_several_transactions";
    inside(name, |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let mut topology = example::topology();
        let blue = &mut topology.networks[BLUE];
        blue.config.extend(config("ipv4.address=10.88.0.1/16"));
        blue.ports = (2..1002).map(|instance| port(88, instance)).collect();
        blue.forwards[0].ports =
            yaml("[{protocol: udp, listen_port: 1-5000, target_address: 10.88.0.11}]");
        central.apply(&topology).await;
        assert_eq!(central.nbctl("lsp-list lxd-net2-ls-int").lines().count(), 1001);
        assert_eq!(central.rows("Load_Balancer", "vips")[0].split(' ').count(), 5000);
        topology.networks.clear();
        central.apply(&topology).await;
        assert_eq!(central.count(), 0);
    });
}

#[test]
fn only_one_copy_of_a_cluster_owns_its_rows() {
    inside("northbound::objects::only_one_copy_of_a_cluster_owns_its_rows", |sandbox| async move {
        let central = Central::start(&sandbox, &[]);
        let rejection = async |topology: &Topology| {
            let present = central.northbound.read().await.unwrap();
            central.northbound.write(&present, topology).await.unwrap_err().to_string()
        };
        let original = example::topology();
        central.apply(&original).await;
        let rows = central.count();

        let copy = Topology { copy: Some("restored".into()), ..original.clone() };
        let mut outdated = copy.clone();
        outdated.networks.pop();
        let advice = rejection(&outdated).await;
        outdated.networks.clear();
        assert!(!central.apply(&outdated).await);
        assert_eq!(central.count(), rows);

        central.nbctl(advice.split_once("ovn-nbctl ").unwrap().1);
        assert!(central.apply(&copy).await);
        assert_eq!(central.count(), rows);
        assert_eq!(rejection(&original).await, advice);
    });
}
