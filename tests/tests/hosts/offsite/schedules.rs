//! Scheduled backups across members, and the backups that a prune keeps.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::{
    cluster,
    daemon::LIMIT,
    failover::{Driver, protection},
    offsite,
    tasks::run_task,
    wait::wait_until,
};

use super::kills::die_at;
use super::scene::{Scene, failure, operations};

/// Keys for backups that are only due again after [`pass_time`].
pub(super) const SCHEDULED: &str = "backups.target=offsite backups.schedule=@yearly";

#[test]
fn a_scheduled_backup_runs_once_across_members_moves_and_leaders() -> Result<()> {
    let mut scene = Scene::form("schedule", 3, Driver::Dir)?;
    scene
        .run(0, &format!("lxc init busybox web --target node1; lxc config set web {SCHEDULED}"))?;
    expect_backups(&scene, &[0, 1, 2], &["node1"])?;
    scene.run(0, "lxc move web --target node2")?;
    expect_backups(&scene, &[0, 1, 2], &["node1"])?;
    pass_time(&scene, 0)?;
    expect_backups(&scene, &[0, 1, 2], &["node1", "node2"])?;

    let leader = cluster::leader(&scene.site.rack, scene.host(0))?;
    scene.site.daemons[leader].take().context("the leader runs")?.stop()?;
    cluster::wait_write(scene.host((leader + 1) % 3), "without-leader")?;
    scene.restart(leader, None)?;
    expect_backups(&scene, &[0, 1, 2], &["node1", "node2"])?;

    // A backup that the owner has missed runs when it returns.
    scene.site.daemons[1].take().context("the owner runs")?.stop()?;
    pass_time(&scene, 0)?;
    expect_backups(&scene, &[0, 2], &["node1", "node2"])?;
    scene.restart(1, None)?;
    expect_backups(&scene, &[0, 1, 2], &["node1", "node2", "node2"])?;
    scene.finish()
}

#[test]
fn a_backup_that_a_failover_interrupts_is_written_by_the_new_owner() -> Result<()> {
    fail_over("interrupted", "backup: captured", None)
}

#[test]
fn a_stored_backup_without_a_record_is_not_repeated_after_a_failover() -> Result<()> {
    fail_over("unrecorded", "backup: stored", Some("node1"))
}

#[test]
fn a_backup_without_recorded_checks_displaces_no_other_and_is_repeated() -> Result<()> {
    let scene = Scene::form("unchecked", 1, Driver::Dir)?;
    scene.run(0, &format!("lxc init busybox web; lxc config set web {SCHEDULED}"))?;
    expect_backups(&scene, &[0], &["node1"])?;
    pass_time(&scene, 0)?;
    expect_backups(&scene, &[0], &["node1"; 2])?;

    // The record only knows the first backup, as after a failure that follows the upload of the second.
    let backups = scene.backups(0, "web")?;
    let past = json!("2001-01-01T00:00:00Z");
    let set_record = |served: &Value| {
        let failure = json!({"date": past, "count": 1});
        let record = json!({"backup": backups[0]["id"], "succeeded": past, "served": served, "failure": failure});
        let update = format!("UPDATE backup_records SET record = '{record}' WHERE duty = 'backup'");
        scene.host(0).lxd(&["sql", "global", &update], "")
    };

    // The retry is not due before the prune has ended.
    set_record(&backups[1]["created_at"])?;
    scene.run(0, "lxc config set web backups.keep=last=1; lxc backup prune offsite")?;
    scene.run(0, "lxc config unset web backups.keep")?;
    expect_backups(&scene, &[0], &["node1"; 2])?;

    set_record(&past)?;
    expect_backups(&scene, &[0], &["node1"; 3])?;
    let all = scene.backups(0, "web")?;
    ensure!(all.iter().map(has_warning).eq([false, true, false]), "{all:?}");
    scene.finish()
}

#[test]
fn an_unchecked_backup_displaces_no_other_after_a_move_and_a_manual_backup() -> Result<()> {
    let mut scene = Scene::form("overtaken", 3, Driver::Dir)?;
    scene
        .run(0, &format!("lxc init busybox web --target node1; lxc config set web {SCHEDULED}"))?;
    expect_backups(&scene, &[0], &["node1"])?;
    let intact = scene.backups(0, "web")?.remove(0);

    scene.restart(0, Some("backup: uploaded"))?;
    pass_time(&scene, 1)?;
    // The daemon can die before it answers.
    let _ = run_task(scene.host(0), "backups");
    scene.site.daemons[0].take().context("the owner runs")?.wait_end()?;

    // With this record, no retry precedes the manual backup.
    let record = json!({"served": intact["created_at"]});
    let update = format!("UPDATE backup_records SET record = '{record}'");
    cluster::wait_write(scene.host(1), "without-owner")?;
    scene.host(1).lxd(&["sql", "global", &update], "")?;
    scene.restart(0, None)?;
    cluster::wait_write(scene.host(0), "with-owner")?;

    scene.run(0, "lxc move web --target node2; lxc backup create offsite web")?;
    scene.run(0, "lxc config set web backups.keep=last=1; lxc backup prune offsite")?;
    let all = scene.backups(0, "web")?;
    ensure!(all[0]["id"] == intact["id"], "{all:?}");
    ensure!(all.iter().map(has_warning).eq([false, true, false]), "{all:?}");
    scene.finish()
}

