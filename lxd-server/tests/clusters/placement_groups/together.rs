//! Groups whose instances fail over, move and are saved as one.

use super::super::failover::{FAILOVER, wait_until_guarded};
use super::super::replicas::{DATA, FILES, holders, replicate, replicated, status};
use super::*;
use base::id::MemberId;
use jiff::{SignedDuration, Timestamp};
use lxd_workloads::instances::follow_schedule;
use lxd_workloads::replicas::replica_lock;
use shared_api::paths;

const TOGETHER: &str = "policy=compact rigor=strict together=true";
const NAMES: [&str; 3] = ["db", "web", "worker"];
/// The root disks, and the volume that `web` and `worker` share.
const TREES: [&str; 4] = [
    "local/containers/db/rootfs",
    "local/containers/web/rootfs",
    "local/containers/worker/rootfs",
    FILES,
];

/// Launches the group on node1. Only `db` has the keys of this request.
fn launch(one: &Member, mut keys: Value) -> Outcome {
    create(one, TOGETHER)?;
    one.on("node1").post(LOCAL, json!({"name": "data"}))?;

    keys["config"][KEY] = "g".into();
    one.on("node1").launch("db", keys)?;
    ["web", "worker"].iter().try_for_each(|name| add(one, name))
}

/// Launches an instance of the group with the shared volume.
fn add(client: &Client, name: &str) -> Outcome {
    let mut request = disk("data");
    request["config"][KEY] = "g".into();
    client.launch(name, request)
}

/// Launches the group with one replica, and waits until it would fail over.
fn launch_protected(one: &Member) -> Outcome {
    launch(one, replicated(1, "automatic"))?;
    for name in NAMES {
        wait_until_guarded(one, name);
        wait_until_eq(|| holders(one, name), ["node2"]);
    }
    Ok(())
}

fn write(member: &Member, text: &str) {
    TREES.iter().for_each(|tree| member.write(tree, text));
}

fn read(member: &Member) -> [String; 4] {
    TREES.map(|tree| member.read(tree))
}

fn all(state: &str) -> String {
    NAMES.map(|name| format!("{name} {state}")).join(", ")
}

fn snapshot(client: &Client, name: &str) -> Outcome {
    let request = json!({"name": name, "disk_volumes_mode": "group"});
    client.post("/1.0/instances/worker/snapshots", request).map(drop)
}

fn restore(client: &Client, name: &str) -> Outcome<Value> {
    let request = json!({"restore": name, "restore_disk_volumes_mode": "group"});
    Ok(client.put("/1.0/instances/db", request)?["metadata"]["warnings"].take())
}

#[test]
fn a_group_fails_over_with_the_data_of_one_round() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    launch_protected(&one)?;
    assert_eq!(status(&one, "worker")["obstacle"], "");
    write(&one, "old");
    replicate(&one);
    write(&one, "new");
    one.power_off();

    wait_until_eq(|| two.places(), all("Running node2"));
    assert_eq!(read(&two), ["old"; 4]);
    assert_eq!(two.get(DATA)?["location"], "node2");

    one.start();
    for name in NAMES {
        wait_until_eq(|| status(&two, name)["last_failover"]["pending"].take(), false);
    }
    let lost = &two.snapshots(DATA)?[0];
    assert_eq!(two.read(&format!("local/custom-snapshots/default_data/{lost}")), "new");
    assert_eq!(two.snapshots("/1.0/instances/db")?, [lost.as_str()]);
    wait_until_eq(|| one.stored(), "");
    Ok(())
}

#[test]
fn a_volume_that_the_replicas_lack_is_a_problem_of_all_instances() -> Outcome {
    let [one, _two, _three] = cluster()?;
    launch_protected(&one)?;

    // The lock delays the next round.
    let id = one.containers.instance("db").unwrap().id;
    let _locked = one.block_on(one.ctx().jobs.lock([replica_lock(id, MemberId::new(2))]));
    one.on("node1").post(LOCAL, json!({"name": "new"}))?;
    one.patch("/1.0/instances/db", disk("new"))?;

    for name in NAMES {
        let problems = status(&one, name)["problems"].to_string();
        assert!(problems.contains("lacks the volume"), "{name}: {problems}");
    }
    Ok(())
}

#[test]
fn a_failover_reports_the_copy_of_a_volume_that_a_new_instance_keeps() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    launch_protected(&one)?;

    // The lock delays the next round.
    let id = one.containers.instance("db").unwrap().id;
    let locked = one.block_on(one.ctx().jobs.lock([replica_lock(id, MemberId::new(2))]));
    add(&one, "new")?;
    one.power_off();
    drop(locked);

    wait_until_eq(|| two.places().contains("web Running node2"), true);
    let problem = status(&two, "web")["last_failover"]["problem"].to_string();
    assert!(problem.contains("is a copy; another instance keeps the original"), "{problem}");
    Ok(())
}

