//! Replicas of machines: rounds that follow the changes, and synchronous replicas.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use host::instance::writes::BATCH_BYTES_MAX;
use host::storage::volumes::points::SEGMENT_BYTES;

use super::failover::{FAILOVER, wait_until_guarded};
use super::machine_sizes::{attached, create, create_block, sized};
use super::options::warnings;
use super::replicas::{DATA as VOLUME, WEB, hold_rounds, holders, replicate, replicated, status};
use super::*;
use lxd_member::db::tables::replicas;
use lxd_server::daemon::StopReason;

pub(super) const ROOT: &str = "local/containers/web";
pub(super) const DATA: &str = "local/custom/default_data";

/// The distance between two records, so that each has a separate block.
const STEP: u64 = 64 << 10;

/// Starts the machine `web` with two disks on `node1`.
pub(super) fn launch(one: &Member, mut request: Value) -> Outcome {
    create_block(&one.on("node1"))?;
    request["devices"] = attached()["devices"].take();
    request["config"]["limits.memory"] = "128MiB".into();

    create(&one.on("node1"), "web", request)?;
    one.act("web", "start")
}

pub(super) fn synchronous() -> Value {
    let mut request = replicated(1, "automatic");
    request["config"]["replicas.mode"] = "synchronous".into();
    request["config"]["limits.memory"] = "128MiB".into();
    request
}

/// Lets the guest write a record, and returns whether that was acknowledged.
pub(super) fn write(member: &Member, volume: &str, slot: u64, value: u64) -> bool {
    member.containers.write("web", &file(member, volume), slot * STEP, &value.to_be_bytes())
}

/// Like [`write`], and repeats a write that a round has paused.
#[track_caller]
pub(super) fn store(member: &Member, volume: &str, slot: u64, value: u64) {
    wait_until_eq(|| write(member, volume, slot, value), true);
}

#[track_caller]
pub(super) fn read(member: &Member, volume: &str, slot: u64) -> u64 {
    let mut value = [0; 8];
    File::open(file(member, volume)).unwrap().read_exact_at(&mut value, slot * STEP).unwrap();
    u64::from_be_bytes(value)
}

/// Returns the members with a current replica.
pub(super) fn current(client: &Client) -> Vec<String> {
    let status = status(client, "web");
    let all = status["replicas"].as_array().into_iter().flatten();
    all.filter(|replica| replica["current"] == true)
        .map(|replica| replica["member"].as_str().unwrap().into())
        .collect()
}

/// Waits until the machine would fail over to a member without a loss.
#[track_caller]
pub(super) fn wait_until_current(client: &Client, holder: &str) {
    wait_until_eq(|| current(client), [holder]);
    wait_until_eq(|| status(client, "web")["readiness"].take(), "ready");
}

/// Waits until the failover of `node1` only lacks a current replica.
#[track_caller]
fn wait_until_force_is_needed(client: &Client) {
    let plan =
        || client.get(&format!("{FAILOVER}?member=node1")).map(|mut all| all[0]["reason"].take());
    wait_until_eq(
        || plan().ok(),
        Some(json!("No replica is current, so only a forced failover is possible")),
    );
}

fn file(member: &Member, volume: &str) -> PathBuf {
    member.path(volume).join("root.img")
}

/// Returns a cluster in which only `node2` can hold replicas of machines.
fn cluster_with_one_holder() -> Outcome<[Member; 3]> {
    let [one, two, three] = cluster()?;
    three.containers.set_fault(Some(Fault::NoHypervisor));
    super::placement::survey(&[&one, &two, &three]);
    Ok([one, two, three])
}

#[test]
fn a_round_only_reads_the_blocks_that_the_guest_has_written() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, replicated(1, "manual"))?;
    store(&one, ROOT, 0, 1);
    wait_until_eq(|| holders(&one, "web"), ["node2"]);
    replicate(&one);

    store(&one, ROOT, 1, 2);
    let disk = File::options().write(true).open(file(&one, ROOT)).unwrap();
    disk.write_all_at(&3_u64.to_be_bytes(), 2 * STEP).unwrap();
    replicate(&one);
    let held = || {
        let store = two.path("local/.replicas").read_dir().unwrap().next().unwrap().unwrap().path();
        let mut points = store.join("root").read_dir().unwrap().map(|entry| entry.unwrap().path());
        let point = points.find(|path| path.is_dir()).unwrap();
        [0, 1, 2].map(|slot| read(&two, point.to_str().unwrap(), slot))
    };
    assert_eq!(held(), [1, 2, 0]);

    // The changes before a start are unknown, so the whole disk is compared.
    one.act("web", "restart")?;
    store(&one, ROOT, 0, 4);
    replicate(&one);
    assert_eq!(held(), [4, 2, 3]);
    Ok(())
}

