//! Debian's `lxc`, the demo, and the commands of the manual.

use anyhow::{Result, ensure};
use tests::{cluster::Cluster, keep, ovn};

use crate::demo::{Demo, demo};
use crate::manual;
use crate::ovn::scene::retry;

#[test]
fn commands_of_the_manual_work() -> Result<()> {
    let rack = manual::rack("ovn", 2)?;
    for host in &rack.hosts {
        host.sh("ip link delete eth1")?;
    }
    let _cluster = Cluster::form(&rack)?;
    ovn::start(&rack)?;
    manual::run(rack, "man/guide/ovn.md")
}

#[test]
fn debians_client_uses_ovn_in_the_demo() -> Result<()> {
    let Demo(folder) = &Demo(keep::create()?.join("demo"));
    demo(folder, &["up"])?;
    demo(folder, &["ovn"])?;
    ensure!(demo(folder, &["ovn"]).is_err(), "the demo already has OVN");
    let lxc =
        |line: &str| demo(folder, &["exec", "node3", "sh", "-c", &format!("/usr/bin/lxc {line}")]);
    lxc("launch demo:busybox left --network ovn0 --target node1")?;
    lxc("launch demo:busybox right --network ovn0 --target node2")?;
    let check = || {
        retry(|| lxc("exec right -- ping -c 1 -W 1 left.lxd"))?;
        retry(|| lxc("exec right -- timeout 3 wget -q -O - outside.test"))
    };
    check()?;
    ensure!(lxc("network info ovn0")?.contains("Chassis: node"));
    lxc("network create green --type=ovn network=UPLINK")?;
    lxc("network peer create ovn0 to-green green")?;
    lxc("network peer create green to-ovn0 ovn0")?;
    ensure!(lxc("network peer list green")?.contains("CREATED"));
    lxc("network forward create ovn0 203.0.113.5")?;
    lxc("network acl create web")?;
    ensure!(lxc("network acl show-log web")?.is_empty());

    // The first host has the databases of OVN.
    demo(folder, &["power-off", "node1"])?;
    demo(folder, &["power-on", "node1"])?;
    check()?;
    demo(folder, &["down"])?;
    keep::remove(folder.parent().unwrap_or(folder))
}
