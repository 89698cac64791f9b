//! Networks on hosts where other programs change the firewall and other settings or use the same interfaces, or whose daemon misses a change.

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::Cluster,
    daemon::{self, Daemon, LIMIT},
    flavour::Flavour,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use crate::commands::lacks;

/// Commands that lead to every kind of firewall rule.
const RULES: &str = "
    lxc network acl create web
    lxc network acl rule add web ingress action=allow protocol=tcp destination_port=80,443 state=logged
    lxc network set lxdbr0 security.acls=web ipv6.address=fd42::1/64 \
        ipv4.dhcp.ranges=10.158.0.2-10.158.0.99 ipv4.ovn.ranges=10.158.0.200-10.158.0.250
    lxc network forward create lxdbr0 192.0.2.10 target_address=10.158.0.120
    lxc profile device set default eth0 security.mac_filtering=true limits.max=10Mbit
    lxc launch demo:busybox web";

/// Commands that lead to every other kind of setting.
const SETTINGS: &str = "
    mkdir /run/data; lxc storage create data dir source=/run/data --target node1; lxc storage create data dir
    ip link add outer type veth peer name far
    lxc network set lxdbr0 ipv6.address=fd42::1/64 ipv4.routes=10.77.0.0/24 tunnel.cluster.protocol=vxlan
    lxc network set lxdbr0 bridge.external_interfaces=outer --target node1
    lxc init demo:busybox web
    lxc config device override web eth0 ipv4.routes=10.78.0.0/24 security.port_isolation=true
    lxc config device add web eth1 nic nictype=routed parent=eth0 host_name=routed ipv4.address=10.79.0.2 ipv4.gateway=none
    lxc start web";

/// Sets variables for the interfaces with generated names.
const NAMES: &str = r#"
    port=$(ls /sys/class/net | grep -E '^veth[0-9a-f]{8}$')
    tunnel=$(ip -brief link show type vxlan | cut -d ' ' -f 1)"#;

/// Prints the settings, without the numbers of interfaces.
const STATE: &str = "
    cd /proc/sys/net
    grep . ipv4/ip_forward ipv4/conf/routed/forwarding ipv6/conf/all/forwarding ipv6/conf/lxdbr0/disable_ipv6
    grep . ipv6/conf/eth0/accept_ra ipv6/conf/routed/accept_ra
    ip neighbour show proxy
    for name in lxdbr0 outer routed $port $tunnel; do
        ip -oneline link show $name | grep -oE '[<,]UP[,>]|mtu [0-9]+|master [a-z0-9]+' | tr -d '<,>'
        ip -oneline address show $name | grep -v fe80 | grep -oE 'inet6? [^ ]+' | sort
    done
    cat /sys/class/net/$port/brport/isolated
    grep -c storage-pools/data /proc/mounts
    nft list tables | sort
    ip route | cut -d ' ' -f 1-3 | sort";

