//! Replicas: their holders, their rounds, and moves that use them.

use super::*;
use base::id::MemberId;
use lxd_member::db::tables::instances;
use lxd_member::jobs::Locked;
use lxd_resources::model::host_parts::OnHost;
use lxd_workloads::replicas::{replica_lock, replicate_now};

pub(super) const WEB: &str = "/1.0/instances/web";
pub(super) const ROOT: &str = "local/containers/web/rootfs";
pub(super) const DATA: &str = "/1.0/storage-pools/local/volumes/custom/data";
pub(super) const FILES: &str = "local/custom/default_data";

/// Returns the keys for replicas whose rounds only the test starts, after the first one.
pub(super) fn replicated(count: u8, failover: &str) -> Value {
    let count = count.to_string();
    json!({"config": {"replicas.count": count, "replicas.interval": "7d", "replicas.failover": failover}})
}

/// Launches `web` with the volume `data` on this member.
pub(super) fn launch_with_volume(member: &Member, name: &str, mut request: Value) -> Outcome {
    member.post(LOCAL, json!({"name": "data"}))?;
    request["devices"] = disk("data")["devices"].take();
    member.on(name).launch("web", request)
}

#[track_caller]
pub(super) fn status(client: &Client, name: &str) -> Value {
    client.get(&format!("/1.0/protection?instance={name}")).unwrap()[0].take()
}

/// Returns the members with a complete replica of an instance.
pub(super) fn holders(client: &Client, name: &str) -> Vec<String> {
    let status = status(client, name);
    let all = status["replicas"].as_array().into_iter().flatten();
    let complete = all.filter(|replica| !replica["taken_at"].is_null());
    complete.map(|replica| replica["member"].as_str().unwrap().to_owned()).collect()
}

/// Brings all replicas of a member's instances up to date.
#[track_caller]
pub(super) fn replicate(member: &Member) {
    member.block_on(Box::pin(replicate_now(member.ctx(), |_| true))).unwrap();
}

/// Keeps a member from sending rounds of `web` to the member with the node id `holder`.
pub(super) fn hold_rounds(member: &Member, holder: MemberId) -> Locked {
    let row = member.ctx().db.read(|tx| instances::by_name(tx, "default", "web"));
    let id = member.block_on(row).unwrap().unwrap().id;
    member.block_on(member.ctx().jobs.lock([replica_lock(id, holder)]))
}

fn copies(member: &Member, name: &str) -> usize {
    member.count_files("storage-pools/local/.replicas", name)
}

#[test]
fn replicas_avoid_the_failure_domain_and_disappear_with_their_key() -> Outcome {
    let [one, two, three] = cluster()?;
    let mut member = one.get("/1.0/cluster/members/node3")?;
    member["failure_domain"] = "rack2".into();
    one.put("/1.0/cluster/members/node3", member)?;
    launch_with_volume(&one, "node1", json!({}))?;
    one.write(ROOT, "root");
    one.write(FILES, "data");
    one.snapshot(DATA, "first")?;
    one.patch(WEB, replicated(1, "automatic"))?;
    wait_until_eq(|| holders(&one, "web"), ["node3"]);
    wait_until_eq(|| [copies(&two, "phase"), copies(&three, "phase")], [0, 3]);
    wait_until_eq(|| status(&two, "web")["guarded"].take(), true);

    one.delete(&format!("{DATA}/snapshots/first"))?;
    replicate(&one);
    assert_eq!(copies(&three, "phase"), 2);

    one.patch(WEB, config("replicas.count", "0"))?;
    wait_until_eq(|| status(&one, "web")["replicas"].take(), json!([]));
    wait_until_eq(|| one.ctx().runtime().marks().len(), 0);
    let stores = |member: &Member| {
        std::fs::read_dir(member.path("local/.replicas")).map_or(0, Iterator::count)
    };
    wait_until_eq(|| [stores(&one), stores(&three)], [0, 0]);
    assert_eq!(one.containers.take_calls(), ["start web"]);
    Ok(())
}