#[test]
fn a_failover_keeps_all_acknowledged_writes_to_all_disks() -> Outcome {
    let [mut one, mut two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    store(&one, ROOT, 0, 1);
    wait_until_current(&one, "node2");

    // A round shortens the tail, and a snapshot must not end it.
    store(&one, ROOT, 1, 2);
    one.snapshot(WEB, "first")?;
    replicate(&one);

    // A further round for the snapshot would find the holder down.
    let _held = hold_rounds(&one, two.ctx().node.id());
    store(&one, ROOT, 1, 3);
    store(&one, DATA, 2, 4);
    assert_eq!(two.get(&format!("{FAILOVER}?member=node1"))?[0]["disks_only"], true);
    two.restart();
    one.power_off();

    wait_until_eq(|| two.places(), "web Running node2");
    assert_eq!([read(&two, ROOT, 0), read(&two, ROOT, 1), read(&two, DATA, 2)], [1, 3, 4]);
    assert_eq!(two.snapshots(WEB)?, ["first"]);
    assert_eq!(status(&two, "web")["last_failover"]["loss"], 0);

    let reported = warnings(&two, "Instance failed over")?.concat();
    assert!(reported.contains(shared_api::protection::UNMIRRORED), "{reported}");
    Ok(())
}

#[test]
fn a_failover_keeps_a_write_that_was_sent_in_parts() -> Outcome {
    let [mut one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");

    let data = Vec::from_iter((0..=250).cycle().take(1 << 20));
    wait_until_eq(|| one.containers.write("web", &file(&one, ROOT), 512, &data), true);
    one.power_off();

    wait_until_eq(|| two.places(), "web Running node2");
    let mut found = vec![0; data.len()];
    File::open(file(&two, ROOT)).unwrap().read_exact_at(&mut found, 512).unwrap();
    assert!(found == data);
    Ok(())
}

#[test]
fn a_failover_keeps_the_writes_in_a_reused_segment() -> Outcome {
    let [mut one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");

    let id = one.containers.instance("web").unwrap().id;
    let spares = || {
        let entries = two.path(&format!("local/.replicas/{id}/root")).read_dir().unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("spare-")).count()
    };
    let fill_segment = |byte: u8| {
        let data = vec![byte; 1 << 20];
        for _ in 0..SEGMENT_BYTES >> 20 {
            wait_until_eq(|| one.containers.write("web", &file(&one, ROOT), 0, &data), true);
        }
    };

    let held = hold_rounds(&one, two.ctx().node.id());
    fill_segment(1);
    drop(held);
    replicate(&one);
    assert_eq!(spares(), 1);

    let _held = hold_rounds(&one, two.ctx().node.id());
    fill_segment(u8::MAX);
    store(&one, ROOT, 0, 3);
    store(&one, DATA, 0, 4);
    assert_eq!(spares(), 0);
    one.power_off();

    wait_until_eq(|| two.places(), "web Running node2");
    assert_eq!([read(&two, ROOT, 0), read(&two, ROOT, 1), read(&two, DATA, 0)], [3, u64::MAX, 4]);
    assert_eq!(status(&two, "web")["last_failover"]["loss"], 0);
    Ok(())
}

#[test]
fn a_holder_that_fails_within_a_batch_is_stale_and_keeps_no_part_of_it() -> Outcome {
    let [mut one, two, three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    one.patch(WEB, sized("16MiB"))?;
    wait_until_current(&one, "node2");
    let _held = hold_rounds(&one, two.ctx().node.id());
    store(&one, ROOT, 0, 1);

    // The holder rejects the part that exceeds its limit, and further parts follow.
    let data = vec![2; BATCH_BYTES_MAX + (1 << 20)];
    assert!(one.containers.write("web", &file(&one, ROOT), 0, &data));
    assert_eq!(current(&one), [""; 0]);

    one.power_off();
    wait_until_force_is_needed(&three);
    three.post(FAILOVER, json!({"instance": "web", "force": true}))?;
    assert_eq!([read(&two, ROOT, 0), read(&two, ROOT, 1)], [1, 0]);
    Ok(())
}

#[test]
fn a_holder_that_misses_a_write_is_stale_until_it_has_caught_up() -> Outcome {
    let [one, mut two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");

    two.stop(StopReason::Restart);
    assert_eq!(current(&one), ["node2"]);
    store(&one, ROOT, 0, 1);
    assert_eq!(current(&one), [""; 0]);
    assert!(warnings(&one, "Instance not protected")?[0].contains("node2"));

    two.start();
    wait_until_current(&one, "node2");
    store(&one, ROOT, 1, 2);
    one.post(FAILOVER, json!({"instance": "web", "force": true}))?;
    assert_eq!([read(&two, ROOT, 0), read(&two, ROOT, 1)], [1, 2]);
    Ok(())
}

#[test]
fn a_stale_replica_only_takes_over_by_force_with_its_last_consistent_state() -> Outcome {
    let [mut one, mut two, three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");
    store(&one, ROOT, 0, 1);
    two.stop(StopReason::Restart);
    store(&one, ROOT, 0, 2);

    one.power_off();
    two.start();
    wait_until_force_is_needed(&three);
    rejected(three.post(FAILOVER, json!({"instance": "web"})), "No replica is current");

    three.post(FAILOVER, json!({"instance": "web", "force": true}))?;
    assert_eq!(read(&two, ROOT, 0), 1);
    assert!(status(&two, "web")["last_failover"]["loss"].as_u64() > Some(0));
    Ok(())
}

#[test]
fn replicas_catch_up_after_restarts_and_changes_of_the_disks() -> Outcome {
    let [mut one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");

    one.act("web", "restart")?;
    store(&one, ROOT, 0, 1);
    wait_until_current(&one, "node2");

    one.stop(StopReason::Restart);
    store(&one, ROOT, 1, 2);
    assert_eq!(current(&two), [""; 0]);
    one.start();
    wait_until_current(&one, "node2");

    one.patch(WEB, sized("16MiB"))?;
    store(&one, ROOT, 200, 3);
    wait_until_current(&one, "node2");
    store(&one, ROOT, 201, 4);

    // A host that shuts down hands over its stopped machine.
    one.stop(StopReason::Shutdown);
    wait_until_eq(|| two.places(), "web Running node2");
    assert_eq!([0, 1, 200, 201].map(|slot| read(&two, ROOT, slot)), [1, 2, 3, 4]);
    assert_eq!(status(&two, "web")["last_failover"]["loss"], 0);
    Ok(())
}

#[test]
fn a_record_that_no_mirror_backs_is_corrected() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, replicated(1, "manual"))?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);

    let id = one.containers.instance("web").unwrap().id;
    let _held = hold_rounds(&one, two.ctx().node.id());
    let forged = one.ctx().db.write_idempotent(|tx| {
        let mut replica = replicas::of_instance(tx, id)?.remove(0);
        replica.contents.as_mut().unwrap().is_in_sync = true;
        replicas::store(tx, &replica)
    });
    one.block_on(forged).unwrap();

    let read = || one.block_on(one.ctx().db.read(|tx| replicas::of_instance(tx, id))).unwrap();
    wait_until_eq(|| read()[0].is_in_sync(), false);
    Ok(())
}

#[test]
fn the_loss_of_one_volume_leaves_the_tails_of_the_others() -> Outcome {
    let [one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");
    let _held = hold_rounds(&one, two.ctx().node.id());
    store(&one, ROOT, 0, 1);

    let id = one.containers.instance("web").unwrap().id;
    std::fs::remove_dir_all(two.path(&format!("local/.replicas/{id}/custom_default_data")))
        .unwrap();
    let is_noticed = || {
        // The task skips a replica that is in use.
        let _ = two.block_on(two.ctx().tasks.run_once("replica-stores"));
        current(&one).is_empty()
    };
    wait_until_eq(is_noticed, true);

    one.post(FAILOVER, json!({"instance": "web", "force": true}))?;
    assert_eq!(read(&two, ROOT, 0), 1);
    Ok(())
}

#[test]
fn a_damaged_tail_only_allows_a_forced_failover_to_its_point() -> Outcome {
    const WITHIN_FIRST_BATCH: u64 = 50;

    let [mut one, two, three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    store(&one, ROOT, 0, 1);
    wait_until_current(&one, "node2");
    replicate(&one);
    for value in 2..5 {
        store(&one, ROOT, 0, value);
    }

    let id = one.containers.instance("web").unwrap().id;
    let entries = two.path(&format!("local/.replicas/{id}/root")).read_dir().unwrap();
    let mut paths = entries.map(|entry| entry.unwrap().path());
    let tail = paths.find(|path| path.to_str().unwrap().contains("/tail-")).unwrap();
    let tail = File::options().write(true).open(tail).unwrap();
    tail.write_all_at(b"damage", WITHIN_FIRST_BATCH).unwrap();

    one.power_off();
    wait_until_eq(|| current(&three), [""; 0]);
    rejected(three.post(FAILOVER, json!({"instance": "web"})), "No replica is current");

    three.post(FAILOVER, json!({"instance": "web", "force": true}))?;
    assert_eq!(read(&two, ROOT, 0), 1);
    assert!(status(&two, "web")["last_failover"]["loss"].as_u64() > Some(0));
    Ok(())
}

#[test]
fn a_replica_is_stale_after_the_host_has_replaced_a_disk() -> Outcome {
    let [one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    one.act("web", "stop")?;
    one.snapshot(WEB, "first")?;
    one.snapshot(VOLUME, "first")?;
    create(&one.on("node1"), "other", sized("8MiB"))?;

    let restore = || json!({"restore": "first"});
    let changes: [&dyn Fn() -> Outcome; 4] = [
        &|| one.put(WEB, restore()).map(drop),
        &|| one.put(VOLUME, restore()).map(drop),
        &|| one.copy("other", "web", json!({"refresh": true})),
        &|| one.post(&format!("{WEB}/rebuild"), json!({"source": {"type": "none"}})).map(drop),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        wait_until_eq(|| current(&one), ["node2"]);
        let _held = hold_rounds(&one, two.ctx().node.id());

        change()?;
        assert_eq!(current(&one), [""; 0], "change {number}");
    }
    Ok(())
}

#[test]
fn a_replica_stays_stale_when_a_detached_volume_returns() -> Outcome {
    let [one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    one.act("web", "stop")?;
    wait_until_eq(|| current(&one), ["node2"]);
    let _held = hold_rounds(&one, two.ctx().node.id());

    let mut detached = one.get(WEB)?;
    detached["devices"] = json!({});
    one.put(WEB, detached)?;
    one.block_on(one.ctx().tasks.run_once("mirrors")).unwrap();

    one.patch(WEB, attached())?;
    assert_eq!(current(&one), [""; 0]);
    Ok(())
}

#[test]
fn a_restored_database_has_no_current_replica() -> Outcome {
    let [one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");
    let _held = hold_rounds(&one, two.ctx().node.id());

    one.block_on(one.ctx().db.write_idempotent(lxd_member::db::backup::forget_mirrors)).unwrap();
    assert_eq!(current(&one), [""; 0]);
    assert_eq!(holders(&one, "web"), ["node2"]);
    Ok(())
}

#[test]
fn the_mirror_ends_with_its_key() -> Outcome {
    let [one, two, _three] = cluster_with_one_holder()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");
    wait_until_guarded(&one, "web");

    one.patch(WEB, config("replicas.mode", ""))?;
    let id = one.containers.instance("web").unwrap().id;
    wait_until_eq(|| host::instance::Machine::new(&*one.containers, id).is_mirrored(), false);

    store(&one, ROOT, 0, 1);
    replicate(&one);
    let store = two.path("local/.replicas").join(id.to_string()).join("root");
    let names = Vec::from_iter(store.read_dir().unwrap().map(|entry| entry.unwrap().file_name()));
    assert!(!format!("{names:?}").contains("tail"), "{names:?}");
    assert_eq!(status(&one, "web")["synchronous"], Value::Null);
    Ok(())
}

#[test]
fn only_machines_whose_writes_pass_their_disks_are_synchronous() -> Outcome {
    let [one, _two, _three] = cluster()?;
    rejected(one.init("other", synchronous()), "Only virtual machines have disks");

    one.on("node1").post(LOCAL, json!({"name": "data"}))?;
    let mut request = synchronous();
    request["devices"] = disk("data")["devices"].take();
    create(&one.on("node1"), "web", request)?;

    let problems = status(&one, "web")["problems"].to_string();
    assert!(
        problems.contains(r#"not synchronous: Device \"data\" is a shared directory"#),
        "{problems}"
    );
    Ok(())
}
