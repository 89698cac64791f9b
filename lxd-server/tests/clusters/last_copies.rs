//! Failed disks, and the requests that must not delete the last copy of a volume.

use super::changed_points::replicate_web;
use super::failover::{FAILOVER, wait_until_delivered, wait_until_guarded};
use super::pool_disks::{DISK, plug_in, unplug, wait_for_verdict};
use super::replicas::*;
use super::*;
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::tables::replicas as table;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Locked, Undo};
use lxd_resources::model::locks::place_lock;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

const MEMBERS: &str = "/1.0/cluster/members";
const KEPT: &str = "local/custom/default_data-replica";

/// Lets `web` fail over from the disk of node1, which has the newer text "new".
fn lose_disk(one: &Member) -> Outcome {
    replicate_web(one, 1, "automatic")?;
    one.act("web", "stop")?;
    one.block_on(one.ctx().tasks.run_once(lxd_member::tasks::GUARDING)).unwrap();
    wait_until_eq(
        || one.get(&format!("{FAILOVER}?instance=web")).unwrap()[0]["starts"].take(),
        false,
    );
    wait_until_guarded(one, "web");
    one.write(ROOT, "new");

    unplug(one);
    wait_until_eq(|| one.places(), "web Stopped node2");
    Ok(())
}

#[test]
fn the_newer_data_arrives_when_the_disk_of_the_former_owner_returns() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    lose_disk(&one)?;
    assert_eq!([two.read(ROOT), two.read(FILES)], ["old", "old"]);

    one.reset();
    one.block_on(one.ctx().tasks.run_once("salvage")).unwrap();
    assert_eq!(status(&two, "web")["last_failover"]["pending"], true);
    rejected(two.delete(&format!("{MEMBERS}/node1")), "has not delivered its data");

    plug_in(&one);
    let lost = wait_until_delivered(&two);
    assert_eq!(two.read(&format!("local/containers-snapshots/web/{lost}/rootfs")), "new");
    Ok(())
}

#[test]
fn the_intact_volumes_of_a_former_owner_are_no_unknown_data() -> Outcome {
    let [one, _two, _three] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let mut request = replicated(1, "automatic");
    request["devices"] = disk("data")["devices"].take();
    request["devices"]["root"] = json!({"type": "disk", "path": "/", "pool": "other"});
    one.on("node1").init("web", request)?;
    wait_until_guarded(&one, "web");

    unplug(&one);
    wait_until_eq(|| one.places(), "web Stopped node2");
    std::fs::create_dir_all(one.path("other/custom/default_stray")).unwrap();

    let warnings = || one.block_on(lxd_workloads::instances::unknown_data(one.ctx()));
    let named = || String::from_iter(warnings().into_iter().map(|warning| warning.message));
    assert!(one.path("other/containers/web").exists());
    assert!(named().contains("stray") && !named().contains("web"), "{}", named());
    Ok(())
}

#[test]
fn a_former_owner_deletes_the_data_of_a_deleted_instance() -> Outcome {
    let [one, two, _three] = cluster()?;
    lose_disk(&one)?;
    two.delete(WEB)?;
    two.delete(DATA)?;

    plug_in(&one);
    wait_until_eq(|| one.stored(), "");
    one.on("node1").init("web", json!({}))
}

#[test]
fn a_former_owner_keeps_its_data_while_the_new_owner_has_none() -> Outcome {
    let [one, two, _three] = cluster()?;
    lose_disk(&one)?;
    std::fs::remove_dir_all(two.path(FILES)).unwrap();

    plug_in(&one);
    wait_for_verdict(&one, None);
    let error = one.block_on(one.ctx().tasks.run_once("salvage")).unwrap_err();
    assert!(error.chain().contains("is missing on \"node2\""), "{error}");

    // The replica on node3 would prevent the deletion of the instance, but not that of a detached volume.
    let mut web = two.get(WEB)?;
    web["devices"] = json!({});
    two.put(WEB, web)?;
    two.delete(DATA)?;
    wait_until_delivered(&two);
    assert_eq!(one.read(FILES), "old");
    Ok(())
}

