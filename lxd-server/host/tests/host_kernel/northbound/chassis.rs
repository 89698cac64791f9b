//! The flows that `ovn-controller` derives for one chassis, in a switch without a real datapath.

use super::Central;
use super::example::{self, BLUE, acl, config, hwaddr};
use crate::sandbox::{inside, run, sh, wait_until};

/// Starts the chassis h1, with the instance 11 of blue.
fn start_chassis(central: &Central) {
    sh("mkdir -p /run/openvswitch /run/ovn");
    central.sbctl("chassis-del h1");
    let file = central.path("switch.db");
    run("ovsdb-tool", &["create", &file]);
    central.daemon("ovsdb-server", "switch", &[&file, "--remote=punix:/run/openvswitch/db.sock"]);
    sh(&format!(
        "ovs-vsctl --no-wait init -- set open_vswitch . external_ids:system-id=h1 \
        external_ids:ovn-remote=unix:{} external_ids:ovn-encap-type=geneve external_ids:ovn-encap-ip=127.0.0.1 \
        -- add-br br-int -- set bridge br-int datapath_type=dummy fail_mode=secure -- add-port br-int c11 \
        -- set interface c11 type=dummy external_ids:iface-id=lxd-net2-instance-11-eth0",
        central.path("sb.sock")
    ));
    central.daemon("ovs-vswitchd", "vswitchd", &["--enable-dummy=override"]);
    run("ovn-controller", &["--detach", "-vconsole:off", "-vsyslog:off"]);
}

#[test]
fn receivers_know_the_groups_of_senders_on_other_chassis() {
    let name = "northbound::chassis::receivers_know_the_groups_of_senders_on_other_chassis";
    inside(name, |sandbox| async move {
        let central = Central::with_northd(&sandbox);
        let mut topology = example::topology();
        let web = "ingress: [{action: drop, source: client, protocol: tcp, destination_port: '81'},
            {action: drop, source: '@internal', protocol: tcp, destination_port: '82'}]";
        let client = "egress: [{action: drop, protocol: tcp, destination_port: '83'}]";
        topology.acls = vec![acl(1, "web", web), acl(2, "client", client)];
        let remote = &mut topology.networks[BLUE].ports[1];
        (remote.config, remote.chassis) = (config("security.acls=client"), Some("h2".into()));
        topology.networks[BLUE].chassis = vec!["h1".into()];
        central.apply(&topology).await;
        start_chassis(&central);

        let sender = format!("dl_src={}", hwaddr(12));
        wait_until("the flows for the remote sender", || {
            let flows = sh("ovs-ofctl dump-flows br-int");
            let has_flow = |port| {
                let port = format!("tp_dst={port}");
                flows.lines().any(|flow| flow.contains(&sender) && flow.contains(&port))
            };
            [81, 82, 83].into_iter().all(has_flow)
        })
        .await;

        central.sbctl("wait-until Port_Binding cr-lxd-net2-lr-lrp-ext chassis!=[]");
        let host = central.sbctl("get Chassis h1 hostname").trim().replace('"', "");
        assert_eq!(central.northbound.gateway_chassis(2).await.unwrap(), Some(host));
        assert_eq!(central.northbound.gateway_chassis(9).await.unwrap(), None);
    });
}
