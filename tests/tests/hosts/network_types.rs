//! Networks without a bridge, and subnets that are routed to networks and instances.

use anyhow::{Result, ensure};
use tests::{
    cluster::{BRIDGE, Cluster},
    daemon::LIMIT,
    flavour::Flavour,
    host::Host,
    rack::{Rack, SWITCH_ADDRESS},
    wait::wait_until,
};

use crate::commands::{refused, unanswered};
use crate::instances::{address, in_web};

#[test]
fn instances_use_macvlan_networks_and_routed_subnets() -> Result<()> {
    let rack = Rack::new("macvlan", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    let missing = host.lxc(&["network", "create", "lan", "--type", "macvlan", "parent=nope"]);
    let missing = missing.err().map_or(String::new(), |error| format!("{error:#}"));
    ensure!(missing.contains("Parent interface \"nope\" not found"), "{missing}");
    host.lxc(&["network", "create", "lan", "--type", "macvlan", "parent=eth0", "mtu=1300"])?;
    host.lxc(&["launch", "demo:busybox", "web"])?;
    address(host, "web")?;
    host.lxc(&["network", "attach", "lan", "web", "eth1"])?;
    ensure!(in_web(host, "cat /sys/class/net/eth1/mtu")? == "1300\n");
    // Packets of such an interface reach other hosts, but not this one.
    in_web(host, "ip address add 10.0.0.77/24 dev eth1; ip link set eth1 up")?;
    in_web(host, &format!("ping -c 1 -W 5 {SWITCH_ADDRESS}"))?;
    refused(host.lxc(&["network", "delete", "lan"]), "currently in use")?;
    host.sh("lxc network set lan vlan=5 2>&1 | grep 'cannot change'")?;
    host.lxc(&["network", "detach", "lan", "web"])?;
    refused(in_web(host, "ip link show eth1"), "can't find device")?;
    names_missing_features(host)?;

    let reaches = |address: &str| host.sh(&format!("busybox ping -c 1 -W 2 {address}"));
    in_web(host, "ip address add 10.77.0.5/32 dev lo; ip address add 10.78.0.5/32 dev lo")?;
    unanswered(reaches("10.77.0.5"))?;
    unanswered(reaches("10.78.0.5"))?;
    host.lxc(&["network", "set", BRIDGE, "ipv4.routes=10.77.0.0/24"])?;
    reaches("10.77.0.5")?;
    host.lxc(&["config", "device", "override", "web", "eth0", "ipv4.routes=10.78.0.0/24"])?;
    in_web(host, "udhcpc -n -q -i eth0 -s /etc/lease")?;
    reaches("10.78.0.5")?;
    host.lxc(&["stop", "web"])?;
    wait_until("only the route of the network is left", LIMIT, || {
        let routes = host.sh("ip route").ok()?;
        (routes.contains("10.77.0.0/24") && !routes.contains("10.78.0.0/24")).then_some(())
    })?;
    rack.finish()
}

#[test]
fn an_instance_uses_an_interface_of_the_host_alone() -> Result<()> {
    let rack = Rack::new("physical", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.sh("ip link add lan0 mtu 1400 type veth peer name lan1; ip link set lan1 up")?;
    host.sh("ip address add 10.79.0.1/24 dev lan1")?;
    host.lxc(&["network", "create", "lan", "--type", "physical", "parent=lan0", "mtu=1300"])?;
    let other = host.lxc(&["network", "create", "other", "--type", "physical", "parent=lan0"]);
    ensure!(other.is_err_and(|error| format!("{error:#}").contains("in use by another network")));
    host.lxc(&["launch", "demo:busybox", "web"])?;
    let add = ["config", "device", "add", "web", "eth1", "nic"];
    host.lxc(&[&add[..], &["network=lan"]].concat())?;
    in_web(host, "ip address add 10.79.0.2/24 dev eth1; ping -c 1 -W 5 10.79.0.1")?;
    refused(host.sh("ip link show lan0"), "does not exist")?;

    // The host has it again after the device was removed, and after the container has ended.
    let is_back = || host.sh("ip link show lan0").is_ok_and(|link| link.contains("mtu 1400"));
    host.lxc(&["config", "device", "remove", "web", "eth1"])?;
    ensure!(is_back());
    host.lxc(&[&add[..], &["network=lan"]].concat())?;
    in_web(host, "cat /sys/class/net/eth1/mtu | grep 1300")?;
    host.lxc(&["restart", "--force", "web"])?;
    in_web(host, "ip link set eth1 down; ip link set eth1 name mine; ip link show mine")?;
    host.lxc(&["stop", "--force", "web"])?;
    wait_until("the host has the interface", LIMIT, || is_back().then_some(()))?;

    // Interfaces with addresses stay on the host.
    host.sh("ip address add 10.79.1.1/24 dev lan0")?;
    let started = host.lxc(&["start", "web"]);
    let error = started.err().map_or(String::new(), |error| format!("{error:#}"));
    ensure!(error.contains("The host uses parent device \"lan0\""), "{error}");
    rack.finish()
}

#[test]
fn a_tunnel_connects_a_network_to_another_host() -> Result<()> {
    let mut rack = Rack::new("tunnels", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    rack.add(Flavour::Ours)?;
    let [first, second, outside] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    second.lxc(&["launch", "demo:busybox", "web"])?;
    let web = address(first, "web")?;
    let ends = ["local", "remote"].into_iter().zip([first.address, outside.address]);
    let ends: Vec<_> = ends.map(|(end, address)| format!("tunnel.t.{end}={address}")).collect();
    first.lxc(&["network", "set", BRIDGE, "tunnel.t.protocol=vxlan", &ends[0], &ends[1]])?;
    // The tunnel leads to the first member, and the instance is on the second one.
    let interface = format!("{BRIDGE}-t");
    first.sh(&format!("ip link show {interface}"))?;
    refused(second.sh(&format!("ip link show {interface}")), "does not exist")?;
    let [local, remote] = [outside.address, first.address];
    outside.sh(&format!(
        "ip link add vx mtu 1400 type vxlan id 1 dstport 8472 local {local} remote {remote}"
    ))?;
    let subnet = web.rsplit_once('.').map_or("", |(subnet, _)| subnet);
    outside.sh(&format!("ip address add {subnet}.250/24 dev vx; ip link set vx up"))?;
    wait_until("the instance answers", LIMIT, || {
        outside.sh(&format!("busybox ping -c 1 -W 1 {web}")).ok()
    })?;
    first.lxc(&["network", "unset", BRIDGE, "tunnel.t.protocol"])?;
    refused(first.sh(&format!("ip link show {interface}")), "does not exist")?;
    rack.finish()
}

/// Adds interfaces to `web` that need optional parts of the kernel. `tests/run vm-networks` sends packets through them.
fn names_missing_features(host: &Host) -> Result<()> {
    for (keys, feature) in [
        ("nictype=macvlan parent=eth0 vlan=7", "VLANs (module 8021q)"),
        ("nictype=ipvlan parent=eth0 mode=l2", "IPVLAN (module ipvlan)"),
        ("network=lxdbr0 vlan=7", "VLAN filtering on bridges"),
    ] {
        match host.sh(&format!("lxc config device add web eth1 nic {keys}")) {
            Ok(_) => drop(host.lxc(&["config", "device", "remove", "web", "eth1"])?),
            Err(error) => {
                let expected = format!("The kernel does not support {feature}");
                ensure!(format!("{error:#}").contains(&expected), "{error:#}");
            }
        }
        unanswered(in_web(host, "ip link show eth1"))?;
    }
    Ok(())
}
