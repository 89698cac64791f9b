//! The kinds of uplinks, both versions of IP, and interfaces of running containers.

use anyhow::{Result, ensure};
use tests::ovn::{self, OUTSIDE, Parent};

use super::{BLUE, BRIDGE_UPLINK};
use crate::import::fails;
use crate::instances::address;
use crate::ovn::scene::{Scene, retry};

#[test]
fn switch_bridge_carries_both_families_and_hot_plugged_interfaces() -> Result<()> {
    let scene = Scene::new("ovn-switch-bridge", 2)?;
    ovn::create_uplink(&scene.site.rack.hosts, Parent::SwitchBridge)?;
    let mappings = "ovs-vsctl get open_vswitch . external_ids:ovn-bridge-mappings";
    scene.sh("ovs-vsctl set open_vswitch . external_ids:ovn-bridge-mappings=foreign:br-phy")?;
    scene.sh(BLUE)?;
    ensure!(scene.sh(mappings)? == "\"UPLINK:br-up,foreign:br-phy\"\n");
    scene.launch("web", "--network blue --target node1")?;
    scene.launch("db", "--network blue --target node2")?;
    for from in ["web", "db"] {
        scene.wait_page(from, OUTSIDE[0], "outside")?;
        scene.wait_page(from, &format!("[{}]", OUTSIDE[1]), "outside")?;
    }
    scene.wait("lxc exec web -- ping -6 -c 1 -W 1 db.lxd")?;
    let db = address(scene.host(0), "db")?;
    scene.wait(&format!("lxc exec web -- nslookup {db} | grep db.lxd"))?;
    scene.sh(&format!("lxc network list-leases blue | grep -w {db}"))?;

    scene.sh("lxc network create green --type=ovn network=none ipv4.address=10.89.0.1/24 ipv6.address=none")?;
    for (name, last) in [("web", 10), ("db", 11)] {
        scene.sh(&format!(
            "lxc config device add {name} eth1 nic network=green ipv4.address=10.89.0.{last}"
        ))?;
        scene.wait(&format!("lxc exec {name} -- udhcpc -i eth1 -n -q -T 1 -s /etc/lease"))?;
    }
    scene.wait_page("web", "10.89.0.11", "db")?;
    scene.sh("lxc config device set db eth1 ipv4.address=10.89.0.12")?;
    scene.wait("lxc exec db -- udhcpc -i eth1 -n -q -T 1 -s /etc/lease")?;
    scene.wait_page("web", "10.89.0.12", "db")?;
    fails(scene.host(0), "lxc network delete green", &["in use"])?;
    scene.sh("lxc config device remove web eth1")?;
    scene.wait_ports(0, 1)?;

    fails(scene.host(0), "lxc network delete UPLINK", &["in use"])?;
    scene.sh("lxc delete --force web db; lxc network delete green; lxc network delete blue")?;
    scene.wait(&format!("{mappings} | grep -x '\"foreign:br-phy\"'"))?;
    scene.sh("ovs-vsctl br-exists br-up; ovs-vsctl remove open_vswitch . external_ids ovn-bridge-mappings")?;
    scene.wait_nothing_left()?;
    scene.finish()
}

#[test]
fn bridge_is_an_uplink_also_after_its_deletion() -> Result<()> {
    let scene = Scene::new("ovn-bridge", 2)?;
    scene.sh(&format!("{BRIDGE_UPLINK}\n{BLUE}"))?;
    scene.launch("web", "--network blue --target node1")?;
    scene.launch("plain", "--target node2")?;
    let plain = address(scene.host(0), "plain")?;
    let check = || {
        scene.wait_page("web", OUTSIDE[0], "outside")?;
        scene.wait_page("web", &plain, "plain")?;
        scene.wait("lxc exec web -- ping -c 1 -W 1 fd58::1")?;
        // The name server of the bridge answers.
        scene.wait(&format!("lxc exec web -- nslookup -type=a plain.lxd. | grep -w {plain}"))
    };
    check()?;
    for host in &scene.site.rack.hosts {
        host.sh("ip link delete lxdbr0")?;
    }
    check()?;
    scene.sh("lxc delete --force web; lxc network delete blue")?;
    scene.wait_nothing_left()?;
    scene.finish()
}

#[test]
fn northbound_database_is_reached_with_tls() -> Result<()> {
    let scene = Scene::with_uplink("ovn-tls", 2)?;
    scene.sh(
        "for name in server client untrusted; do
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name \
                -keyout $name.key -out $name.crt
        done
        ovn-nbctl set-ssl $PWD/server.key $PWD/server.crt $PWD/client.crt -- set-connection pssl:6643
        lxc config set network.ovn.northbound_connection ssl:10.0.0.1:6643
        lxc config set network.ovn.ca_cert - <server.crt",
    )?;
    let present = |name: &str| {
        scene.sh(&format!(
            "lxc config set network.ovn.client_cert - <{name}.crt
            lxc config set network.ovn.client_key - <{name}.key"
        ))
    };
    present("untrusted")?;
    fails(scene.host(0), BLUE, &["ssl:10.0.0.1:6643"])?;
    present("client")?;
    scene.host(1).sh(BLUE)?;
    scene.launch("web", "--network blue --target node1")?;
    scene.wait_page("web", OUTSIDE[0], "outside")?;
    scene.finish()
}

#[test]
fn interface_with_addresses_is_rejected_as_an_uplink() -> Result<()> {
    let mut scene = Scene::with_uplink("ovn-configured", 2)?;
    scene.site.rack.expect_error("has addresses");
    scene.host(1).sh("ip address add 198.51.100.2/24 dev eth1")?;
    fails(scene.host(0), BLUE, &["\"eth1\" has addresses"])?;
    scene.host(1).sh("! ovs-vsctl port-to-br eth1 && ip address flush dev eth1")?;
    scene.sh(&format!("lxc network delete blue || :\n{BLUE}"))?;
    retry(|| scene.host(1).sh("ovs-vsctl port-to-br eth1"))?;
    scene.finish()
}
