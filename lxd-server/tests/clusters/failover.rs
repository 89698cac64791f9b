//! Instances whose member is lost, stops or has no quorum. The fake containers fail a test if an instance runs twice.

use super::replicas::*;
use super::*;
use base::id::{MemberId, MoveId};
use lxd_member::db::tables::{failovers, instances, moves, snapshots};
use lxd_member::jobs::{self, Finish};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::volume_lock;
use lxd_server::daemon::StopReason;
use lxd_workloads::data::snapshots::{DeleteSnapshot, RenameSnapshot};
use lxd_workloads::instances::RenameInstance;

pub(super) const FAILOVER: &str = "/1.0/protection/failover";
const KEEP_RUNNING: &str = "/1.0/protection/keep-running";

pub(super) fn wait_until_guarded(client: &Client, name: &str) {
    wait_until_eq(|| status(client, name)["guarded"].take(), true);
}

/// Waits until the former owner of `web` has delivered its data, and returns the name of the snapshot.
pub(super) fn wait_until_delivered(client: &Client) -> String {
    wait_until_eq(|| status(client, "web")["last_failover"]["pending"].take(), false);
    status(client, "web")["last_failover"]["snapshot"].as_str().unwrap().to_owned()
}

/// Waits until the database knows that the instances of a member run, and which would take over.
fn wait_for_plan(client: &Client, member: &str, starts: &[bool]) {
    let read = || client.get(&format!("{FAILOVER}?member={member}")).unwrap();
    wait_until_eq(
        || {
            Vec::from_iter(
                read().as_array().unwrap().iter().map(|planned| planned["starts"] == true),
            )
        },
        starts,
    );
}

#[test]
fn a_replica_starts_and_the_former_owner_delivers_its_newer_data() -> Outcome {
    member::keep_real_timers();
    let [mut one, two, three] = cluster()?;
    launch_with_volume(&one, "node1", replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    one.on("node1").init("idle", replicated(1, "automatic"))?;
    one.on("node1").launch("plain", json!({}))?;
    wait_until_guarded(&one, "idle");
    // A description that follows the last round would count as newer data.
    wait_until_eq(|| one.path("local/containers/idle/backup.yaml").exists(), true);
    one.write(ROOT, "old");
    one.write(FILES, "old");
    one.snapshot(WEB, "replicated")?;
    replicate(&one);
    one.write(FILES, "new");
    one.snapshot(WEB, "late")?;
    one.write(ROOT, "new");
    one.power_off();

    wait_until_eq(|| two.places(), "idle Stopped node3, plain Error node1, web Running node2");
    assert_eq!([two.read(ROOT), two.read(FILES)], ["old", "old"]);
    assert_eq!(two.snapshots(WEB)?, ["replicated"]);
    let failover = status(&three, "web")["last_failover"].take();
    assert_eq!(
        [&failover["from"], &failover["to"], &failover["pending"]],
        [&json!("node1"), &json!("node2"), &json!(true)]
    );
    assert!(failover["loss"].as_u64() >= Some(11), "{failover}");
    wait_until_eq(|| holders(&two, "web"), ["node3"]);
    two.snapshot(WEB, "late")?;

    one.start();
    let lost = wait_until_delivered(&two);
    assert_eq!(two.snapshots(WEB)?, ["late", "late-lost", &lost, "replicated"]);
    assert_eq!(two.read(&format!("local/containers-snapshots/web/{lost}/rootfs")), "new");
    assert_eq!(two.read(&format!("local/custom-snapshots/default_data/{lost}")), "new");
    let listed =
        &two.get(&format!("{WEB}/snapshots/{lost}"))?["config"]["volatile.attached_volumes"];
    assert_eq!(*listed, json!({"data": lost}).to_string());
    wait_until_eq(|| one.stored(), "local/containers/plain");
    wait_until_eq(|| one.places(), "idle Stopped node3, plain Running node1, web Running node2");
    assert_eq!(two.snapshots("/1.0/instances/idle")?, [""; 0]);
    assert_eq!(one.containers.take_calls(), ["start plain"]);
    let failed_over = format!("cluster instance-failed-over {WEB} [from node1 to node2]");
    assert!(history::entries(&two, "failed-over").contains(&failed_over));

    attached_snapshots::restore_all(&two, WEB, &lost)?;
    assert_eq!([two.read(ROOT), two.read(FILES)], ["new", "new"]);
    Ok(())
}

#[test]
fn the_instance_has_the_named_snapshot_if_only_its_volume_had_newer_data() -> Outcome {
    let [one, two, _three] = cluster()?;
    changed_points::replicate_web(&one, 1, "manual")?;
    // A description that follows the last round would count as newer data.
    wait_until_eq(|| one.path("local/containers/web/backup.yaml").exists(), true);
    replicate(&one);
    let _held = hold_rounds(&one, MemberId::new(2));
    one.write(FILES, "new");

    two.post(FAILOVER, json!({"instance": "web", "force": true}))?;
    let lost = wait_until_delivered(&two);

    attached_snapshots::restore_all(&two, WEB, &lost)?;
    assert_eq!([two.read(ROOT), two.read(FILES)], ["old", "new"]);
    Ok(())
}

#[test]
fn only_guarded_instances_stop_without_a_quorum() -> Outcome {
    let [one, mut two, mut three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    one.on("node1").launch("manual", replicated(1, "manual"))?;
    one.on("node1").launch("plain", json!({}))?;
    wait_until_guarded(&one, "web");
    one.patch(WEB, config("boot.autorestart", "true"))?;
    rejected(one.post(KEEP_RUNNING, json!({})), "This member has a quorum");
    let running = || ["web", "manual", "plain"].map(|name| one.containers.instance(name).is_some());
    for is_kept in [false, true] {
        two.power_off();
        three.power_off();
        wait_until_eq(running, [false, true, true]);
        rejected(one.act("web", "start"), "only runs while its member has a quorum");
        if is_kept {
            one.post(KEEP_RUNNING, json!({}))?;
        } else {
            two.start();
            three.start();
        }
        wait_until_eq(running, [true; 3]);
    }
    Ok(())
}

#[test]
fn a_restart_stops_nothing_and_a_shutdown_loses_nothing() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    let runtime = one.ctx().runtime().clone();
    one.stop(StopReason::Restart);
    assert!(runtime.marks().is_empty());
    assert_eq!(status(&two, "web")["guarded"], false);
    one.start();
    wait_until_guarded(&one, "web");
    assert_eq!(one.containers.take_calls(), ["start web"]);

    one.wait_until_online();
    one.write(ROOT, "last");
    one.stop(StopReason::Shutdown);
    wait_until_eq(|| two.places(), "web Running node2");
    assert_eq!(two.read(ROOT), "last");
    assert!(two.path(ROOT).join("halted").exists());
    Ok(())
}

#[test]
fn an_operator_fails_over_by_hand_and_by_a_forced_removal() -> Outcome {
    let [one, two, mut three] = cluster()?;
    for (name, priority) in [("db", "9"), ("idle", "0"), ("web", "5")] {
        let mut request = replicated(1, "manual");
        request["config"]["boot.autostart.priority"] = priority.into();
        one.on("node3").init(name, request)?;
    }
    one.on("node3").launch("plain", json!({}))?;
    ["db", "web"].iter().try_for_each(|name| one.act(name, "start"))?;
    wait_for_plan(&one, "node3", &[true, true, false, false]);
    wait_until_eq(|| holders(&one, "idle").len(), 1);
    rejected(one.post(FAILOVER, json!({"instance": "db"})), "\"node3\" responds");
    rejected(one.post(FAILOVER, json!({})), "Name either an instance or a member");
    three.power_off();
    wait_until_eq(
        || one.get("/1.0/instances/db").ok().map(|mut db| db["status"].take()),
        Some(json!("Error")),
    );
    wait_until_eq(
        || one.get("/1.0/cluster/members/node3").is_ok_and(|member| member["status"] != "Online"),
        true,
    );
    rejected(one.post(FAILOVER, json!({"instance": "plain"})), "It has no replicas");

    one.post(FAILOVER, json!({"instance": "db"}))?;
    let states = || one.places().replace(" node1", "").replace(" node2", "");
    wait_until_eq(states, "db Running, idle Error node3, plain Error node3, web Error node3");
    one.delete("/1.0/cluster/members/node3?force=1")?;
    wait_until_eq(states, "db Running, idle Stopped, web Running");
    assert_eq!(status(&two, "web")["last_failover"]["pending"], false);
    Ok(())
}

#[test]
fn an_instance_fails_over_while_an_evacuation_shuts_it_down() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    one.containers.set_fault(Some(Fault::Halt));

    one.begin("POST", "/1.0/cluster/members/node1/state", json!({"action": "evacuate"}))?;
    wait_until_eq(|| one.containers.take_calls().contains(&"halt web".to_owned()), true);
    one.block_on(one.ctx().tasks.run_once(lxd_member::tasks::GUARDING)).unwrap();
    one.power_off();

    wait_until_eq(|| two.places(), "web Running node2");
    Ok(())
}