#[test]
fn no_request_deletes_the_replica_of_an_instance_whose_disk_was_replaced() -> Outcome {
    let [one, two, three] = cluster()?;
    replicate_web(&one, 1, "manual")?;
    one.act("web", "stop")?;
    unplug(&one);
    wait_for_verdict(&one, Some("is missing or empty"));
    one.on("node1").post(DISK, json!({}))?;

    one.patch(WEB, config("replicas.count", "0"))?;
    one.block_on(one.ctx().tasks.run_once("rounds")).unwrap();
    two.block_on(two.ctx().tasks.run_once("replica-stores")).unwrap();
    rejected(one.delete(WEB), "the last copy of its storage volumes");
    rejected(
        three.delete(&format!("{MEMBERS}/node2?force=1")),
        "the last copy of instance \"web\"",
    );

    three.post(FAILOVER, json!({"instance": "web"}))?;
    assert_eq!([two.read(ROOT), two.read(FILES)], ["old", "old"]);
    Ok(())
}

#[test]
fn the_forced_removal_of_a_responding_owner_loses_nothing() -> Outcome {
    let [one, two, three] = cluster()?;
    replicate_web(&one, 1, "automatic")?;
    one.write(FILES, "new");

    three.delete(&format!("{MEMBERS}/node1?force=1"))?;
    assert_eq!(two.places(), "web Running node2");
    assert_eq!(two.read(FILES), "new");
    Ok(())
}

#[test]
fn a_pool_stays_while_it_has_the_last_copy_of_a_moved_instance() -> Outcome {
    let [one, two] = cluster()?;
    let mut request = replicated(1, "manual");
    request["devices"] = json!({"root": {"type": "disk", "path": "/", "pool": "other"}});
    one.on("node1").init("web", request)?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);

    let _held = hold_rounds(&one, MemberId::new(2));
    one.relocate("web", json!({"pool": "local"}))?;
    unplug(&one);
    rejected(one.delete("/1.0/storage-pools/other"), "may be the last copy");
    assert_eq!(two.count_files("storage-pools/other/.replicas", "metadata.yaml"), 1);
    Ok(())
}

#[test]
fn a_forced_removal_spares_the_intact_volume_of_a_damaged_instance() -> Outcome {
    let [one, _two, three] = cluster()?;
    replicate_web(&one, 1, "manual")?;
    one.act("web", "stop")?;
    one.write(ROOT, "new");
    std::fs::remove_dir_all(one.path(FILES)).unwrap();

    rejected(three.delete(&format!("{MEMBERS}/node1?force=1")), "may be newer than the replica");
    assert_eq!(one.read(ROOT), "new");
    Ok(())
}

#[test]
fn an_instance_whose_replica_is_its_last_copy_is_not_rebuilt() -> Outcome {
    let [one, _two, _three] = cluster()?;
    replicate_web(&one, 1, "manual")?;
    one.act("web", "stop")?;
    std::fs::remove_dir_all(one.path("local/containers/web")).unwrap();

    let rebuild = json!({"source": {"type": "none"}});
    rejected(one.post("/1.0/instances/web/rebuild", rebuild), "The instance has a replica");
    Ok(())
}

#[test]
fn the_row_of_another_replica_does_not_count_as_a_copy() -> Outcome {
    let [one, two, three] = cluster()?;
    replicate_web(&one, 2, "manual")?;
    one.act("web", "stop")?;
    unplug(&one);

    // The lock keeps node3 from recording its loss.
    let _held = hold_rounds(&three, MemberId::new(3));
    std::fs::remove_dir_all(three.path("local/.replicas")).unwrap();
    rejected(one.delete(&format!("{MEMBERS}/node2")), "the last copy of instance \"web\"");
    assert_eq!(two.count_files("storage-pools/local/.replicas", "phase"), 2);
    Ok(())
}

/// Leaves the holder with the last copy of `web`, whose volume has the snapshot `first`.
fn lose_disk_after_snapshot(one: &Member) -> Outcome {
    replicate_web(one, 1, "manual")?;
    one.snapshot(DATA, "first")?;
    replicate(one);

    one.act("web", "stop")?;
    unplug(one);
    Ok(())
}

#[test]
fn a_holder_keeps_the_volume_of_a_replica_that_has_lost_its_root() -> Outcome {
    let [one, two] = cluster()?;
    lose_disk_after_snapshot(&one)?;

    let replica = std::fs::read_dir(two.path("local/.replicas")).unwrap().next().unwrap();
    std::fs::remove_dir_all(replica.unwrap().path().join("root")).unwrap();
    two.block_on(two.ctx().tasks.run_once("replica-stores")).unwrap();

    assert_eq!(two.read(KEPT), "old");
    assert_eq!(two.read("local/custom-snapshots/default_data-replica/first"), "old");
    two.get(&format!("{DATA}-replica/snapshots/first")).map(drop)
}

