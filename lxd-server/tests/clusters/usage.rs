//! The usage of instances and members.

use super::*;
use base::clock;
use lxd_member::db::tables::instances;
use lxd_reports::usage::{self, Sample, Subject};

/// Returns the samples of an object's last week.
fn week(member: &Member, object: &str) -> Outcome<Vec<Value>> {
    let usage = member.get(&format!("/1.0/{object}/usage?period=week"))?;
    Ok(usage["samples"].as_array().unwrap().clone())
}

fn take_sample(member: &Member) {
    for _ in 0..2 {
        member.block_on(member.ctx().tasks.run_once("usage")).unwrap();
    }
}

#[test]
fn usage_follows_a_renamed_instance_and_never_passes_to_a_namesake() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    take_sample(&two);
    assert!(week(&one, "cluster/members/node2")?[0]["memory"].as_u64() > Some(0));

    one.act("web", "stop")?;
    one.post("/1.0/instances/web", json!({"name": "old"}))?;
    one.on("node2").init("web", json!({}))?;
    assert!(!week(&two, "instances/old")?.is_empty());
    assert!(week(&two, "instances/web")?.is_empty());

    rejected(week(&one, "instances/missing"), "not found");
    rejected(week(&one, "cluster/members/missing"), "not found");
    rejected(one.get("/1.0/instances/old/usage?period=year"), "Invalid period");
    Ok(())
}

#[test]
fn usage_survives_a_restart_and_a_move() -> Outcome {
    let [mut one, two] = cluster()?;
    one.on("node1").init("web", json!({}))?;
    let web = one.block_on(one.ctx().db.read(|tx| instances::by_name(tx, "default", "web")));
    let subject = Subject::Instance(web.unwrap().unwrap().id);
    let time = clock::now().as_second() - 6 * 24 * 3600;
    let sample = Sample { time, values: [1.0, 2.0, 3.0, 4.0, 5.0, 6.0] };
    one.block_on(usage::store(one.ctx(), vec![(subject, sample)])).unwrap();

    one.restart();
    one.wait_until_online();
    two.wait_until_online();
    one.on("node2").relocate("web", json!({}))?;

    let expected = json!({
        "time": time, "cpu": 1.0, "memory": 2, "received": 3, "sent": 4, "read": 5, "written": 6,
    });
    assert_eq!(week(&two, "instances/web")?, [expected]);
    assert_eq!(two.get("/1.0/instances/web/usage")?["samples"], json!([]));
    Ok(())
}

#[test]
fn usage_is_available_while_its_member_is_down() -> Outcome {
    let [one, two, mut three] = cluster()?;
    one.on("node3").launch("web", json!({}))?;
    take_sample(&three);
    three.power_off();

    for member in [&one, &two] {
        assert!(!week(member, "instances/web")?.is_empty());
        assert!(!week(member, "cluster/members/node3")?.is_empty());
    }
    Ok(())
}