#[test]
fn an_obstacle_of_one_instance_applies_to_its_group() -> Outcome {
    let [one, _two, _three] = cluster()?;
    rejected(create(&one, "policy=spread rigor=strict together=true"), "requires policy=compact");
    launch_protected(&one)?;

    one.on("node1").init("reader", disk("data"))?;
    let obstacle = status(&one, "db")["obstacle"].to_string();
    assert!(obstacle.contains("of its group cannot fail over: Other instances use"), "{obstacle}");
    NAMES.iter().for_each(|name| wait_until_eq(|| status(&one, name)["guarded"].take(), false));
    rejected(one.on("node2").relocate("db", json!({})), "because it is shared");
    assert_eq!(one.containers.take_calls().len(), NAMES.len());
    Ok(())
}

#[test]
fn the_failover_of_one_instance_takes_its_group_along() -> Outcome {
    let [one, two, _three] = cluster()?;
    launch_protected(&one)?;
    one.act("db", "stop")?;

    // The shared volume passes from the replica of `web` to that of `worker`.
    one.act("web", "stop")?;
    one.delete("/1.0/instances/web")?;
    one.write(FILES, "kept");
    replicate(&one);

    one.post(FAILOVER, json!({"instance": "worker", "force": true}))?;
    wait_until_eq(|| two.places(), "db Stopped node2, worker Running node2");
    assert_eq!(two.read(FILES), "kept");
    Ok(())
}

#[test]
fn instances_with_separate_replicas_get_one_holder_when_they_become_a_group() -> Outcome {
    let [one, two, three] = cluster()?;
    create(&one, "policy=spread rigor=permissive")?;
    for name in ["db", "web"] {
        let mut request = replicated(1, "automatic");
        request["config"][KEY] = "g".into();
        one.on("node1").launch(name, request)?;
        wait_until_guarded(&one, name);
    }
    assert_ne!(holders(&one, "db"), holders(&one, "web"));

    one.patch(GROUP, json!({"config": map(TOGETHER)}))?;
    let common = || holders(&one, "db") == holders(&one, "web") && holders(&one, "db").len() == 1;
    wait_until_eq(common, true);

    one.post(FAILOVER, json!({"instance": "db", "force": true}))?;
    let running =
        |member: &Member| ["db", "web"].map(|name| member.containers.instance(name).is_some());
    assert!([running(&two), running(&three)].contains(&[true; 2]));
    Ok(())
}

#[test]
fn a_group_moves_as_one_with_or_without_replicas() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, json!({}))?;
    one.act("worker", "stop")?;
    write(&one, "saved");
    snapshot(&one, "first")?;
    one.export("/1.0/instances/worker", "stored")?;
    write(&one, "last");
    rejected(one.on("node2").relocate("web", json!({"name": "new"})), "in a separate step");

    one.on("node2").relocate("web", json!({}))?;
    assert_eq!(one.places(), "db Running node2, web Running node2, worker Stopped node2");
    assert_eq!(read(&two), ["last"; 4]);
    two.get("/1.0/instances/worker/backups/stored")?;
    wait_until_eq(|| one.stored(), "");
    wait_until_eq(|| status(&one, "db")["replicas"].take(), json!([]));

    restore(&two, "first")?;
    assert_eq!(read(&two), ["saved"; 4]);

    one.on("node1").post(LOCAL, json!({"name": "data"}))?;
    rejected(one.on("node1").relocate("db", json!({})), "has a storage volume with the name");
    Ok(())
}

#[test]
fn a_group_moves_to_another_pool_and_only_stops_for_its_last_changes() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, json!({}))?;
    // The stopped instance carries the volume that `worker` still uses.
    one.act("web", "stop")?;
    write(&one, "last");
    one.containers.take_calls();

    one.on("node2").relocate("db", json!({"pool": "other"}))?;
    assert_eq!(one.places(), "db Running node2, web Stopped node2, worker Running node2");
    assert_eq!(one.containers.take_calls(), ["halt worker", "halt db"]);
    for name in NAMES {
        assert_eq!(two.read(&format!("other/containers/{name}/rootfs")), "last");
        assert!(two.path(&format!("other/containers/{name}/rootfs/halted")).exists());
    }
    assert_eq!(two.read(FILES), "last");
    wait_until_eq(|| one.stored(), "");
    Ok(())
}

