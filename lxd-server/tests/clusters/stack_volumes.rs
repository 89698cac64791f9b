//! The volumes of a stack that only its snapshots still use.

use super::attached_snapshots::{restore_all, snapshot_all};
use super::failover::wait_until_guarded;
use super::replicas::{DATA, FILES, WEB, replicate, replicated};
use super::*;

/// Creates the service `web` on node1, with a volume and a snapshot of both.
fn prepare(one: &Member, mut request: Value) -> Outcome {
    one.on("node1")
        .post(LOCAL, json!({"name": "data", "config": {"user.compose": "shop/data"}}))?;
    request["devices"] = disk("data")["devices"].take();
    request["config"]["user.compose"] = "shop/web".into();
    one.on("node1").init("web", request)?;

    one.write(FILES, "old");
    snapshot_all(one, "first").map(drop)
}

fn detach(one: &Member) -> Outcome {
    one.patch(WEB, json!({"devices": {"data": null}})).map(drop)
}

#[test]
fn a_snapshot_is_restored_after_a_failover() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    prepare(&one, replicated(1, "automatic"))?;
    wait_until_guarded(&one, "web");
    replicate(&one);
    // No file changes between the two rounds.
    detach(&one)?;
    replicate(&one);
    one.power_off();

    wait_until_eq(|| two.places(), "web Stopped node2");
    assert_eq!(two.get(WEB)?["devices"], json!({}));
    restore_all(&two, WEB, "first")?;
    assert_eq!(two.read(FILES), "old");
    Ok(())
}

#[test]
fn a_move_takes_them_along() -> Outcome {
    let [one, _two] = cluster()?;
    prepare(&one, json!({}))?;
    detach(&one)?;
    one.on("node2").relocate("web", json!({}))?;
    assert_eq!(one.get(DATA)?["location"], "node2");
    Ok(())
}
