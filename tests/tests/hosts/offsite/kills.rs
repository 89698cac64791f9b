//! Backups, restores and prunes that are killed, or that meet in a repository.

use std::process::Child;

use anyhow::{Context, Result, ensure};
use tests::{daemon::LIMIT, failover::Driver, wait::wait_until};

use super::{
    scene::{Scene, operations, wait_end},
    schedules::{SCHEDULED, pass_time, run_due},
};
use crate::commands::refused;

const UNLIMIT: &str = "lxc backup target unset offsite limits.upload";

/// The process that a test kills.
#[derive(Clone, Copy, Debug)]
enum Victim {
    Daemon,
    Restic,
}

#[test]
fn a_daemon_that_dies_at_a_failpoint_leaves_nothing_behind() -> Result<()> {
    let mut scene = Scene::form("failpoints", 2, Driver::Btrfs)?;
    for driver in Driver::ALL {
        let name = driver.name();
        scene.launch(name, driver)?;
        scene.run(0, &format!("lxc backup create offsite {name}"))?;
        let before = scene.inventory()?;
        for (failpoint, line) in [
            ("backup: captured", format!("create offsite {name}")),
            ("backup: stored", format!("create offsite {name}")),
            ("restore: volumes restored", format!("restore offsite {name} new --target node1")),
            ("backup test: restored", format!("test offsite {name}")),
            ("prune: forgotten", "prune offsite".to_owned()),
        ] {
            let what = format!("{name}, {failpoint}");
            die_at(&mut scene, failpoint, &line).context(what.clone())?;
            scene.wait_inventory(&before).context(what.clone())?;
            ensure!(scene.phase(name)? == "one", "{what}");
        }
        for (failpoint, phase) in [("restore: downloaded", "two"), ("restore: replaced", "one")] {
            let what = format!("{name}, {failpoint}");
            scene.set_phase(name, "two")?;
            die_at(&mut scene, failpoint, &format!("restore offsite {name} --replace"))?;
            scene.wait_inventory(&before).context(what.clone())?;
            ensure!(scene.phase(name).context(what.clone())? == phase, "{what}");
        }
        scene.run(1, &format!("lxc backup prune offsite; lxc backup create offsite {name}"))?;
    }
    scene.finish()
}

#[test]
fn killed_backups_and_prunes_do_not_block_other_members() -> Result<()> {
    let mut scene = Scene::form("kills", 2, Driver::Btrfs)?;
    scene.run(1, "lxc init busybox far --target node2")?;
    for (driver, victim) in [(Driver::Btrfs, Victim::Daemon), (Driver::Dir, Victim::Restic)] {
        let name = driver.name();
        scene.launch(name, driver)?;
        let before = scene.inventory()?;
        scene.run(
            0,
            &format!(
                "lxc exec {name} -- sh -ec 'for f in a b; do head -c 1000000 /dev/urandom >$f; done'"
            ),
        )?;
        interrupt(&mut scene, victim, &format!("create offsite {name}"))?;
        scene.wait_inventory(&before)?;
        ensure!(scene.backups(1, name)?.is_empty(), "a killed backup is listed");
        scene.run(1, "lxc backup prune offsite; lxc backup create offsite far")?;

        // The prune has to rewrite the pack that contains both files.
        let create = format!("lxc backup create offsite {name}");
        scene.run(0, &format!("{create}; lxc exec {name} rm a; {create}"))?;
        let first = scene.backups(0, name)?.remove(0);
        scene
            .repository
            .restic(&["forget", first["id"].as_str().context("a backup has an id")?])?;
        interrupt(&mut scene, victim, "prune offsite")?;
        scene.run(1, "lxc backup create offsite far; lxc backup prune offsite")?;
        scene.run(1, &format!("lxc backup restore offsite {name} --replace"))?;
        ensure!(scene.phase(name)? == "one");
        scene.repository.check()?;
    }
    scene.finish()
}

#[test]
fn an_instance_that_is_frozen_for_its_backup_continues_after_a_kill() -> Result<()> {
    let mut scene = Scene::form("frozen", 1, Driver::Dir)?;
    scene.launch("web", Driver::Dir)?;
    let before = scene.inventory()?;
    for victim in [Victim::Daemon, Victim::Restic] {
        let (client, first_pass) = start_paused(&scene, "web")?;
        scene.run(0, "lxc exec web -- dd if=/dev/urandom of=/changed bs=1M count=15")?;
        scene.run(0, &format!("kill -CONT {first_pass}"))?;
        wait_until("the second pass freezes the instance", LIMIT, || {
            scene.run(0, "lxc list --format csv --columns s | grep FROZEN").ok()
        })?;
        let restic = wait_upload(&scene)?;
        kill(&mut scene, victim, client, restic)?;
        scene.wait_inventory(&before).context(format!("{victim:?}"))?;
        ensure!(scene.phase("web")? == "one" && scene.backups(0, "web")?.is_empty());
        scene.run(0, "lxc exec web rm /changed; lxc backup prune offsite")?;
    }
    scene.finish()
}