#[test]
fn a_group_stays_and_runs_if_its_new_member_rejects_one_instance() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, json!({}))?;
    write(&one, "kept");
    std::fs::create_dir_all(two.path("local/containers/worker/foreign")).unwrap();

    rejected(one.on("node2").relocate("db", json!({})), "lxd recover");
    assert_eq!(one.places(), all("Running node1"));
    assert_eq!(read(&one), ["kept"; 4]);
    wait_until_eq(|| two.stored(), "local/containers/worker");
    Ok(())
}

#[test]
fn an_evacuation_moves_a_group_to_its_holder_and_back() -> Outcome {
    let [one, two, _three] = cluster()?;
    launch_protected(&one)?;
    write(&one, "last");
    let state = "/1.0/cluster/members/node1/state";

    one.post(state, json!({"action": "evacuate"}))?;
    assert_eq!(one.places(), all("Running node2"));
    assert_eq!(read(&two), ["last"; 4]);

    one.post(state, json!({"action": "restore"}))?;
    assert_eq!(one.places(), all("Running node1"));
    assert_eq!(one.key("worker", "volatile.evacuate.origin")?, "");

    one.patch("/1.0/instances/worker", config("cluster.evacuate", "stop"))?;
    one.post(state, json!({"action": "evacuate"}))?;
    assert_eq!(one.places(), all("Stopped node1"));
    Ok(())
}

#[test]
fn a_snapshot_of_a_group_is_restored_and_deleted_as_one() -> Outcome {
    let [one] = cluster()?;
    launch(&one, json!({}))?;
    write(&one, "old");
    snapshot(&one, "first")?;
    write(&one, "new");
    add(&one, "late")?;
    one.post("/1.0/instances/web/snapshots/first", json!({"name": "renamed"}))?;

    let warnings = restore(&one, "first")?.to_string();
    assert!(warnings.contains("late\\\" keeps its present contents"), "{warnings}");
    assert_eq!(read(&one), ["old"; 4]);
    assert!(!one.places().contains("Stopped"));

    // One used name prevents all snapshots.
    rejected(snapshot(&one, "renamed"), "already exists");
    one.delete("/1.0/instances/db/snapshots/first?disk-volumes=group")?;
    assert!(!one.stored().contains("snapshots"), "{}", one.stored());
    Ok(())
}

#[test]
fn a_shared_volume_is_restored_after_the_deletion_of_its_oldest_user() -> Outcome {
    let [one] = cluster()?;
    launch(&one, json!({}))?;
    one.write(FILES, "old");
    snapshot(&one, "first")?;
    one.write(FILES, "new");
    one.act("web", "stop")?;
    one.delete("/1.0/instances/web")?;

    assert_eq!(restore(&one, "first")?, Value::Null);
    assert_eq!(one.read(FILES), "old");
    Ok(())
}

#[test]
fn a_group_that_was_only_partly_restored_does_not_start() -> Outcome {
    let [one] = cluster()?;
    launch(&one, json!({}))?;
    write(&one, "old");
    snapshot(&one, "first")?;
    write(&one, "new");

    let part = one.path("local/custom-snapshots/default_data/first");
    std::fs::rename(&part, one.path("hidden")).unwrap();
    rejected(restore(&one, "first"), "Only a part of the group was restored");
    NAMES.iter().for_each(|name| rejected(one.act(name, "start"), "only partly restored"));

    std::fs::rename(one.path("hidden"), part).unwrap();
    restore(&one, "first")?;
    assert_eq!(read(&one), ["old"; 4]);
    assert_eq!(one.key("db", "volatile.restore.incomplete")?, "");
    Ok(())
}

#[test]
fn a_restore_that_fails_in_the_first_instance_also_keeps_the_others_stopped() -> Outcome {
    let [one] = cluster()?;
    launch(&one, json!({}))?;
    one.on("node1").post(LOCAL, json!({"name": "own"}))?;
    one.patch("/1.0/instances/db", disk("own"))?;
    snapshot(&one, "first")?;

    let part = one.path("local/custom-snapshots/default_own/first");
    std::fs::rename(part, one.path("hidden")).unwrap();
    rejected(restore(&one, "first"), "Only a part of the group was restored");
    assert_eq!(one.places(), all("Stopped node1"));
    Ok(())
}

#[test]
fn a_restored_instance_neither_leaves_nor_joins_a_group() -> Outcome {
    let [one] = cluster()?;
    one.init("db", json!({}))?;
    one.snapshot("/1.0/instances/db", "alone")?;
    create(&one, TOGETHER)?;
    one.patch("/1.0/instances/db", config(KEY, "g"))?;
    one.init("web", config(KEY, "g"))?;

    let restored = one.put("/1.0/instances/db", json!({"restore": "alone"}))?;
    assert!(restored["metadata"]["warnings"].to_string().contains("The other instances"));
    assert_eq!(one.key("db", KEY)?, "g");

    one.snapshot("/1.0/instances/db", "together")?;
    one.patch("/1.0/instances/db", config(KEY, ""))?;
    one.put("/1.0/instances/db", json!({"restore": "together"}))?;
    assert_eq!(one.key("db", KEY)?, "");
    Ok(())
}

