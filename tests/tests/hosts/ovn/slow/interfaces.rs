//! The keys of interfaces on OVN networks, and running instances during an outage of OVN.

use anyhow::{Result, ensure};
use tests::daemon::Daemon;
use tests::ovn::{self, OUTSIDE};

use super::BLUE;
use crate::import::fails;
use crate::ovn::scene::Scene;

#[test]
fn interfaces_are_checked_replaced_and_survive_an_outage() -> Result<()> {
    let mut scene = Scene::with_uplink("ovn-interfaces", 1)?;
    scene.sh(BLUE)?;
    scene.launch("web", "--network blue")?;
    scene.wait_page("web", OUTSIDE[0], "outside")?;
    ensure!(scene.sh("lxc exec web cat /sys/class/net/eth0/mtu")? == "1442\n");
    check_routes(&scene)?;
    check_errors(&scene)?;

    // The new pair of interfaces has the name of the former one on the host.
    for key in ["hwaddr=00:16:3e:00:00:07", "ipv4.address=10.88.0.77"] {
        scene.sh(&format!("lxc config device set web eth0 {key}"))?;
        scene.wait("lxc exec web -- udhcpc -i eth0 -n -q -T 1 -s /etc/lease")?;
        scene.wait_page("web", OUTSIDE[0], "outside")?;
    }

    // A running instance follows a new subnet.
    scene.sh("lxc config device unset web eth0 ipv4.address; lxc network set blue ipv4.address=10.87.0.1/24")?;
    scene.wait(
        "lxc exec web -- udhcpc -i eth0 -n -q -T 1 -s /etc/lease; lxc list web | grep 10.87.0",
    )?;
    scene.wait_page("web", OUTSIDE[0], "outside")?;

    let index = "lxc exec web cat /sys/class/net/eth0/ifindex";
    let before = scene.sh(index)?;
    scene.sh("kill -KILL $(cat /run/ovn/nb.pid)")?;
    fails(scene.host(0), "lxc network attach blue web eth1", &[ovn::NORTHBOUND])?;
    ensure!(!scene.sh("lxc config device list web")?.contains("eth1"));
    scene.site.daemons[0].take().map(Daemon::kill).transpose()?;
    scene.site.daemons[0] = Some(Daemon::start_ready(scene.host(0))?);
    scene.sh("lxc config set web limits.processes=100")?;
    ensure!(scene.sh(index)? == before);
    scene.wait_page("web", OUTSIDE[0], "outside")?;
    scene.sh("lxc stop --force web")?;
    scene.wait_ports(0, 0)?;
    fails(scene.host(0), "lxc start web", &[ovn::NORTHBOUND])?;
    scene.sh("lxc delete web")?;
    scene.finish()
}

/// Routes a subnet of the uplink and an inner one to `web`, without routes on its host.
fn check_routes(scene: &Scene) -> Result<()> {
    scene.sh("lxc config device set web eth0 ipv4.routes.external=203.0.113.8/30 ipv4.routes=10.99.0.0/24
        lxc exec web -- sh -ec 'ip address add 203.0.113.9/32 dev lo; ip address add 10.99.0.1/32 dev lo'")?;
    scene.wait_page_from_outside("203.0.113.9", "web")?;
    ensure!(!scene.sh("ip route")?.contains("10.99."));
    scene.sh("lxc project create shop -c features.images=false -c restricted=true
        lxc profile device add default root disk path=/ pool=$(lxc profile device get default root pool) --project shop
        lxc profile device add default eth0 nic network=blue --project shop")?;
    // The network belongs to another project, whose traffic a route would divert.
    let route = "lxc profile device set default eth0 ipv4.routes=10.98.0.0/24 --project shop";
    fails(scene.host(0), route, &["forbidden"])?;
    scene.launch("db", "--project=shop")?;
    scene.wait_page("db --project shop", "10.99.0.1", "web")?;
    scene.sh("lxc delete --force db --project shop").map(drop)
}

fn check_errors(scene: &Scene) -> Result<()> {
    scene.sh("lxc profile create extra")?;
    for (keys, reason) in [
        ("network=blue security.acls=missing", "Network ACL \"missing\" does not exist"),
        ("network=blue ipv4.routes.external=192.0.2.0/30", "Uplink network doesn't contain"),
        ("network=blue ipv4.routes.external=203.0.113.8/29", "overlaps with another"),
        ("network=blue nested=eth0", "\"nested\": Not supported"),
        ("network=blue limits.max=1Mbit", "Invalid device option \"limits.max\""),
        ("network=lxdbr0 security.acls=web", "Invalid device option \"security.acls\""),
    ] {
        for add in ["config device add web", "profile device add extra"] {
            fails(scene.host(0), &format!("lxc {add} eth1 nic {keys}"), &[reason])?;
        }
    }
    let on_bridge =
        "lxc config device add web eth1 nic network=lxdbr0 ipv4.routes.external=203.0.113.0/30";
    fails(scene.host(0), on_bridge, &["\"ipv4.routes.external\" is not supported"])
}
