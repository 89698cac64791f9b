//! The settings and the repair of the tunnel between the members.

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster, daemon::LIMIT, flavour::Flavour, host::Host, rack::Rack, tasks::run_task,
    wait::wait_until,
};

use crate::instances;
use crate::partial_failures::rejects;

#[test]
fn the_tunnel_can_use_another_link_port_and_id() -> Result<()> {
    let rack = Rack::new("tunnel-settings", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let near = &rack.hosts[0];
    let local = |n| format!("network set lxdbr0 tunnel.cluster.local=10.7.0.{n} --target node{n}");
    rejects(near, &local(2), "No interface of this host has the address 10.7.0.2")?;
    near.sh("lxc network set lxdbr0 tunnel.cluster.id=7 tunnel.cluster.port=4800")?;
    for (number, host) in (1..).zip(&rack.hosts) {
        host.sh(&format!(
            "ip link add vpn up mtu 1420 link eth0 type macvlan && ip address add 10.7.0.{number}/24 dev vpn"
        ))?;
        host.sh("nft 'table ip strict { chain in { type filter hook input priority 0; \
            ip saddr 10.7.0.0/24 udp dport 4800 @th,96,24 7 accept; ip protocol udp drop; }; }'")?;
        near.sh(&format!("lxc {}", local(number)))?;
        host.sh("ip link show lxdbr0 | grep 'mtu 1370'")?;
    }
    let far = near.sh("lxc network get lxdbr0 volatile.network.ipv4.address --target node2")?;
    wait_for_reply(near, &format!("-s 3000 {far}"))?;
    let same = "network create blue tunnel.cluster.id=7 tunnel.cluster.port=4800";
    rejects(near, same, "Network \"lxdbr0\" already uses the VXLAN ID 7")?;
    rack.hosts[1].sh("ip link delete vpn")?;
    run_task(&rack.hosts[1], "networks")?;
    wait_until("the missing address is reported", LIMIT, || {
        run_task(&rack.hosts[1], "warnings").ok()?;
        near.sh("lxc network show lxdbr0 --target node2 | grep Unavailable").ok()
    })?;
    rack.finish()
}

#[test]
fn a_deleted_bridge_returns_with_its_instances_and_tunnels() -> Result<()> {
    let rack = Rack::new("tunnel-repair", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    let far = &rack.hosts[1];
    near.sh("lxc network set lxdbr0 tunnel.t.protocol=vxlan tunnel.t.local=10.0.0.1 tunnel.t.remote=10.0.0.9")?;
    near.sh(
        "lxc profile device set default eth0 security.port_isolation=true ipv4.routes=192.0.2.0/24",
    )?;
    near.lxc(&["launch", "demo:busybox", "web", "--target", "node1"])?;
    let address = instances::address(near, "web")?;
    near.sh("ip link delete lxdbr0")?;
    wait_for_reply(far, &address)?;
    wait_until("the route is restored", LIMIT, || near.sh("ip route | grep 192.0.2.0").ok())?;
    let ports = near.sh("ip -details link show master lxdbr0")?;
    ensure!(ports.contains("lxdbr0-t") && ports.contains("isolated on"), "{ports}");
    instances::in_web(
        near,
        "udhcpc -n -q -i eth0 -s /etc/lease && nslookup web.lxd. | grep 10.158",
    )?;
    far.sh("lxc network create blue && ip link delete blue && lxc network delete blue")?;
    ensure!(far.sh("ip -oneline link show type vxlan")?.lines().count() == 1);
    rack.finish()
}

fn wait_for_reply(host: &Host, arguments: &str) -> Result<String> {
    let ping = format!("busybox ping -c 1 -W 1 {arguments}");
    wait_until(&ping, LIMIT, || host.sh(&ping).ok())
}
