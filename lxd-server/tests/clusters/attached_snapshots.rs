//! Snapshots of instances that include their attached volumes.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use jiff::{SignedDuration, Timestamp};
use lxd_workloads::instances::follow_schedule;

use super::mirrors::{DATA, ROOT, launch, read, store};
use super::replicas::{DATA as VOLUME, WEB};
use super::*;

const ROOTFS: &str = "local/containers/web/rootfs";
const NONE: [&str; 0] = [];

pub(super) fn snapshot_all(client: &Client, name: &str) -> Outcome {
    let request = json!({"name": name, "disk_volumes_mode": "all-exclusive"});
    client.post(&format!("{WEB}/snapshots"), request).map(drop)
}

/// Restores a snapshot with its volumes, and returns the warnings.
pub(super) fn restore_all(client: &Client, url: &str, name: &str) -> Outcome<Value> {
    let request = json!({"restore": name, "restore_disk_volumes_mode": "all-exclusive"});
    Ok(client.put(url, request)?["metadata"]["warnings"].take())
}

/// Runs `work` while the guest of `web` writes each number first to its root disk and then to its volume.
pub(super) fn while_counting<T>(member: &Member, work: impl FnOnce() -> T) -> T {
    let count = |number| [ROOT, DATA].iter().for_each(|disk| store(member, disk, 0, number));
    let is_done = AtomicBool::new(false);
    count(1);

    thread::scope(|scope| {
        scope.spawn(|| (2..).take_while(|_| !is_done.load(Ordering::Relaxed)).for_each(count));
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        result
    })
}

/// Checks that two disks have the numbers of [`while_counting`] from one moment.
#[track_caller]
pub(super) fn assert_one_moment(member: &Member, root: &str, data: &str) {
    let [first, second] = [root, data].map(|disk| read(member, disk, 0));
    assert!(second > 0 && (first == second || first == second + 1), "{first} {second}");
}

fn delete_all(client: &Client, name: &str) -> Outcome<Value> {
    client.delete(&format!("{WEB}/snapshots/{name}?disk-volumes=all-exclusive"))
}

/// Creates the container `web` with the volume `data` on `node1`, and takes the snapshot `first` of both.
pub(super) fn container_with_snapshot(one: &Member) -> Outcome {
    one.on("node1").post(LOCAL, json!({"name": "data"}))?;
    one.on("node1").init("web", disk("data"))?;

    [ROOTFS, DATA].iter().for_each(|directory| one.write(directory, "old"));
    snapshot_all(one, "first")?;
    [ROOTFS, DATA].iter().for_each(|directory| one.write(directory, "new"));
    Ok(())
}

