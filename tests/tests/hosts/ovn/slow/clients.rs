//! Debian's `lxc`, the demo, and the commands of the manual.

use anyhow::{Result, ensure};
use tests::{cluster::Cluster, keep, ovn};

use crate::commands::refused;
use crate::demo::{Demo, demo};
use crate::manual::{self, Page};
use crate::ovn::scene::retry;

/// Gives the northbound database a second port with TLS, and creates the files of its client.
const TLS: &str = r#"cd
for name in ca lxd; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -keyout $name.key -out $name.crt
done
ovn-nbctl set-ssl "$PWD/ca.key" "$PWD/ca.crt" "$PWD/lxd.crt" -- set-connection pssl:6643
"#;

#[test]
fn commands_of_the_manual_work() -> Result<()> {
    let rack = manual::rack("ovn", 2)?;
    for host in &rack.hosts {
        host.sh("ip link delete eth1")?;
    }
    let _cluster = Cluster::form(&rack)?;
    ovn::start(&rack)?;

    let mut page = Page::named("ovn")?;
    page.replace("ovn-encap-ip=10.0.0.2", "ovn-encap-ip=10.87.0.2")?;
    page.run_until(&rack.hosts, "## TLS")?;

    rack.hosts[0].sh(TLS)?;
    page.replace("ssl:10.0.0.1:6641", "ssl:10.0.0.1:6643")?;
    page.run(&rack.hosts)?;
    rack.finish()
}

#[test]
fn debians_client_uses_ovn_in_the_demo() -> Result<()> {
    let Demo(folder) = &Demo(keep::create()?.join("demo"));
    demo(folder, &["up"])?;
    demo(folder, &["ovn"])?;
    refused(demo(folder, &["ovn"]), "the demo already has OVN")?;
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
