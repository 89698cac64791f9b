//! Faults around live moves and synchronous replicas. No acknowledged record may be missing, and only one guest may write.

mod scene;

use std::process::Child;

use anyhow::{Context, Result, ensure};
use tests::{
    cluster,
    failover::protection::{self, LIMIT},
    host::DATA,
    wait::wait_until,
};

use crate::commands::unanswered;
use scene::Scene;

/// The failpoints of a live move, and whether the owner passes them.
const STEPS: [(&str, bool); 7] = [
    ("round: received", false),
    ("round: committed", false),
    ("move: begun", true),
    ("move: launched", false),
    ("move: received", false),
    ("move: completed", false),
    ("move: answered", true),
];

#[test]
fn a_guest_survives_the_kill_of_a_daemon_at_each_step_of_its_move() -> Result<()> {
    let mut scene = Scene::new("machines-live-moves", "dir")?;
    move_live(&scene)?;
    scene.expect_uninterrupted()?;
    ensure!(scene.owner == 1);

    for (failpoint, is_owners) in STEPS {
        let victim = if is_owners { scene.owner } else { scene.other() };
        scene.restart(victim, Some(failpoint))?;

        let mut client = begin_move(&scene)?;
        scene.daemon(victim)?.wait_end().context(failpoint)?;
        scene.restart(victim, None)?;
        client.wait()?;
        scene.expect_uninterrupted().context(failpoint)?;
        scene.wait_until_no_replica()?;
    }
    scene.rack.finish()
}

#[test]
fn no_record_is_lost_in_a_power_failure_at_each_step_of_a_move() -> Result<()> {
    let mut scene = Scene::new("machines-move-power", "dir")?;
    for (failpoint, is_owners) in STEPS {
        let victim = if is_owners { scene.owner } else { scene.other() };
        scene.restart(victim, Some(failpoint))?;

        let mut client = begin_move(&scene)?;
        scene.daemon(victim)?.wait_end().context(failpoint)?;
        scene.rack.hosts[victim].power_off()?;
        scene.power_on(victim)?;
        client.wait()?;

        scene.expect_one_guest().context(failpoint)?;
        scene.wait_until_no_replica()?;
    }
    scene.rack.finish()
}

#[test]
fn a_guest_survives_a_partition_of_either_member_while_its_memory_moves() -> Result<()> {
    let mut scene = Scene::new("machines-move-partition", "dir")?;
    for is_owner in [false, true] {
        let victim = if is_owner { scene.owner } else { scene.other() };
        let receiver = &scene.rack.hosts[scene.other()];

        let mut client = begin_move(&scene)?;
        wait_until("the receiver runs QEMU", LIMIT, || receiver.sh("pgrep qemu-system").ok())?;
        scene.rack.isolate(victim)?;
        wait_until("the member is offline", LIMIT, || {
            let members = cluster::members(scene.observer()).ok()?;
            members.into_iter().find(|member| member["status"] == "Offline")
        })?;

        scene.rack.restore_links()?;
        client.wait()?;
        scene.expect_uninterrupted()?;
        scene.wait_until_no_replica()?;
    }
    scene.rack.finish()
}

#[test]
fn a_synchronous_replica_in_a_directory_loses_no_write() -> Result<()> {
    let mut scene = Scene::new("machines-mirror-dir", "dir")?;
    scene.make_synchronous()?;

    scene.daemon(1)?.pause()?;
    scene.expect_stale().context("a paused holder")?;
    scene.daemon(1)?.resume()?;
    scene.wait_until_current()?;

    let filler = format!("{DATA}/storage-pools/tested/filler");
    scene.rack.hosts[1].sh(&format!("! cp /dev/zero {filler} --sparse=never"))?;
    protection::wait(scene.observer(), "v", "a full pool", |found| !found.replicas[0].current)?;
    scene.wait_for_writes()?;
    scene.rack.hosts[1].sh(&format!("rm {filler}"))?;
    scene.wait_until_current()?;

    // The holder fails again while it catches up.
    scene.restart(1, Some("round: received"))?;
    scene.daemon(1)?.wait_end()?;
    scene.expect_stale().context("an interrupted resync")?;
    scene.restart(1, None)?;
    scene.wait_until_current()?;

    scene.restart(0, None)?;
    scene.expect_uninterrupted().context("a killed owner")?;
    scene.wait_until_current()?;
    scene.expect_kept_sockets()?;

    scene.write_until_reuse()?;
    lose_both_hosts(&mut scene)?;
    scene.rack.finish()
}

#[test]
fn a_synchronous_replica_in_btrfs_loses_no_write_after_a_move() -> Result<()> {
    let mut scene = Scene::new("machines-mirror-btrfs", "btrfs")?;
    scene.make_synchronous()?;

    scene.rack.hosts[1].power_off()?;
    scene.expect_stale().context("a holder without power")?;
    scene.power_on(1)?;
    scene.wait_until_current()?;

    move_live(&scene)?;
    scene.expect_uninterrupted()?;
    scene.wait_until_current()?;
    scene.expect_kept_sockets()?;

    // The guest keeps its host, but no write of it may be acknowledged.
    scene.rack.isolate(1)?;
    scene.expect_failover()?;
    unanswered(scene.rack.hosts[1].sh("pgrep qemu-system"))
        .context("the former owner runs the guest")?;

    scene.rack.restore_links()?;
    scene.start_writer()?;
    scene.wait_until_current()?;
    scene.daemon(0)?.pause()?;
    scene.expect_failover().context("a paused owner")?;

    scene.daemon(0)?.resume()?;
    scene.start_writer()?;
    scene.wait_until_current()?;
    scene.rack.hosts[1].power_off()?;
    scene.expect_failover()?;
    scene.rack.finish()
}

fn move_live(scene: &Scene) -> Result<()> {
    let target = &scene.rack.hosts[scene.other()].name;
    scene.observer().lxc(&["move", "--quiet", "v", "--target", target]).map(drop)
}

/// Starts a client whose move may fail.
fn begin_move(scene: &Scene) -> Result<Child> {
    let target = &scene.rack.hosts[scene.other()].name;
    let mut command = scene.observer().command("/bin/sh")?;
    command.args(["-c", &format!("lxc move --quiet v --target {target} 2>/dev/null")]);
    scene.observer().spawn(&mut command)
}

/// Cuts the power of the owner and then of its holder, which only keeps the writes that it has flushed.
fn lose_both_hosts(scene: &mut Scene) -> Result<()> {
    scene.wait_for_writes()?;
    scene.rack.hosts[0].power_off()?;
    scene.rack.hosts[1].power_off()?;

    scene.power_on(1)?;
    scene.expect_failover()
}