#[test]
fn all_disks_of_a_writing_guest_are_saved_and_restored_at_one_moment() -> Outcome {
    let [one] = cluster()?;
    launch(&one, json!({}))?;
    while_counting(&one, || ["a", "b"].iter().try_for_each(|name| snapshot_all(&one, name)))?;
    let shown = one.get(&format!("{WEB}/snapshots/a"))?;
    assert_eq!(shown["config"]["volatile.attached_volumes"], r#"{"data":"a"}"#);

    store(&one, DATA, 0, u64::MAX);
    let warnings = one.put(WEB, json!({"restore": "a"}))?["metadata"]["warnings"].take();
    assert!(warnings[0].as_str().unwrap().contains("\"data\" keeps its present contents; to"));
    assert_eq!(read(&one, DATA, 0), u64::MAX);

    for name in ["a", "b"] {
        assert_eq!(restore_all(&one, WEB, name)?, Value::Null);
        assert_one_moment(&one, ROOT, DATA);
    }
    assert_eq!(one.places(), "web Running node1");
    assert_eq!(one.key("web", "volatile.attached_volumes")?, "");
    Ok(())
}

#[test]
fn a_snapshot_finds_its_parts_after_renames_and_moves() -> Outcome {
    let [one, two] = cluster()?;
    container_with_snapshot(&one)?;
    one.post(&format!("{VOLUME}/snapshots/first"), json!({"name": "part"}))?;
    one.post(&format!("{WEB}/snapshots/first"), json!({"name": "whole"}))?;
    one.on("node2").relocate("web", json!({}))?;
    one.patch(WEB, json!({"devices": {"data": null}}))?;
    one.post(VOLUME, json!({"name": "files"}))?;

    restore_all(&one, WEB, "whole")?;
    assert_eq!([two.read(ROOTFS), two.read("local/custom/default_files")], ["old", "old"]);

    delete_all(&one, "whole")?;
    assert_eq!(two.stored(), "local/containers/web local/custom/default_files");
    Ok(())
}

#[test]
fn a_restore_that_lacks_a_part_changes_nothing() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    one.snapshot(WEB, "plain")?;
    rejected(restore_all(&one, WEB, "plain"), "includes no attached volumes");

    one.init("db", disk("data"))?;
    rejected(restore_all(&one, WEB, "first"), "another instance uses it");
    snapshot_all(&one, "shared")?;
    assert_eq!(one.snapshots(VOLUME)?, ["first"]);

    // A later snapshot with the same name is not the part.
    one.delete("/1.0/instances/db")?;
    one.delete(&format!("{VOLUME}/snapshots/first"))?;
    one.snapshot(VOLUME, "first")?;
    rejected(restore_all(&one, WEB, "first"), "no longer has its part");
    delete_all(&one, "first")?;
    assert_eq!(one.snapshots(VOLUME)?, ["first"]);

    let request = json!({"restore": "plain", "restore_disk_volumes_mode": "all"});
    rejected(one.put(WEB, request), "Invalid value \"all\"");
    rejected(one.post(&format!("{WEB}/snapshots"), json!({"disk_volumes_mode": "all"})), "Invalid");
    rejected(one.delete(&format!("{WEB}/snapshots/plain?disk-volumes=all")), "Invalid");
    assert_eq!([one.read(ROOTFS), one.read(DATA)], ["new", "new"]);
    Ok(())
}

#[test]
fn a_failed_snapshot_leaves_no_part_and_a_failed_restore_prevents_the_start() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    let hide = |folder: &str| fs::rename(one.path(folder), one.path("hidden")).unwrap();
    let reveal = |folder: &str| fs::rename(one.path("hidden"), one.path(folder)).unwrap();

    let before = one.stored();
    hide(DATA);
    rejected(snapshot_all(&one, "second"), "default_data");
    reveal(DATA);
    assert_eq!(one.stored(), before);
    assert_eq!([one.snapshots(WEB)?, one.snapshots(VOLUME)?], [["first"]; 2]);

    let part = "local/custom-snapshots/default_data/first";
    one.act("web", "start")?;
    hide(part);
    rejected(restore_all(&one, WEB, "first"), "Only some volumes were restored");
    reveal(part);
    one.put(WEB, json!({"restore": "first"}))?;
    rejected(one.act("web", "start"), "partly restored");

    restore_all(&one, WEB, "first")?;
    assert_eq!([one.read(ROOTFS), one.read(DATA)], ["old", "old"]);
    one.act("web", "start")
}

#[test]
fn the_parts_need_permissions_on_their_volumes() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    let granted = ["can_view", "can_edit", "can_manage_snapshots"]
        .map(|entitlement| format!("instance {WEB} {entitlement}"));
    let client = one.identity("ops", &granted.each_ref().map(String::as_str))?;

    let url = &format!("{WEB}/snapshots/first");
    rejected(snapshot_all(&client, "second"), "not authorized");
    rejected(restore_all(&client, WEB, "first"), "not authorized");
    rejected(delete_all(&client, "first"), "not authorized");
    rejected(client.put(url, json!({"expires_at": "2020-01-01T00:00:00Z"})), "not authorized");

    let warnings = client.delete(url)?["metadata"]["warnings"].take();
    assert!(warnings[0].as_str().unwrap().ends_with("keeps its snapshot \"first\""));
    assert_eq!(one.read(DATA), "new");
    Ok(())
}

#[test]
fn keep_rules_spare_a_part_that_was_renamed() -> Outcome {
    let [one] = cluster()?;
    launch(
        &one,
        json!({"config": {"snapshots.schedule": "@startup", "snapshots.keep": "last=1"}}),
    )?;
    one.act("web", "restart")?;
    one.post(&format!("{VOLUME}/snapshots/snap0"), json!({"name": "kept"}))?;

    let now = base::clock::now();
    one.block_on(follow_schedule(one.ctx(), now, now)).unwrap();
    assert_eq!(one.snapshots(WEB)?, ["snap1"]);
    assert_eq!(one.snapshots(VOLUME)?, ["kept", "snap1"]);
    Ok(())
}