#[test]
fn lost_data_of_either_side_is_sent_again() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);
    for (number, member) in [&one, &two].into_iter().enumerate() {
        replicate(&one);
        std::fs::remove_dir_all(member.path("local/.replicas")).unwrap();
        std::fs::write(one.path(ROOT).join(format!("file{number}")), "new").unwrap();
        replicate(&one);
        assert_eq!([copies(&two, "file0"), copies(&two, "file1")], [1, number]);
    }
    // Without changes, only the holder can notice the loss.
    std::fs::remove_dir_all(two.path("local/.replicas")).unwrap();
    two.block_on(two.ctx().tasks.run_once("replica-stores")).unwrap();
    wait_until_eq(|| copies(&two, "file0"), 1);
    Ok(())
}

#[test]
fn an_instance_that_cannot_fail_over_is_replicated_without_a_guard() -> Outcome {
    let [one, _two, _three] = cluster()?;
    launch_with_volume(&one, "node1", replicated(1, "automatic"))?;
    wait_until_eq(|| status(&one, "web")["guarded"].take(), true);
    one.on("node1").init("reader", disk("data"))?;
    wait_until_eq(|| status(&one, "web")["guarded"].take(), false);
    let text = "Other instances use the storage volume \"data\"";
    assert_eq!(status(&one, "web")["obstacle"], text);
    assert_eq!(holders(&one, "web").len(), 1);
    let plan = one.get("/1.0/protection/failover?member=node1")?;
    assert_eq!([&plan[0]["reason"], &plan[1]["reason"]], ["It has no replicas", text]);
    wait_until_eq(
        || {
            one.get("/1.0/warnings?recursion=1")
                .unwrap()
                .to_string()
                .contains("Instance not protected")
        },
        true,
    );
    Ok(())
}

#[test]
fn an_evacuation_uses_the_replica_and_reverses_it() -> Outcome {
    let [one, two, three] = cluster()?;
    launch_with_volume(&one, "node1", replicated(1, "automatic"))?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);
    // Without its replica, this member would not be chosen, because it has more instances.
    one.on("node2").init("other", json!({}))?;
    one.snapshot(WEB, "first")?;
    one.snapshot(DATA, "first")?;
    one.export(WEB, "stored")?;
    one.write(FILES, "last");
    std::fs::write(one.path(ROOT).join("kept"), "unchanged").unwrap();
    replicate(&one);
    let inode =
        |path: std::path::PathBuf| std::os::unix::fs::MetadataExt::ino(&path.metadata().unwrap());
    let stores = std::fs::read_dir(two.path("local/.replicas")).unwrap().flatten();
    let points =
        stores.flat_map(|store| std::fs::read_dir(store.path().join("root")).unwrap().flatten());
    let kept = points.map(|point| point.path().join("rootfs/kept")).find(|path| path.exists());
    let replicated = inode(kept.unwrap());

    one.post("/1.0/cluster/members/node1/state", json!({"action": "evacuate"}))?;
    wait_until_eq(|| one.places(), "other Stopped node2, web Running node2");
    assert_eq!(inode(two.path(ROOT).join("kept")), replicated);
    assert!(two.path(ROOT).join("halted").exists());
    assert_eq!(two.read(FILES), "last");
    assert_eq!([two.snapshots(WEB)?, two.snapshots(DATA)?], [["first"], ["first"]]);
    two.get(&format!("{WEB}/backups/stored"))?;
    wait_until_eq(|| one.stored(), "");
    wait_until_eq(|| holders(&three, "web"), ["node1"]);
    wait_until_eq(|| status(&three, "web")["guarded"].take(), true);
    wait_until_eq(|| one.ctx().runtime().marks().len(), 0);
    Ok(())
}

#[test]
fn a_member_with_a_volume_of_the_same_name_is_no_holder() -> Outcome {
    let [one, two, _three] = cluster()?;
    launch_with_volume(&one, "node1", replicated(1, "automatic"))?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);
    two.on("node2").post(LOCAL, json!({"name": "data"}))?;
    wait_until_eq(|| holders(&one, "web"), ["node3"]);
    Ok(())
}

#[test]
fn an_instance_that_an_evacuation_has_stopped_waits_for_its_member() -> Outcome {
    let [one, _two, _three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    let state = || [one.places(), status(&one, "web")["guarded"].to_string()];
    wait_until_eq(state, ["web Running node1", "true"]);
    one.post("/1.0/cluster/members/node1/state", json!({"action": "evacuate", "mode": "stop"}))?;
    wait_until_eq(state, ["web Stopped node1", "false"]);
    one.post("/1.0/cluster/members/node1/state", json!({"action": "restore"}))?;
    wait_until_eq(state, ["web Running node1", "true"]);
    Ok(())
}
