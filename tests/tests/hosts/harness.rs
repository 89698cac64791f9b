//! Tests the harness: links, logs, remaining files, and clusters of Debian's daemons.

use std::{fs, net::UdpSocket, time::Duration};

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::LIMIT,
    flavour::{self, Flavour},
    host::Host,
    rack::Rack,
    wait::wait_until,
};

/// The time after which a packet counts as dropped.
const SILENCE: Duration = Duration::from_millis(500);

#[test]
fn links_can_be_cut_in_one_direction_and_restored() -> Result<()> {
    let rack = Rack::new("harness-links", Flavour::Ours, 3)?;
    let sockets = rack.hosts.iter().map(socket).collect::<Result<Vec<_>>>()?;
    let passes = |from: usize, to: usize| deliver(&sockets[from], &sockets[to], SILENCE);
    // If a new port drops the first address lookup, the packet waits a second for the next one.
    let arrives = |from: usize, to: usize| deliver(&sockets[from], &sockets[to], LIMIT);
    ensure!(arrives(0, 1)? && arrives(1, 0)? && arrives(2, 0)?);
    rack.cut_one_way(0, 1)?;
    ensure!(!passes(0, 1)? && arrives(1, 0)? && arrives(0, 2)?);
    rack.isolate(2)?;
    ensure!(!passes(0, 2)? && !passes(2, 1)? && arrives(1, 0)?);
    rack.restore_links()?;
    // The kernel retries failed address lookups once a second.
    let restored = || (passes(0, 1).ok()? && passes(2, 1).ok()?).then_some(());
    wait_until("the links work again", LIMIT, restored)?;
    rack.finish()
}

#[test]
fn a_host_keeps_its_mac_address_in_a_reboot() -> Result<()> {
    let mut rack = Rack::new("harness-reboot", Flavour::Ours, 2)?;
    let hwaddr = |host: &Host| host.sh("cat /sys/class/net/eth0/address");
    let before = hwaddr(&rack.hosts[0])?;

    rack.reboot(0)?;
    ensure!(hwaddr(&rack.hosts[0])? == before);
    ensure!(hwaddr(&rack.hosts[1])? != before);
    rack.finish()
}

#[test]
fn hosts_are_isolated_from_each_other() -> Result<()> {
    let rack = Rack::new("harness-hosts", Flavour::Ours, 2)?;
    let seen =
        rack.hosts[1].sh("hostname; ls /sys/class/net; ls /run; ls /sys/fs/cgroup | wc -l")?;
    let lines: Vec<_> = seen.lines().collect();
    ensure!(lines[..4] == ["node2", "eth0", "lo", "lxd"], "{seen}");
    ensure!(lines[4] != "0", "cgroups are hidden");
    let folder = rack.folder.clone();
    rack.finish()?;
    ensure!(!folder.exists(), "{} still exists", folder.display());
    Ok(())
}

#[test]
fn unexpected_errors_in_a_log_fail_the_test() -> Result<()> {
    let line = "2026-01-01T00:00:00Z ERROR lxd: no space left";
    for expected in [None, Some("no space")] {
        let mut rack = Rack::new("harness-errors", Flavour::Ours, 1)?;
        fs::write(rack.hosts[0].folder.join("lxd.log"), line)?;
        if let Some(text) = expected {
            rack.expect_error(text);
        }
        ensure!(rack.finish().is_ok() == expected.is_some());
    }
    remove_files("harness-errors")
}

#[test]
fn files_of_a_failed_test_are_kept() -> Result<()> {
    let name = "harness-kept";
    let rack = Rack::new(name, Flavour::Ours, 1)?;
    fs::write(rack.hosts[0].folder.join("lxd.log"), "last message")?;
    let folder = rack.folder.clone();
    drop(rack);
    ensure!(!folder.exists());
    let kept = flavour::built()?.join("../failed").join(name).join("node1/lxd.log");
    ensure!(fs::read_to_string(kept)? == "last message");
    remove_files(name)
}

#[test]
fn debians_daemons_form_a_cluster() -> Result<()> {
    let rack = Rack::new("harness-debian", Flavour::Debian, 3)?;
    let _cluster = Cluster::form(&rack)?;
    for host in &rack.hosts {
        let list = host.lxc(&["cluster", "list", "-f", "csv"])?;
        ensure!(list.lines().count() == 3, "{list}");
    }
    ensure!(cluster::leader(&rack, &rack.hosts[1])? == 0);
    rack.finish()
}

fn socket(host: &Host) -> Result<UdpSocket> {
    let bind = || UdpSocket::bind((host.address, 9)).context("bind");
    host.namespace().enter_network(bind)
}

/// Sends one packet, and returns whether it arrives in time.
fn deliver(from: &UdpSocket, to: &UdpSocket, limit: Duration) -> Result<bool> {
    to.set_read_timeout(Some(limit))?;
    from.send_to(b"x", to.local_addr()?)?;
    Ok(to.recv(&mut [0; 1]).is_ok())
}

fn remove_files(name: &str) -> Result<()> {
    tests::keep::remove(&flavour::built()?.join("../failed").join(name))
}