#[test]
fn scheduled_snapshots_include_block_volumes_and_end_with_them() -> Outcome {
    let [one] = cluster()?;
    let keys = json!({"snapshots.schedule": "@startup", "snapshots.keep": "last=1"});
    let follow = |now: Timestamp| one.block_on(follow_schedule(one.ctx(), now, now)).unwrap();
    launch(&one, json!({"config": keys}))?;
    one.act("web", "restart")?;
    assert_eq!(one.snapshots(VOLUME)?, ["snap0", "snap1"]);

    follow(base::clock::now());
    assert_eq!([one.snapshots(WEB)?, one.snapshots(VOLUME)?], [["snap1"]; 2]);

    let tomorrow = base::clock::now() + SignedDuration::from_hours(24);
    one.put(&format!("{WEB}/snapshots/snap1"), json!({"expires_at": tomorrow}))?;
    follow(tomorrow);
    assert_eq!([one.snapshots(WEB)?, one.snapshots(VOLUME)?], [NONE; 2]);
    Ok(())
}

#[test]
fn the_scheduled_snapshots_of_a_container_include_its_volume() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let mut request = disk("data");
    request["config"] = json!({"snapshots.schedule": "@startup", "snapshots.keep": "last=1"});
    one.launch("web", request)?;
    one.act("web", "restart")?;

    // The clients of LXD do not send the mode.
    one.snapshot(WEB, "plain")?;
    assert_eq!(one.snapshots(VOLUME)?, ["snap0", "snap1"]);

    let now = base::clock::now();
    one.block_on(follow_schedule(one.ctx(), now, now)).unwrap();
    assert_eq!(one.snapshots(VOLUME)?, ["snap1"]);
    Ok(())
}

#[test]
fn a_deletion_spares_the_snapshot_of_a_volume_that_another_instance_uses() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    one.init("db", disk("data"))?;

    let warnings = delete_all(&one, "first")?["metadata"]["warnings"].to_string();
    assert!(warnings.contains("keeps its snapshot"), "{warnings}");
    assert_eq!(one.snapshots(VOLUME)?, ["first"]);
    Ok(())
}

#[test]
fn the_root_disk_is_restored_after_a_volume_was_deleted() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    one.patch(WEB, json!({"devices": {"data": null}}))?;
    one.delete(VOLUME)?;
    one.act("web", "start")?;

    for mode in ["", "all-exclusive"] {
        one.write(ROOTFS, "new");
        let done = one.put(WEB, json!({"restore": "first", "restore_disk_volumes_mode": mode}))?;
        let expected = "Instance \"web\" lacks the disk \"data\", because the storage volume \"data\" no longer exists";
        assert_eq!(done["metadata"]["warnings"], json!([expected]));
        assert_eq!(one.read(ROOTFS), "old");
        assert_eq!(one.get(WEB)?["devices"], json!({}));
        assert_eq!(one.places(), "web Running node1");
    }
    Ok(())
}

#[test]
fn the_dry_run_of_a_restore_finds_a_missing_part_and_changes_nothing() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    one.act("web", "start")?;
    one.containers.take_calls();
    let request = json!({"restore": "first", "restore_disk_volumes_mode": "all-exclusive", "restore_dry_run": true});

    one.put(WEB, request.clone())?;
    assert_eq!([one.read(ROOTFS), one.read(DATA)], ["new"; 2]);
    one.delete(&format!("{VOLUME}/snapshots/first"))?;
    rejected(one.put(WEB, request), "\"data\"");
    rejected(one.put(WEB, json!({"restore_dry_run": true})), "needs a snapshot");
    assert_eq!(one.containers.take_calls(), [""; 0]);
    Ok(())
}

#[test]
fn a_restart_does_not_stop_an_instance_whose_volume_has_lost_its_data() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    one.act("web", "start")?;

    fs::rename(one.path(DATA), one.path("hidden")).unwrap();
    rejected(one.act("web", "restart"), "keeps running");
    fs::rename(one.path("hidden"), one.path(DATA)).unwrap();
    assert_eq!(one.places(), "web Running node1");
    Ok(())
}
