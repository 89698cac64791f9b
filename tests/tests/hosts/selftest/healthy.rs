//! Clusters and servers without faults, and the objects that a self-test must not change.

use anyhow::{Result, ensure};
use serde_json::Value;
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::Daemon,
    flavour::Flavour,
    image,
    mail_server::Mailbox,
    offsite,
    rack::Rack,
};

use super::scene::{self, OPTIONS, Running, check_clean, form, inventory, start};
use crate::{commands::refused, manual, tunnel_probes::drop_at_switch};

#[test]
fn a_cluster_passes_without_alerts_leftovers_or_changes_of_other_objects() -> Result<()> {
    let (rack, _cluster) = form("healthy", 3)?;
    let first = &rack.hosts[0];
    let repository = scene::add_target(&rack)?;
    let mailbox = Mailbox::in_folder(&rack.folder);
    mailbox.serve(rack.switch())?;
    first.sh(
        "lxc storage create second btrfs --all-members
        lxc launch demo:busybox web --target node2 -c replicas.count=1 -c replicas.failover=manual
        lxc backup create offsite web
        lxc notification target create ops smtp server=10.0.0.250 to=ops@example.com tls=none delay=0",
    )?;
    let before = inventory(&rack)?;
    let backups = repository.snapshots()?.len();

    // The image of `web` is the default.
    let report = Running::start(first, OPTIONS)?.finish(0)?;
    assert_eq!(report.result, "passed");
    for check in ["member", "dhcp", "dns", "ping", "mtu", "floating-address", "backup-target"] {
        assert_eq!(report.passes(check), 3, "{check}");
    }
    for check in ["volume", "launch", "snapshot", "move", "replica"] {
        assert_eq!(report.passes(check), 6, "{check}");
    }
    assert_eq!(report.passes("backup"), 2);

    let fields: Value = serde_json::from_str(&report.text)?;
    let server = &Api::of(first).get("/1.0")?["environment"];
    assert_eq!(fields["members"][2]["version"], server["server_release"]);
    for commit in [&fields["members"][2]["commit"], &fields["client_commit"]] {
        assert_eq!(commit, server["server_commit"].as_str().unwrap_or_default());
    }
    for secret in [offsite::PASSWORD, "sekret", "BEGIN"] {
        ensure!(!report.text.contains(secret), "{}", report.text);
    }

    check_clean(&rack, &before)?;
    assert_eq!(repository.snapshots()?.len(), backups);
    assert_eq!(first.sh("lxc cluster history --search failed-over | grep -c selftest-")?, "6\n");

    // The failover of another instance is still announced, and messages arrive in order.
    first.sh("lxc protect failover web --force --yes")?;
    mailbox.wait_for("Instance failed over: web")?;
    ensure!(!mailbox.read().concat().contains("selftest-"), "{:?}", mailbox.read());
    rack.finish()
}

#[test]
fn a_standalone_server_passes_and_rejects_invalid_arguments() -> Result<()> {
    let rack = Rack::new("selftest-standalone", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    refused(host.sh("lxc cluster selftest"), "no storage pool for instances")?;

    host.sh("lxc storage create local dir; lxc network create lxdbr0")?;
    image::busybox()?.import(host)?;
    for (arguments, error) in [
        ("--image nosuch", "Image not found"),
        ("--image nosuch:a", "doesn't exist"),
        ("--image busybox --vm", "has the type container"),
        ("--image busybox --network eth0", "is not a managed network"),
        ("--image busybox --backup-target nosuch", "not found"),
        ("--image busybox --floating-address 10.0.0.50", "needs a managed network"),
        ("--image busybox --project default", "leave out --project"),
    ] {
        refused(host.sh(&format!("lxc cluster selftest {arguments}")), error)?;
    }

    let report = Running::start(host, "--image busybox")?.finish(2)?;
    report.assert_explains("dhcp node1", "pass --network", "");

    scene::add_target(&rack)?;
    let report =
        Running::start(host, &format!("--image busybox --network lxdbr0 {OPTIONS}"))?.finish(0)?;
    assert_eq!(
        report.with_status("not-applicable"),
        ["move node1", "mtu node1", "ping node1", "replica node1"]
    );
    assert_eq!(
        host.sh("lxc project list -f csv | wc -l; lxc image list -c l -f csv")?,
        "1\nbusybox\n"
    );
    rack.finish()
}

#[test]
fn a_witness_needs_no_instances_but_evacuated_and_offline_members_do() -> Result<()> {
    let (mut rack, mut cluster) = form("members", 2)?;
    let token = rack.hosts[0].lxc(&["cluster", "add", "node3", "--witness", "--quiet"])?;
    rack.add(Flavour::Ours)?.sh(&format!("echo {} >/run/token", token.trim()))?;
    let _witness =
        Daemon::start_with(&rack.hosts[2], &["witness", "--token-file", "/run/token"], None)?;
    let first = &rack.hosts[0];
    cluster::wait_voters(first, 3)?;
    cluster::wait_online(first, 3)?;

    let report = start(first, "")?.finish(0)?;
    assert_eq!(report.with_status("not-applicable"), ["member node3"]);
    assert_eq!(report.passes("replica"), 2);

    first.sh("lxc cluster evacuate node2 --force")?;
    let report = start(first, "")?.finish(2)?;
    assert_eq!(report.result, "incomplete");
    report.assert_explains("member node2", "evacuated", "lxc cluster restore node2");

    first.sh("lxc cluster restore node2 --force")?;
    cluster.daemons.remove(1).stop()?;
    let report = start(first, "")?.finish(1)?;
    report.assert_failed(&["member node2"]);
    report.assert_explains("member node2", "", "systemctl start lxd");
    rack.finish()
}

#[test]
fn debian_without_ping_measures_packets_of_both_families() -> Result<()> {
    let (rack, _cluster) = form("debian", 2)?;
    let first = &rack.hosts[0];
    image::debian()?.import(first)?;
    first.sh("lxc network create six ipv4.address=none")?;

    let report = Running::start(first, "--image debian --network six")?.finish(0)?;
    assert_eq!(report.passes("mtu"), 2);

    drop_at_switch(&rack, "udp dport 4789 ip length 1500")?;
    Running::start(first, "--image debian")?.finish(1)?.assert_failed(&["mtu node1", "mtu node2"]);
    rack.finish()
}

#[test]
fn an_image_without_network_programs_is_incomplete() -> Result<()> {
    let (rack, _cluster) = form("programs", 2)?;
    let first = &rack.hosts[0];
    // The shell of Debian's busybox also finds applets without their links, so they are renamed in the program.
    first.sh(
        "lxc init demo:busybox bare
        lxc file delete bare/bin/ping bare/bin/nslookup
        sed 's/\\x00ping\\x00/\\x00pinf\\x00/; s/\\x00nslookup\\x00/\\x00nslookuo\\x00/' /bin/busybox >/run/busybox
        lxc file push /run/busybox bare/bin/busybox --mode 0755
        lxc publish bare --alias bare",
    )?;

    let report = Running::start(first, "--image bare")?.finish(2)?;
    report.assert_explains("dns node1", "getent or nslookup", "");
    report.assert_explains("ping node1", "ping or perl", "");
    assert_eq!(report.passes("move"), 2);
    rack.finish()
}

#[test]
fn the_commands_of_the_manual_run() -> Result<()> {
    let rack = manual::rack("selftest", 2)?;
    let _cluster = Cluster::form(&rack)?;
    scene::add_target(&rack)?;

    manual::run(rack, manual::Page::named("monitoring")?.after("## Test the cluster")?)
}
