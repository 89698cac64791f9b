//! The usage of instances and members.

use super::*;

#[test]
fn usage_comes_from_the_owner_and_follows_a_renamed_instance() -> Outcome {
    let [one, two] = cluster()?;
    let samples = |object: &str| {
        one.get(&format!("/1.0/{object}/usage")).map(|usage| usage["samples"].clone())
    };
    one.on("node2").launch("web", json!({}))?;
    for _ in 0..2 {
        two.block_on(two.ctx().tasks.run_once("usage")).unwrap();
    }
    assert!(samples("cluster/members/node2")?[0]["memory"].as_u64() > Some(0));

    one.act("web", "stop")?;
    one.post("/1.0/instances/web", json!({"name": "old"}))?;
    one.on("node2").init("web", json!({}))?;
    assert_ne!(samples("instances/old")?, json!([]));
    assert_eq!(samples("instances/web")?, json!([]));

    rejected(samples("instances/missing"), "not found");
    rejected(samples("cluster/members/missing"), "not found");
    Ok(())
}
