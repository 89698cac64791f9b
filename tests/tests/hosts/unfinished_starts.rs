//! Starts of containers whose result no daemon receives.

use std::process::Child;

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

/// Launches `web`, whose start hangs once on a host that has the file `/run/hang`.
const LAUNCH: &str = "lxc launch demo:busybox web --target node1 \
    -c \"raw.lxc=lxc.hook.pre-start = /bin/sh -c '! /bin/rm /run/hang || /bin/sleep 999'\"";

/// The daemon kills a helper after its time limit, and the kernel may do so when memory is short.
#[test]
fn a_move_whose_helper_is_killed_leaves_one_container() -> Result<()> {
    let rack = Rack::new("start-without-helper", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    let far = &rack.hosts[1];
    near.sh(LAUNCH)?;

    let words = ["move", "web", "--stateless", "--target", "node2"];
    let mut moving = hang(far, &words)?;
    let helper: u32 = far.sh("pgrep -f ' [f]orkstart '")?.trim().parse()?;
    far.sh(&format!("kill -KILL {helper}"))?;
    ensure!(!moving.wait()?.success());

    ensure!(monitors(far)?.is_empty(), "the start continues on node2");
    ensure!(near.sh("lxc list -f csv -c sL")?.trim() == "RUNNING,node1");
    far.sh("! test -e /run/lxd/storage-pools/local/containers/web")?;

    near.lxc(&words)?;
    rack.finish()
}

#[test]
fn the_next_daemon_repeats_a_start_that_hangs() -> Result<()> {
    let rack = Rack::new("start-without-daemon", Flavour::Ours, 1)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.sh(LAUNCH)?;

    let mut restarting = hang(host, &["restart", "--force", "web"])?;
    let former = monitors(host)?;
    restarting.kill()?;
    restarting.wait()?;
    cluster.daemons.remove(0).kill()?;
    cluster.daemons.push(Daemon::start_ready(host)?);

    wait_until("the instance runs", LIMIT, || host.sh("lxc exec web true").ok())?;
    let present = monitors(host)?;
    ensure!(present.lines().count() == 1 && present != former, "{former}, then {present}");
    rack.finish()
}

/// Runs a client until the start of `web` hangs on its host.
fn hang(host: &Host, words: &[&str]) -> Result<Child> {
    host.sh("touch /run/hang")?;
    let client = host.spawn(&mut host.client(Flavour::Ours, words)?)?;
    wait_until("the hook runs", LIMIT, || host.sh("! test -e /run/hang").ok())?;
    Ok(client)
}

/// Returns a line with the process id of each monitor.
fn monitors(host: &Host) -> Result<String> {
    host.sh(r"pgrep -f '^\[lxc monitor\]' || test $? = 1")
}