#[test]
fn every_setting_of_the_host_is_repaired_or_reported() -> Result<()> {
    let rack = Rack::new("host-settings", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    rack.serve_images()?;
    host.sh(SETTINGS)?;

    let repaired = || {
        for task in ["networks", "instance-firewall", "pool-probes"] {
            run_task(host, task)?;
        }
        host.sh(&[NAMES, STATE].concat())
    };
    let intact = repaired()?;
    for damage in [
        "echo 0 >/proc/sys/net/ipv4/ip_forward",
        "echo 0 >/proc/sys/net/ipv6/conf/all/forwarding",
        "echo 1 >/proc/sys/net/ipv6/conf/lxdbr0/disable_ipv6",
        "echo 0 >/proc/sys/net/ipv4/conf/routed/forwarding",
        "echo 1 >/proc/sys/net/ipv6/conf/eth0/accept_ra",
        "echo 2 >/proc/sys/net/ipv6/conf/routed/accept_ra",
        "ip neighbour delete proxy 10.79.0.2 dev eth0",
        "ip link set lxdbr0 down mtu 1300",
        "ip address flush dev lxdbr0",
        "ip link delete lxdbr0",
        "ip link delete $tunnel",
        "ip link set outer nomaster",
        "ip link set outer down",
        "ip link set $port nomaster",
        "ip link set $port down mtu 1300",
        "bridge link set dev $port isolated off",
        "ip route delete 10.78.0.0/24",
        "ip link set routed down; ip address flush dev routed",
        "nft flush ruleset",
        "umount $LXD_DIR/storage-pools/data",
    ] {
        // Without a change, the daemon no longer checks the host, so it has to notice the next one.
        repaired()?;
        host.sh(&format!("{NAMES}\n{damage}"))?;
        let is_intact = || repaired().ok().filter(|state| *state == intact);
        wait_until(damage, LIMIT, is_intact)
            .with_context(|| format!("{intact}{:?}", repaired()))?;
    }

    // The return of forwarding must not let the instance advertise routes to its host.
    ensure!(host.sh("cat /proc/sys/net/ipv6/conf/routed/accept_ra")? == "0\n");

    let is_reported = || {
        repaired().ok();
        run_task(host, "warnings").ok()?;
        host.sh("lxc query /1.0/warnings?recursion=1 | grep 'eth1.*was deleted'").ok()
    };
    host.sh("ip link delete routed")?;
    wait_until("the deleted interface is reported", LIMIT, is_reported)?;
    rack.finish()
}

#[test]
fn the_host_ignores_the_router_advertisements_of_a_bridge() -> Result<()> {
    const SETTING: &str = "/proc/sys/net/ipv6/conf/blue/accept_ra";
    let rack = Rack::new("bridge-advertisements", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;

    host.sh("lxc network create blue ipv4.address=none ipv6.address=fd42::1/64")?;
    assert_eq!(host.sh(&format!("cat {SETTING}"))?, "0\n");

    host.sh(&format!("echo 2 >{SETTING}"))?;
    run_task(host, "instance-firewall")?;
    assert_eq!(host.sh(&format!("cat {SETTING}"))?, "0\n");
    rack.finish()
}

#[test]
fn flushed_chains_of_networks_and_instances_are_restored() -> Result<()> {
    let rack = Rack::new("flushed-chains", Flavour::Ours, 1)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    let host = &rack.hosts[0];
    rack.serve_images()?;
    host.sh(RULES)?;
    // A restarted daemon has to know the rules of its running containers.
    daemons.remove(0).stop()?;
    let _daemon = Daemon::start_ready(host)?;

    let repaired = || {
        run_task(host, "networks")?;
        run_task(host, "instance-firewall")?;
        host.sh("nft --stateless list ruleset | sort")
    };
    let complete = repaired()?;
    ensure!(!daemon::log(host).contains("Restoring firewall rules"), "intact rules were replaced");

    let tables = host.sh("nft list tables")?;
    ensure!(tables.contains("lxd_instance_") && tables.contains("lxd_traffic_"), "{tables}");
    for part in tables.lines().chain(["chain inet lxd_traffic_lxdbr0 acl", "ruleset"]) {
        host.sh(&format!("nft flush {part}"))?;
        wait_until(part, LIMIT, || repaired().ok().filter(|rules| *rules == complete))?;
    }
    rack.finish()
}

#[test]
fn a_member_that_misses_the_encryption_is_reported_until_its_cleartext_ends() -> Result<()> {
    let mut rack = Rack::new("missed-encryption", Flavour::Ours, 2)?;
    // The kernel may lack WireGuard.
    rack.expect_error("Could not start network");
    let mut daemons = Cluster::form(&rack)?.daemons;
    let first = &rack.hosts[0];
    let second = &rack.hosts[1];
    let wait_for = |line: &str| {
        wait_until(line, LIMIT, || {
            run_task(first, "warnings").ok()?;
            first.sh(line).ok()
        })
    };

    daemons.remove(1).stop()?;
    // This state follows if a daemon stops between the check and the write of `lxc network set`.
    let switch = "INSERT INTO networks_config (network_id, node_id, key, value) \
        SELECT id, 0, 'tunnel.cluster.encryption', 'true' FROM networks";
    first.lxd(&["sql", "global", switch], "")?;
    run_task(first, "networks")?;
    wait_for("lxc cluster doctor | grep 'lxdbr0: node2 may still send cleartext'")?;
    second.sh("bridge fdb show | grep 'dst 10.0.0.1 '")?;

    let _second = Daemon::start_ready(second)?;
    wait_for("all=$(lxc warning list --format csv); ! echo \"$all\" | grep 'not encrypted'")?;
    lacks(second.sh("bridge fdb show"), "dst 10.0.0.1 ")?;
    rack.finish()
}

#[test]
fn the_interface_of_a_vlan_stays_if_another_daemon_has_created_it() -> Result<()> {
    let rack = Rack::new("vlan-owner", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    let name = host.sh("printf lxdvl%.10s \"$(printf 'lan eth0 5' | sha256sum)\"")?;
    let use_network =
        "lxc network create lan --type macvlan parent=eth0 vlan=5 && lxc network delete lan";

    // A bridge stands for the interface, because the kernel may lack VLANs.
    host.sh(&format!(
        "ip link add {name} type bridge && ip link set {name} alias 'lxd owner 1:1'"
    ))?;
    host.sh(use_network)?;
    host.sh(&format!("ip link show {name} | grep 'lxd owner shared'"))?;

    // Earlier releases set no alias.
    host.sh(&format!("ip link set {name} alias ''"))?;
    host.sh(use_network)?;
    host.sh(&format!("! ip link show {name}"))?;
    rack.finish()
}