/// Completes a job of a member from its record, and returns whether it was possible.
fn finish<A: Finish>(member: &Member, record: Value) -> bool {
    let action: A = serde_json::from_value(record).unwrap();
    let outcome = member.block_on(Box::pin(action.finish(member.ctx()))).unwrap();
    matches!(outcome, jobs::Outcome::Complete)
}

#[test]
fn unfinished_work_of_the_former_owner_changes_nothing_and_loses_nothing() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    one.snapshot(WEB, "first")?;
    replicate(&one);
    one.write(ROOT, "new");
    let begun = one.block_on(one.ctx().db.write_idempotent(|tx| {
        let id = instances::by_name(tx, "default", "web")?.unwrap().id;
        // The owner is lost while it moves the instance to its holder.
        let place =
            moves::Place { node: MemberId::new(2), pool: "local", project: "default", name: "web" };
        moves::begin(tx, MoveId::new(7), &place)?;
        Ok((id, snapshots::ids(tx, id.volume())?[0]))
    }));
    let (id, snapshot) = begun.unwrap();
    one.power_off();
    wait_until_eq(|| two.places(), "web Running node2");

    // The delivery of the newer data waits for this lock.
    let locked = two.block_on(two.ctx().jobs.lock([volume_lock(id.volume())]));
    one.start();
    one.wait_until_online();
    let contents = json!({"id": snapshot, "pool": "local", "volume": "web", "name": "first"});
    assert!(!finish::<RenameInstance>(&one, json!({"id": id, "old": "web", "new": "other"})));
    assert!(!finish::<RenameSnapshot>(&one, json!({"contents": contents, "new": "other"})));
    assert!(!finish::<DeleteSnapshot>(&one, contents));
    assert_eq!(
        (two.places(), two.snapshots(WEB)?),
        ("web Running node2".to_owned(), vec!["first".to_owned()])
    );

    // The rows disappear like this if the new owner is lost, too, and then removed.
    two.block_on(two.ctx().db.write_idempotent(|tx| instances::delete(tx, id))).unwrap();
    drop(locked);
    wait_until_eq(|| one.block_on(one.ctx().db.read(failovers::pending)).ok(), Some(Vec::new()));
    assert_eq!(one.stored(), "local/containers/web local/containers-snapshots/web/first");
    assert_eq!(one.read(ROOT), "new");
    Ok(())
}
