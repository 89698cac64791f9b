//! Changes of storage pools and networks that fail or are interrupted on one member.

use anyhow::{Result, ensure};
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use crate::commands::refused;

#[test]
fn a_restarted_member_completes_its_changes_on_all_members() -> Result<()> {
    let rack = Rack::new("partial-kills", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let killed = &rack.hosts[2];
    for (point, command, check) in [
        ("network: created", "create red bridge.mtu=1300", "ip link show red | grep 1300"),
        ("object: stored", "create green bridge.mtu=1310", "ip link show green | grep 1310"),
        ("object: applied", "create blue bridge.mtu=1320", "ip link show blue | grep 1320"),
        ("object: stored", "set blue bridge.mtu=1330", "ip link show blue | grep 1330"),
        ("object: applied", "set blue bridge.mtu=1340", "ip link show blue | grep 1340"),
        ("object: removed", "delete blue", "! ip link show blue"),
    ] {
        cluster.daemons.remove(2).stop()?;
        let mut failing = Daemon::start_failing(killed, point)?;
        cluster::wait_online(killed, 3)?;
        ensure!(killed.sh(&format!("lxc network {command}")).is_err(), "{point} was not reached");
        failing.wait_end()?;
        cluster.daemons.push(Daemon::start_ready(killed)?);
        for host in &rack.hosts {
            wait_until(command, LIMIT, || host.sh(check).ok())?;
        }
        wait_until("no network is incomplete", LIMIT, || {
            let list = killed.lxc(&["network", "list"]).ok()?;
            (!list.contains("PENDING") && !list.contains("ERRORED")).then_some(())
        })?;
    }
    rack.finish()
}

#[test]
fn a_failed_creation_can_be_retried_or_reverted() -> Result<()> {
    let rack = Rack::new("partial-creation", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let near = &rack.hosts[0];
    let far = &rack.hosts[1];
    near.sh("lxc storage create data dir --target node1")?;
    near.sh("lxc storage create data dir --target node2 source=/run/data")?;
    rejects(near, "storage retry data", "has the status Pending")?;
    rejects(near, "storage create data dir user.a=1", "'/run/data' doesn't exist")?;
    rejects(near, "storage retry data", "'/run/data' doesn't exist")?;
    far.sh("mkdir /run/data && lxc storage retry data && ls /run/data/custom")?;
    let pool = Api::of(near).get("/1.0/storage-pools/data")?;
    ensure!(pool["status"] == "Created" && pool["config"]["user.a"] == "1", "{pool}");
    rejects(near, "storage revert data", "has the status Created")?;

    far.sh("ip link add blue type bridge")?;
    rejects(near, "network create blue", "already exists")?;
    rejects(near, "network retry blue", "\"blue\" already exists")?;
    near.sh("ip link show blue && lxc network revert blue && ! lxc network show blue")?;
    rejects(far, "network revert blue", "Only managed networks")?;
    far.sh("ip link show blue")?;
    rack.finish()
}

#[test]
fn an_update_that_fails_on_another_member_is_rolled_back() -> Result<()> {
    let rack = Rack::new("partial-update", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let near = &rack.hosts[0];
    let show = || near.sh("lxc network show lxdbr0 --target node3 | grep -v volatile");
    let before = show()?;
    for host in &rack.hosts[..2] {
        host.sh("touch /run/extra.conf")?;
    }
    let change = "network set lxdbr0 bridge.mtu=1300 raw.dnsmasq=conf-file=/run/extra.conf";
    rejects(near, change, "10.0.0.3:8443")?;
    for host in &rack.hosts {
        host.sh("ip link show lxdbr0 | grep 'mtu 1450'")?;
    }
    let change = "network set lxdbr0 bridge.external_interfaces=eth0 --target node3";
    rejects(near, change, "Only unconfigured")?;
    ensure!(show()? == before, "{}", show()?);
    rack.finish()
}

#[test]
fn a_pool_is_unavailable_on_a_member_while_its_source_is_missing() -> Result<()> {
    let mut rack = Rack::new("partial-unavailable", Flavour::Ours, 2)?;
    rack.expect_error("'/run/data' doesn't exist");
    let mut cluster = Cluster::form(&rack)?;
    let near = &rack.hosts[0];
    let far = &rack.hosts[1];
    let wait_for = |query: &str, status: &str| {
        wait_until(status, LIMIT, || {
            let pool = Api::of(near).get(&format!("/1.0/storage-pools/{query}")).ok()?;
            (pool["status"] == status).then_some(())
        })
    };
    far.sh("mkdir /run/data && lxc storage create data dir --member node2:source=/run/data")?;
    rack.serve_images()?;
    far.sh("lxc init demo:busybox web --target node2 --config boot.autostart=true")?;
    far.sh(
        "lxc storage volume create data files && lxc storage volume attach data files web /srv",
    )?;
    cluster.daemons.remove(1).stop()?;
    far.sh("umount $LXD_DIR/storage-pools/data && mv /run/data /run/away")?;
    let _daemon = Daemon::start_ready(far)?;
    run_task(far, "warnings")?;
    wait_for("data?target=node2", "Unavailable")?;
    for query in ["data", "data?target=node1", "local?target=node2"] {
        wait_for(query, "Created")?;
    }
    far.sh("mv /run/away /run/data")?;
    // The late start skips an instance that is locked for its description.
    for task in ["storage-pools", "warnings", "volume-descriptions", "autostart"] {
        run_task(far, task)?;
    }
    wait_for("data?target=node2", "Created")?;
    far.sh("lxc exec web ls /srv")?;
    rack.finish()
}

/// Checks that `lxc` fails with an error that contains a text.
pub(crate) fn rejects(host: &Host, arguments: &str, text: &str) -> Result<()> {
    refused(host.sh(&format!("lxc {arguments}")), text)
}