#[test]
fn an_unchecked_manual_backup_is_not_restored_after_a_rename() -> Result<()> {
    let mut scene = Scene::form("skipped", 1, Driver::Dir)?;
    scene.launch("web", Driver::Dir)?;
    scene.run(0, "lxc backup create offsite web")?;
    scene.set_phase("web", "two")?;
    die_at(&mut scene, "backup: uploaded", "create offsite web")?;

    scene.run(0, "lxc stop --force web; lxc rename web shop; lxc start shop")?;
    let restore = "lxc backup restore offsite shop --replace";
    failure(scene.run(0, &format!("lxc backup prune offsite; {restore}")), "not been checked")?;
    ensure!(scene.phase("shop")? == "two");

    let all = scene.backups(0, "web")?;
    scene.run(0, &format!("{restore} --id {}", all[0]["id"]))?;
    ensure!(scene.phase("shop")? == "one");
    ensure!(all.iter().map(has_warning).eq([false, true]), "{all:?}");

    // The mark of the run is deleted once it has no snapshot.
    let id = all[1]["id"].as_str().context("a backup has an id")?;
    scene.run(0, &format!("lxc backup delete offsite {id}; lxc backup prune offsite"))?;
    let count = "SELECT 'flaws=' || count(*) AS found FROM backup_flaws";
    let found = scene.host(0).lxd(&["sql", "global", count], "")?;
    ensure!(found.contains("flaws=0"), "{found}");
    scene.finish()
}

#[test]
fn a_new_cluster_rebuilds_from_the_backup_before_an_interrupted_one() -> Result<()> {
    let mut lost = Scene::form("interrupted-site", 1, Driver::Dir)?;
    lost.run(0, "lxc init busybox web; lxc backup create offsite web")?;
    die_at(&mut lost, "backup: uploaded", "create offsite web")?;

    let new = Scene::form("next-site", 1, Driver::Dir)?;
    new.run(0, "lxc backup target remove offsite")?;
    offsite::add_target(new.host(0), "offsite", &lost.repository.url(), "")?;
    let backups = new.backups(0, "web")?;
    let ids = Vec::from_iter(backups.iter().filter_map(|backup| backup["id"].as_str()));
    let [good, interrupted] = ids[..] else { anyhow::bail!("{backups:?}") };

    let plan = new.run(0, "lxc query /1.0/backup-targets/offsite/plan")?;
    ensure!(plan.contains(good) && !plan.contains(interrupted), "{plan}");
    ensure!(plan.contains("an older one is restored: It has not been checked"), "{plan}");
    failure(new.run(0, "lxc backup restore offsite web"), "not been checked")?;
    new.finish()?;
    lost.finish()
}

#[test]
fn a_backup_is_compared_with_the_previous_one_unless_that_was_deleted() -> Result<()> {
    let scene = Scene::form("parent", 1, Driver::Btrfs)?;
    let create = "lxc backup create offsite web";
    scene.run(0, &format!("lxc init busybox web; {create}; {create}"))?;
    let all = scene.repository.backups()?;
    ensure!(all[1].parent.as_ref() == Some(&all[0].id), "{all:?}");
    scene.run(0, &format!("lxc backup delete offsite {}; {create}", all[1].id))?;
    ensure!(scene.backups(0, "web")?.len() == 2);
    scene.finish()
}

#[test]
fn one_member_backs_up_the_database() -> Result<()> {
    let scene = Scene::form("database", 2, Driver::Dir)?;
    scene
        .run(0, "lxc backup target set offsite database.schedule=@yearly prune.schedule=@yearly")?;
    run_due(&scene, &[1, 0, 1, 0])?;
    let backups = scene.backups(1, "")?;
    ensure!(backups.len() == 1 && backups[0]["type"] == "database", "{backups:?}");
    let head = scene.run(1, "lxc backup restore offsite --database saved >&2; head -c 15 saved")?;
    ensure!(head == "SQLite format 3", "{head:?}");
    scene.finish()
}

