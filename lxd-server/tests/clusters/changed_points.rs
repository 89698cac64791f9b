//! Failovers to a point after which the instance was changed.

use super::failover::{FAILOVER, wait_until_delivered, wait_until_guarded};
use super::replicas::*;
use super::*;
use base::id::MemberId;

/// Launches `web` with the volume `data` on node1, and waits until node2 has the text "old" in both.
pub(super) fn replicate_web(one: &Member, count: u8, failover: &str) -> Outcome {
    launch_with_volume(one, "node1", replicated(count, failover))?;
    wait_until_eq(|| holders(one, "web").len(), usize::from(count));
    one.write(ROOT, "old");
    one.write(FILES, "old");
    replicate(one);
    Ok(())
}

fn use_replica(client: &Client) -> Outcome {
    client.post(FAILOVER, json!({"instance": "web", "force": true})).map(drop)
}

fn source(client: &Client) -> Outcome<Value> {
    Ok(client.get(WEB)?["expanded_devices"]["data"]["source"].take())
}

#[test]
fn a_point_without_a_new_volume_survives_the_removal_of_the_owner() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    one.on("node1").launch("web", replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    one.write(ROOT, "old");
    replicate(&one);

    let _held = hold_rounds(&one, MemberId::new(2));
    one.post(LOCAL, json!({"name": "data"}))?;
    one.patch(WEB, disk("data"))?;
    assert_eq!(two.get(&format!("{FAILOVER}?instance=web"))?[0]["lacks"], json!(["data"]));
    one.power_off();

    wait_until_eq(|| two.places(), "web Running node2");
    two.delete("/1.0/cluster/members/node1?force=1")?;
    assert_eq!(two.read(ROOT), "old");
    assert_eq!(source(&two)?, Value::Null);
    assert_eq!(status(&two, "web")["last_failover"]["lacks"], json!(["data"]));
    Ok(())
}

#[test]
fn an_instance_returns_to_the_pool_and_the_volumes_of_its_point() -> Outcome {
    let [one, two, _three] = cluster()?;
    replicate_web(&one, 1, "manual")?;

    let _held = [2, 3].map(|holder| hold_rounds(&one, MemberId::new(holder)));
    one.post(LOCAL, json!({"name": "next"}))?;
    one.patch(WEB, disk("next"))?;
    one.post(DATA, json!({"name": "former"}))?;
    one.write(ROOT, "new");
    one.relocate("web", json!({"pool": "other"}))?;
    two.on("node2").post(LOCAL, json!({"name": "former"}))?;
    use_replica(&two)?;

    assert_eq!(two.places(), "web Running node2");
    assert_eq!(source(&two)?, "former-replica");
    assert_eq!([two.read(ROOT), two.read("local/custom/default_former-replica")], ["old", "old"]);

    let lost = wait_until_delivered(&two);
    assert_eq!(two.read(&format!("local/containers-snapshots/web/{lost}/rootfs")), "new");
    assert_eq!(one.stored(), "local/custom/default_next");
    Ok(())
}

#[test]
fn a_replica_follows_a_volume_that_has_moved_with_its_instance() -> Outcome {
    let [one, two, three] = cluster()?;
    replicate_web(&one, 1, "manual")?;

    let _held = hold_rounds(&three, MemberId::new(2));
    one.on("node3").relocate("web", json!({}))?;
    use_replica(&two)?;

    assert_eq!(two.places(), "web Running node2");
    assert_eq!(source(&two)?, "data");
    assert_eq!(two.read(FILES), "old");
    Ok(())
}

#[test]
fn a_volume_that_another_instance_uses_by_now_stays_and_is_copied() -> Outcome {
    let [one, two, _three] = cluster()?;
    replicate_web(&one, 1, "manual")?;

    let _held = hold_rounds(&one, MemberId::new(2));
    one.on("node1").launch("reader", disk("data"))?;
    one.write(FILES, "new");
    use_replica(&two)?;

    wait_until_delivered(&two);
    two.act("web", "start")?;
    assert_eq!(two.places(), "reader Running node1, web Running node2");
    assert_eq!([one.read(FILES), two.read(FILES)], ["new", "old"]);
    Ok(())
}

#[test]
fn an_instance_that_no_holder_takes_over_starts_again() -> Outcome {
    let [one, two, _three] = cluster()?;
    replicate_web(&one, 1, "automatic")?;
    std::fs::create_dir_all(two.path(ROOT)).unwrap();

    use_replica(&two)?;
    wait_until_eq(|| one.places(), "web Running node1");
    wait_until_guarded(&one, "web");
    assert_eq!(one.containers.take_calls().iter().filter(|call| *call == "start web").count(), 2);
    Ok(())
}