#[test]
fn a_prune_waits_for_the_backup_of_another_member_and_follows_changed_rules() -> Result<()> {
    let scene = Scene::form("concurrent", 2, Driver::Btrfs)?;
    scene.launch("web", Driver::Btrfs)?;
    scene.run(0, &format!("lxc config set web {SCHEDULED} backups.keep=last=1"))?;
    run_due(&scene, &[0])?;
    pass_time(&scene, 0)?;
    run_due(&scene, &[0])?;
    let (backup, restic) = start_paused(&scene, "web")?;
    let prune = scene.spawn(1, "backup prune offsite")?;
    wait_until("the prune waits", LIMIT, || {
        let running = operations(scene.host(1)).ok()?;
        let mut texts = running
            .iter()
            .filter_map(|operation| operation["metadata"]["backup_progress"].as_str());
        texts.any(|text| text.contains("Waiting")).then_some(())
    })?;
    ensure!(scene.repository.locks()? > 0, "the lock of a running backup was removed");
    scene.run(0, &format!("lxc config set web backups.keep=last=2; kill -CONT {restic}"))?;
    wait_end(backup)?;
    wait_end(prune)?;
    ensure!(scene.backups(1, "web")?.len() == 3, "the prune has followed the former rules");
    scene.run(1, "lxc backup restore offsite web copy --start")?;
    ensure!(scene.phase("copy")? == "one");
    scene.finish()
}

#[test]
fn a_cancelled_backup_leaves_neither_snapshots_nor_a_blocking_lock() -> Result<()> {
    let scene = Scene::form("cancel", 1, Driver::Btrfs)?;
    scene.launch("web", Driver::Btrfs)?;
    let before = scene.inventory()?;
    let (client, _) = start_slow(&scene, "create offsite web")?;
    // The instance is only locked while its snapshots are taken.
    scene.run(0, "lxc restart --force web; lxc snapshot web; lxc delete web/snap0")?;
    let operation = operations(scene.host(0))?.pop().context("the backup is an operation")?;
    scene.run(0, &format!("lxc operation delete {}", operation["id"]))?;
    refused(wait_end(client), "Error: ").context("the cancelled backup")?;
    scene.wait_inventory(&before)?;
    scene.run(0, "lxc backup prune offsite")?;
    scene.finish()
}

/// Runs `lxc backup LINE` on node1, whose daemon dies at a failpoint and starts again.
pub(super) fn die_at(scene: &mut Scene, failpoint: &str, line: &str) -> Result<()> {
    scene.restart(0, Some(failpoint))?;
    let mut client = scene.spawn(0, &format!("backup {line}"))?;
    scene.site.daemons[0].take().context("the daemon runs")?.wait_end()?;
    // The client would otherwise repeat its request.
    client.kill()?;
    client.wait()?;
    scene.restart(0, None)
}

/// Runs `lxc backup LINE` on node1, and kills the victim during an upload.
fn interrupt(scene: &mut Scene, victim: Victim, line: &str) -> Result<()> {
    let (client, restic) = start_slow(scene, line)?;
    kill(scene, victim, client, restic).context(line.to_owned())
}

/// Kills a victim on node1, and waits for the end of the client and of restic. A daemon starts again.
fn kill(scene: &mut Scene, victim: Victim, mut client: Child, restic: u32) -> Result<()> {
    match victim {
        Victim::Restic => {
            scene.run(0, &format!("kill -KILL {restic}"))?;
            refused(wait_end(client), "Error: ").context("the command without restic")?;
        }
        Victim::Daemon => {
            client.kill()?;
            client.wait()?;
            scene.restart(0, None)?;
        }
    }
    let has_ended = || scene.run(0, "pgrep --runstates RSDT --exact restic").err();
    wait_until("restic ends", LIMIT, has_ended).map(drop)
}

/// Starts a backup of a running instance, and suspends restic during its upload.
fn start_paused(scene: &Scene, instance: &str) -> Result<(Child, u32)> {
    scene.run(0, &format!("lxc exec {instance} -- dd if=/dev/urandom of=/large bs=1M count=4"))?;
    let (client, restic) = start_limited(scene, &format!("create offsite {instance}"), "1MiB")?;
    scene.run(0, &format!("kill -STOP {restic}; {UNLIMIT}"))?;
    Ok((client, restic))
}

/// Starts `lxc backup LINE` on node1 with an upload that takes minutes. Later commands have no limit.
fn start_slow(scene: &Scene, line: &str) -> Result<(Child, u32)> {
    let started = start_limited(scene, line, "4KiB")?;
    scene.run(0, UNLIMIT).map(|_| started)
}

/// Starts `lxc backup LINE` on node1 with a limit for uploads. Returns the client and restic's process id during an
/// upload.
fn start_limited(scene: &Scene, line: &str, limit: &str) -> Result<(Child, u32)> {
    let data = format!("{}/data", scene.repository.url());
    scene.run(
        0,
        &format!(
            "find {data} -name '*-tmp-*' -delete; lxc backup target set offsite limits.upload={limit}"
        ),
    )?;
    let client = scene.spawn(0, &format!("backup {line}"))?;
    Ok((client, wait_upload(scene).context(line.to_owned())?))
}

/// Waits until restic on node1 writes a pack, and returns its process id on that host.
fn wait_upload(scene: &Scene) -> Result<u32> {
    let data = format!("{}/data", scene.repository.url());
    let line =
        format!("find {data} -name '*-tmp-*' | grep -q .; pgrep --runstates RSD --exact restic");
    wait_until("restic uploads", LIMIT, || scene.run(0, &line).ok()?.trim().parse().ok())
}