#[test]
fn a_prune_only_deletes_superseded_scheduled_backups_of_this_cluster() -> Result<()> {
    let scene = Scene::form("keep", 1, Driver::Btrfs)?;
    for name in ["web", "gone"] {
        scene.run(0, &format!("lxc init busybox {name}; lxc backup create offsite {name}"))?;
        scene.run(0, &format!("lxc config set {name} {SCHEDULED} backups.keep=last=1"))?;
    }
    run_due(&scene, &[0])?;
    for _ in 0..2 {
        pass_time(&scene, 0)?;
        run_due(&scene, &[0])?;
    }
    scene.run(0, "lxc delete gone")?;
    let ids = || -> Result<BTreeSet<String>> {
        Ok(scene.repository.backups()?.into_iter().map(|snapshot| snapshot.id).collect())
    };
    let web = scene.backups(0, "web")?;
    let web = Vec::from_iter(web.iter().filter_map(|backup| backup["id"].as_str()));
    let [_manual, superseded, _last_good, newest] = web[..] else { anyhow::bail!("{web:?}") };
    let flaw =
        format!("INSERT INTO backup_flaws SELECT id, '{newest}', 'Unreadable' FROM backup_targets");
    scene.host(0).lxd(&["sql", "global", &flaw], "")?;

    // Another program and another cluster have written older snapshots.
    let snapshots = scene.repository.snapshots()?;
    let tags = &snapshots
        .iter()
        .find(|snapshot| snapshot.id == superseded)
        .context("restic lists it")?
        .tags;
    let foreign = ["backup", "/etc/hostname", "--time", "2001-01-01 00:00:00"];
    scene.repository.restic(&foreign)?;
    let tags = tags.join(",").replace("cluster=", "cluster=0");
    scene.repository.restic(&[&foreign[..], &["--tag", &tags]].concat())?;

    let mut expected = ids()?;
    expected.remove(superseded);
    scene.run(0, "lxc backup prune offsite")?;
    ensure!(ids()? == expected, "{:#?}", scene.repository.snapshots()?);
    scene.finish()
}

/// Loses the owner at a failpoint of a scheduled backup. `writer` must have written the only backup, or else the new owner.
fn fail_over(name: &str, failpoint: &str, writer: Option<&str>) -> Result<()> {
    let mut scene = Scene::form(name, 3, Driver::Btrfs)?;
    scene.restart(0, Some(failpoint))?;
    scene.run(0, "lxc launch busybox web --target node1 -c replicas.count=1")?;
    protection::wait_guarded(scene.host(1), "web")?;
    // The daemon can die before it answers these requests.
    let _ = scene.run(1, &format!("lxc config set web {SCHEDULED}"));
    let _ = run_task(scene.host(0), "backups");
    scene.site.daemons[0].take().context("the owner runs")?.wait_end()?;
    scene.site.power_off(0)?;

    let moved = protection::wait(scene.host(1), "web", "the instance fails over", |found| {
        found.location != "node1"
    })?;
    wait_until("the instance runs", LIMIT, || scene.run(1, "lxc exec web true").ok())?;
    let writer = writer.unwrap_or(&moved.location);
    expect_backups(&scene, &[1, 2], &[writer])?;
    scene.site.power_on(0)?;
    protection::wait_delivered(scene.host(1), "web")?;
    expect_backups(&scene, &[0, 1, 2], &[writer])?;
    // The schedule continues at the new owner.
    pass_time(&scene, 1)?;
    expect_backups(&scene, &[0, 1, 2], &[writer, &moved.location])?;
    scene.finish()
}

/// Lets some members run their due work twice, and checks which ones have written the backups of `web`.
fn expect_backups(scene: &Scene, members: &[usize], writers: &[&str]) -> Result<()> {
    run_due(scene, &members.repeat(2))?;
    let backups = scene.backups(members[0], "web")?;
    let found = Vec::from_iter(backups.iter().filter_map(|backup| backup["location"].as_str()));
    ensure!(
        found == writers && backups.iter().all(|backup| backup["scheduled"] == true),
        "{backups:?}"
    );
    Ok(())
}

fn has_warning(backup: &Value) -> bool {
    backup["warning"].as_str().is_some_and(|text| !text.is_empty())
}

/// Starts the due work of some members, and waits for its end.
pub(super) fn run_due(scene: &Scene, members: &[usize]) -> Result<()> {
    for member in members {
        run_task(scene.host(*member), "backups")?;
    }
    wait_until("the scheduled work ends", LIMIT, || {
        let is_idle =
            |member: &usize| operations(scene.host(*member)).is_ok_and(|all| all.is_empty());
        members.iter().all(is_idle).then_some(())
    })
}

/// Moves the recorded runs into the past, so that all schedules are due.
pub(super) fn pass_time(scene: &Scene, member: usize) -> Result<()> {
    let update = r#"UPDATE backup_records SET record = '{"served": "2001-01-01T00:00:00Z"}'"#;
    scene.host(member).lxd(&["sql", "global", update], "").map(drop)
}