#[test]
fn a_group_keeps_the_protection_of_a_deleted_instance() -> Outcome {
    let [one, _two, _three] = cluster()?;
    launch_protected(&one)?;
    one.act("db", "stop")?;
    one.delete("/1.0/instances/db")?;

    assert_eq!(one.key("web", "replicas.count")?, "1");
    assert_eq!(one.key("worker", "replicas.count")?, "");
    replicate(&one);
    assert_eq!(holders(&one, "worker"), ["node2"]);
    Ok(())
}

#[test]
fn a_divided_group_keeps_its_protection() -> Outcome {
    const SCHEDULE: &str = "snapshots.schedule";
    let [one] = cluster()?;
    create(&one, TOGETHER)?;
    one.post("/1.0/profiles", json!({"name": "mate", "config": {KEY: "g"}}))?;
    one.init("a", json!({"config": {KEY: "g", SCHEDULE: "@daily"}}))?;
    one.init("b", grouped())?;
    one.init("c", json!({"profiles": ["default", "mate"]}))?;
    ["d", "e", "f"].iter().try_for_each(|name| one.init(name, grouped()))?;
    let protected = || {
        let names = ["c", "d", "e", "f"].into_iter();
        Vec::from_iter(names.filter(|name| one.key(name, SCHEDULE).unwrap() == "@daily"))
    };

    one.patch("/1.0/instances/a", config(KEY, ""))?;
    assert_eq!(one.key("b", SCHEDULE)?, "@daily");
    assert_eq!(protected(), [""; 0]);

    one.patch("/1.0/instances/b", config(KEY, ""))?;
    assert_eq!(protected(), ["c"]);

    one.patch("/1.0/profiles/mate", config(KEY, ""))?;
    assert_eq!(protected(), ["c", "d"]);

    one.patch(GROUP, config("together", "false"))?;
    assert_eq!(protected(), ["c", "d", "e", "f"]);
    Ok(())
}

#[test]
fn the_restore_tests_of_a_deleted_instance_end_with_it() -> Outcome {
    let [one] = cluster()?;
    let keys = json!({"snapshots.schedule": "@daily", "backups.test.command": "pg_isready"});
    one.post(paths::PROTECTION_POLICIES, json!({"name": "daily", "config": keys}))?;
    launch(&one, config("protect.policy", "daily"))?;
    one.act("db", "stop")?;
    one.delete("/1.0/instances/db")?;

    assert_eq!(one.key("web", "snapshots.schedule")?, "@daily");
    assert_eq!(one.key("web", "protect.policy")?, "");
    assert_eq!(one.key("web", "backups.test.command")?, "");
    Ok(())
}

#[test]
fn the_schedule_of_one_instance_saves_the_whole_group_once() -> Outcome {
    let [one] = cluster()?;
    launch(&one, config("snapshots.schedule", "* * * * *"))?;

    let now: Timestamp = "2026-05-20T00:00Z".parse().unwrap();
    let scheduled = follow_schedule(one.ctx(), now - SignedDuration::from_mins(1), now);
    one.block_on(Box::pin(scheduled)).unwrap();
    for url in ["/1.0/instances/db", "/1.0/instances/worker", DATA] {
        assert_eq!(one.snapshots(url)?, ["snap0"]);
    }
    Ok(())
}

#[test]
fn a_client_needs_the_rights_for_every_instance_of_a_group() -> Outcome {
    let [one, _two] = cluster()?;
    launch(&one, json!({}))?;
    snapshot(&one, "first")?;

    let rights = ["can_view", "can_edit", "can_manage_snapshots"];
    let rights = rights.map(|right| format!("instance /1.0/instances/db?project=default {right}"));
    let client = one.identity("dba", &rights.each_ref().map(String::as_str))?;
    let request = json!({"name": "second", "disk_volumes_mode": "group"});
    rejected(client.post("/1.0/instances/db/snapshots", request), "not authorized");
    rejected(restore(&client, "first"), "not authorized");
    rejected(
        client.delete("/1.0/instances/db/snapshots/first?disk-volumes=group"),
        "not authorized",
    );

    client.snapshot("/1.0/instances/db", "own")?;
    assert_eq!(one.snapshots("/1.0/instances/web")?, ["first"]);
    Ok(())
}