#[test]
fn a_missing_snapshot_does_not_keep_a_stranded_copy_from_becoming_a_volume() -> Outcome {
    let [one, two] = cluster()?;
    lose_disk_after_snapshot(&one)?;

    let held = hold_rounds(&two, MemberId::new(2));
    let row = two.block_on(two.ctx().db.read(table::list)).unwrap().remove(0);
    let point = row.complete().unwrap().volumes[1].snapshots[0].point();
    let store = store_of_data(&two);
    std::fs::remove_dir_all(store.join(point.to_string())).unwrap();
    std::fs::remove_dir_all(store.with_file_name("root")).unwrap();
    drop(held);

    two.block_on(two.ctx().tasks.run_once("replica-stores")).unwrap();
    assert_eq!(two.read(KEPT), "old");
    assert!(two.snapshots(&format!("{DATA}-replica"))?.is_empty());
    Ok(())
}

/// Returns the store of the only custom volume that a member holds.
fn store_of_data(holder: &Member) -> PathBuf {
    let entries = |path| std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
    let replica = entries(holder.path("local/.replicas")).next().unwrap();
    entries(replica).find(|path| path.is_dir() && !path.ends_with("root")).unwrap()
}

/// Lets only node3 hold the volume of `web`, and only node2 take the instance over.
fn split_replicas(one: &Member, three: &Member) -> Outcome<Locked> {
    one.on("node1").launch("web", replicated(2, "manual"))?;
    wait_until_eq(|| holders(one, "web").len(), 2);

    let held = hold_rounds(one, MemberId::new(2));
    one.post(LOCAL, json!({"name": "data"}))?;
    one.write(FILES, "old");
    one.patch(WEB, disk("data"))?;
    let all = || one.block_on(one.ctx().db.read(table::list)).unwrap();
    wait_until_eq(|| all().iter().any(|replica| replica.volume_ids().len() == 2), true);

    // The directory keeps node3 from taking over.
    std::fs::create_dir_all(three.path(ROOT)).unwrap();
    Ok(held)
}

#[test]
fn a_second_holder_keeps_the_volume_that_a_failover_has_lacked() -> Outcome {
    let [mut one, two, three] = cluster()?;
    let _held = split_replicas(&one, &three)?;
    one.power_off();
    two.delete(&format!("{MEMBERS}/node1?force=1"))?;

    assert_eq!(two.get(WEB)?["location"], "node2");
    assert_eq!(two.get(&format!("{DATA}-replica"))?["location"], "node3");
    replicate(&two);
    assert_eq!(three.read(KEPT), "old");
    Ok(())
}

/// An action that leaves its job unfinished.
#[derive(Serialize, Deserialize)]
struct Stuck;

impl Undo for Stuck {
    const NAME: &'static str = "return a copy";

    async fn undo(self, _: &Context) -> Result<()> {
        Err(Error::internal("the action is stuck"))
    }
}

#[test]
fn a_member_stays_while_an_unfinished_job_has_the_last_copy_of_its_volume() -> Outcome {
    let [mut one, two, three] = cluster()?;
    let _held = split_replicas(&one, &three)?;
    one.power_off();

    let ctx = three.ctx();
    let id = three.block_on(ctx.db.read(table::list)).unwrap()[0].instance;
    let held = hold_rounds(&three, MemberId::new(3));
    let interrupted = ctx.jobs.run::<()>(ctx, "Lending", [place_lock(id)], async |job| {
        job.undo(&Stuck).await?;
        std::fs::rename(store_of_data(&three), three.path(KEPT)).unwrap();
        Err(Error::internal("the job is interrupted"))
    });
    let error = three.block_on(interrupted).unwrap_err();
    assert!(error.message.starts_with("the job is interrupted"), "{error}");
    drop(held);

    rejected(two.delete(&format!("{MEMBERS}/node1?force=1")), "may have the last copy");
    assert!(two.get(LOCAL)?.to_string().contains("custom/data"));
    Ok(())
}
