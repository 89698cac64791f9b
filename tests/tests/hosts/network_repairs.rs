//! Networks on hosts where other programs change the firewall or use the same interfaces, or whose daemon misses a change.

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster,
    daemon::{self, Daemon, LIMIT},
    flavour::Flavour,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

/// Commands that lead to every kind of firewall rule.
const RULES: &str = "
    lxc network acl create web
    lxc network acl rule add web ingress action=allow protocol=tcp destination_port=80,443 state=logged
    lxc network set lxdbr0 security.acls=web ipv6.address=fd42::1/64 \
        ipv4.dhcp.ranges=10.158.0.2-10.158.0.99 ipv4.ovn.ranges=10.158.0.200-10.158.0.250
    lxc network forward create lxdbr0 192.0.2.10 target_address=10.158.0.120
    lxc profile device set default eth0 security.mac_filtering=true limits.max=10Mbit
    lxc launch demo:busybox web";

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
    wait_for("! lxc warning list --format csv | grep 'not encrypted'")?;
    second.sh("! bridge fdb show | grep 'dst 10.0.0.1 '")?;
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
