//! Problems of background tasks, backups and notifications.

use std::time::Duration;

use anyhow::Result;
use tests::{
    daemon::LIMIT,
    offsite::{self, Repository},
    tasks::run_task,
    wait::wait_until_with_interval,
};

use super::Scene;
use super::problem::Source::{Doctor, Mail, Warnings};
use super::problem::find;

pub(super) fn failing_task(scene: &mut Scene) -> Result<()> {
    let folder = "$LXD_DIR/backups/cluster";
    run_task(scene.host(0), "daily-backup")?;
    scene.sh(&format!("mv {folder} saved; touch {folder}"))?;

    // The doctor only reports runs that have failed for a minute.
    wait_until_with_interval("the task keeps failing", 2 * LIMIT, Duration::from_secs(2), || {
        run_task(scene.host(0), "daily-backup").err()?;
        scene.sh("lxc cluster doctor | grep 'keeps failing'").ok()
    })?;
    let mut problem = find(scene, Doctor, "task-failing", "daily-backup")?;
    problem.shows(scene, "journalctl", "create the directory of the backups")?;

    scene.sh(&format!("rm {folder}; mv saved {folder}"))?;
    run_task(scene.host(0), "daily-backup")?;
    problem.wait_gone(scene)
}

pub(super) fn no_backups(scene: &mut Scene) -> Result<()> {
    scene.sh("lxc config unset backups.expected")?;
    find(scene, Doctor, "backup-missing", "No instance has a backup")?.solve(scene)
}

pub(super) fn failed_backup(scene: &mut Scene) -> Result<()> {
    scene.create("web", 0)?;
    add_missing_target(scene, "far")?;
    scene.sh("lxc config set web backups.target=far backups.schedule=@yearly")?;
    run_task(scene.host(0), "backups")?;

    let mut problem = find(scene, Doctor, "backup-failing", "web")?;
    problem.shows(scene, "lxc protect status", "failed")?;
    problem.shows(scene, "lxc backup target check", "cannot be opened on node1")?;

    scene.sh("mv away far; lxc backup create far web")?;
    problem.wait_gone(scene)
}

pub(super) fn failed_replication(scene: &mut Scene) -> Result<()> {
    scene.sh("lxc cluster link create far; lxc project create shop
        lxc replicator create dr cluster=far --project shop; lxc cluster link delete far")?;

    let mut problem = find(scene, Doctor, "replication-failing", "shop")?;
    problem.shows(scene, "lxc project replica-status", "does not exist")?;

    scene.sh("lxc project clear-replica shop; lxc project delete shop")?;
    problem.wait_gone(scene)
}

pub(super) fn failed_backup_of_database(scene: &mut Scene) -> Result<()> {
    add_missing_target(scene, "near")?;
    scene.sh("lxc backup target set near database.schedule=@yearly")?;
    run_task(scene.host(0), "backups")?;

    let mut problem = find(scene, Doctor, "backup-target-failing", "near")?;
    problem.shows(scene, "lxc backup target check", "cannot be opened on node1")?;

    scene.sh("mv away near; lxc backup create near --database")?;
    problem.wait_gone(scene)
}

pub(super) fn failing_receiver(scene: &mut Scene) -> Result<()> {
    scene.mailbox.block("")?;
    scene.subscribe()?;
    scene.sh("! lxc notification target test ops")?;
    let problem = find(scene, Warnings, "notification-failing", "550")?;

    scene.mailbox.unblock()?;
    problem.solve(scene)
}

pub(super) fn rejected_mail(scene: &mut Scene) -> Result<()> {
    let title = "Database patch not applied";
    let patch = "$LXD_DIR/database/patch.local.sql";
    scene.mailbox.block(title)?;
    scene.subscribe()?;
    scene.sh(&format!("touch {patch}"))?;

    let source = Mail("The receiver has rejected a notification");
    let mut problem = find(scene, source, "notification-rejected", "550")?;
    problem.shows(scene, "lxc warning list", title)?;

    // The notice has no end, unlike the problem whose mail it replaces.
    scene.mailbox.unblock()?;
    scene.sh(&format!("rm {patch}"))?;
    run_task(scene.host(0), "warnings")?;
    scene.mailbox.wait_for(&format!("Resolved: {title}"))?;
    problem.close(scene)
}

/// Adds a target in `~/NAME`, and moves its repository to `~/away`.
fn add_missing_target(scene: &Scene, name: &str) -> Result<()> {
    let host = scene.host(0);
    let repository = Repository::create(&host.folder.join("home").join(name))?;

    offsite::add_target(host, name, &repository.url(), "")?;
    scene.sh(&format!("mv {name} away")).map(drop)
}
