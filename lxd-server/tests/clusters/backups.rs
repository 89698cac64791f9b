//! The parts of off-site backups that need no repository: the queue of scheduled work, and the rollback of restores.

use super::protection_status::add_target;
use super::*;
use base::id::SnapshotId;
use host::storage::volumes::temporary;
use lxd_backups::DiscardRestored;
use lxd_member::db::new_id;
use lxd_member::db::tables::projects::DEFAULT;
use lxd_member::db::tables::snapshots::Saved;
use lxd_member::db::tables::{backup_heirs, backup_records, instances, profiles, volumes};
use lxd_member::jobs::{Jobs, Undo};
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::names::of_restore_test;
use lxd_server::actions::ACTIONS;
use std::collections::BTreeSet;
use std::fs;
use uuid::Uuid;

/// Returns the instances whose scheduled backup has reached the repository, which is missing.
pub(super) fn attempted(member: &Member) -> Vec<String> {
    let read = member.ctx().db.read(|tx| {
        let records = backup_records::list(tx, None)?;
        let mut all = instances::list(tx, None)?;
        all.retain(|row| {
            let own = records.iter().find(|(key, _)| key.volume == Some(row.id.volume()));
            let failure = own.and_then(|(_, record)| record.failure.as_ref());
            failure.is_some_and(|failure| failure.error.starts_with("Backup target \"far\""))
        });
        Ok(all.into_iter().map(|row| row.name).collect())
    });
    member.block_on(read).unwrap()
}

#[test]
fn queued_backups_follow_the_changes_of_their_instances() -> Outcome {
    let [one] = cluster()?;
    add_target(&one);
    let keys =
        json!({"limits.jobs": "1", "database.schedule": "@never", "prune.schedule": "@never"});
    one.put("/1.0/backup-targets/far", json!({"config": keys}))?;
    ["a", "b", "c"].iter().try_for_each(|name| one.init(name, json!({})))?;
    let keys = json!({"backups.target": "far", "backups.schedule": "@yearly"});
    policies::create(&one, "standard", keys)?;
    let first = one.block_on(one.ctx().db.read(|tx| instances::by_name(tx, "default", "a")));
    let locked = one.block_on(one.ctx().jobs.lock([instance_lock(first.unwrap().unwrap().id)]));
    one.patch("/1.0/projects/default", config("protect.policy", "standard"))?;
    one.block_on(one.ctx().tasks.run_once("backups")).unwrap();

    one.patch("/1.0/instances/b", config("backups.schedule", "@never"))?;
    one.post("/1.0/instances/c", json!({"name": "d"}))?;
    drop(locked);
    wait_until_eq(|| attempted(&one), ["a", "d"]);
    Ok(())
}

#[test]
fn a_failed_restore_only_deletes_the_profile_that_it_has_created() -> Outcome {
    let [one] = cluster()?;
    one.post("/1.0/profiles", json!({"name": "web"}))?;
    let id = one.block_on(one.ctx().db.read(|tx| profiles::id(tx, DEFAULT, "web")));
    let id = id.unwrap().unwrap();
    for (recorded, remains) in [(id + 1, true), (id, false)] {
        let object = json!({"Profile": {"project": "default", "name": "web", "id": recorded}});
        let action: DiscardRestored =
            serde_json::from_value(json!({"instance": 7, "object": object})).unwrap();
        one.block_on(Box::pin(action.undo(one.ctx()))).unwrap();
        assert_eq!(one.get("/1.0/profiles/web").is_ok(), remains);
    }
    Ok(())
}

#[test]
fn the_instance_of_a_restore_test_cannot_escape_its_deletion() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node1").init("web", json!({}))?;
    let row = one.block_on(one.ctx().db.read(|tx| instances::by_name(tx, "default", "web")));
    let id = row.unwrap().unwrap().id;
    let name = of_restore_test(id.volume());
    one.block_on(one.ctx().db.write_idempotent(|tx| instances::rename(tx, id, &name))).unwrap();

    let temporary = "The instance of a restore test cannot";
    rejected(one.post(&format!("/1.0/instances/{name}"), json!({"name": "kept"})), temporary);
    rejected(one.on("node2").relocate(&name, json!({})), temporary);
    Ok(())
}

#[test]
fn a_failed_scheduled_backup_causes_a_lifecycle_event() -> Outcome {
    let [one] = cluster()?;
    add_target(&one);
    let mut events = one.ctx().events.subscribe_member();
    one.init("web", json!({"config": {"backups.target": "far", "backups.schedule": "@yearly"}}))?;
    one.block_on(one.ctx().tasks.run_once("backups")).unwrap();

    let mut published = std::iter::from_fn(|| one.block_on(events.next()));
    let failed = published.find(|event| event.metadata["action"] == "offsite-backup-failed");
    assert_eq!(failed.unwrap().metadata["context"], json!({"type": "instance", "name": "web"}));
    Ok(())
}

#[test]
fn the_history_shows_backups_to_the_users_of_their_project() -> Outcome {
    let [one] = cluster()?;
    add_target(&one);
    let keys = json!({"config": {"backups.target": "far", "backups.schedule": "@yearly"}});
    one.create_project("shop", json!({}))?.init("web", keys.clone())?;
    one.init("web", keys)?;
    one.put("/1.0/backup-targets/far", one.get("/1.0/backup-targets/far")?)?;

    let sources = |client: &Client| {
        let url = "/1.0/cluster/history?search=backup";
        let changes = client.get(url).unwrap()["changes"].as_array().unwrap().clone();
        let of_backups =
            changes.iter().filter(|change| change["action"] == "offsite-backup-failed");
        BTreeSet::from_iter(of_backups.map(|backup| backup["source"].as_str().unwrap().to_owned()))
    };
    one.block_on(one.ctx().tasks.run_once("backups")).unwrap();

    for project in ["default", "shop"] {
        let viewer =
            one.identity(project, &[&format!("project /1.0/projects/{project} viewer")])?;
        let own = format!("/1.0/backup-targets/far?project={project}");
        wait_until_eq(|| sources(&viewer), BTreeSet::from([own]));
        assert_eq!(viewer.get("/1.0/cluster/history?search=target-updated")?["changes"], json!([]));
    }
    assert_eq!(sources(&one.identity("guest", &["instance /1.0/instances/web user"])?).len(), 0);
    Ok(())
}

#[test]
fn a_volume_that_moves_with_its_instance_is_the_heir_of_all_its_former_ids() -> Outcome {
    let [one, _two] = cluster()?;
    add_target(&one);
    one.on("node1").post(LOCAL, json!({"name": "data"}))?;
    one.on("node1").init("web", disk("data"))?;
    let db = &one.ctx().db;
    let id = || one.block_on(db.read(|tx| volumes::in_project(tx, "default"))).unwrap()[0].id;

    let first = id();
    one.on("node2").relocate("web", json!({}))?;
    let second = id();
    one.on("node1").relocate("web", json!({}))?;

    let moves = one.block_on(db.read(backup_heirs::moves)).unwrap();
    assert_eq!([moves[&first], moves[&second]], [id(); 2]);
    Ok(())
}

/// Continues a job as a daemon does after a crash.
fn recover(member: &Member, undo: &[Value], finish: Value) {
    let ctx = member.ctx();
    let record = json!({"description": "Restoring", "objects": [], "undo": undo, "finish": finish});
    member.block_on(ctx.local.save_job(Uuid::new_v4(), record.to_string())).unwrap();

    let jobs = member.block_on(Jobs::open(ACTIONS, &ctx.local)).unwrap();
    member.block_on(jobs.recover(ctx));
}

/// Continues a restore of `web` that has replaced its root disk, but not yet the volume `data` by the snapshot `files`.
fn recover_restore(member: &Member, files: SnapshotId) {
    let row = member.block_on(member.ctx().db.read(|tx| instances::by_name(tx, "default", "web")));
    let row = row.unwrap().unwrap();
    let replacement = |id: SnapshotId, volume: Value| {
        let files = json!({"id": id, "pool": "local", "volume": volume, "name": temporary(id)});
        json!({"files": files, "size": null, "new": [], "outdated": []})
    };

    let root = replacement(SnapshotId::random(), json!("web"));
    let data = replacement(files, json!({"custom": "default_data"}));
    let saved = Saved::of(&row, String::new());
    let arguments =
        json!({"instance": row.id, "saved": saved, "device": new_id(), "volumes": [root, data]});

    recover(member, &[], json!({"action": "replace instance", "arguments": arguments}));
    recover(member, &[json!({"action": "start moved instance", "arguments": row.id})], Value::Null);
}

#[test]
fn a_partly_restored_instance_only_starts_after_a_complete_restore() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.init("web", disk("data"))?;
    let files = SnapshotId::random();
    let downloaded = format!("local/custom-snapshots/default_data/{}", temporary(files));
    fs::create_dir_all(one.path(&downloaded)).unwrap();
    one.write(&downloaded, "restored");

    // The replacement of the volume needs a directory in the place of this file.
    let obstacle = one.path(&format!("local/.new/{files}"));
    fs::write(&obstacle, "").unwrap();
    recover_restore(&one, files);
    assert_eq!(one.places(), "web Stopped node1");
    rejected(one.act("web", "start"), "only partly restored");
    rejected(one.export("/1.0/instances/web", "mixed"), "only partly restored");
    rejected(one.copy("web", "mixed", json!({})), "only partly restored");
    let image = json!({"source": {"type": "instance", "name": "web"}});
    rejected(one.post("/1.0/images", image), "only partly restored");

    // The stop ends the retries of the start.
    one.act("web", "stop")?;
    fs::remove_file(obstacle).unwrap();
    recover_restore(&one, files);
    assert_eq!(one.places(), "web Running node1");
    assert_eq!(one.read("local/custom/default_data"), "restored");
    Ok(())
}
