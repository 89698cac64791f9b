//! The members that groups get in launches, moves, evacuations, failovers and rebalancing.

use super::*;
use crate::failover::FAILOVER;
use crate::replicas::{holders, replicate, replicated};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::locks::name_lock;

const REBALANCE: &str = "/1.0/cluster/rebalance";

/// Performs the planned moves, and returns their reasons.
fn rebalance(client: &Client) -> Outcome<Vec<Value>> {
    let mut reasons = Vec::new();
    for planned in client.get(REBALANCE)?["moves"].as_array().unwrap() {
        let [name, target] = ["name", "target"].map(|field| planned[field].as_str().unwrap());
        client.on(target).relocate(name, json!({}))?;
        reasons.push(planned["reason"].clone());
    }
    Ok(reasons)
}

fn with_replicas(count: u8) -> Value {
    let mut request = replicated(count, "manual");
    request["config"][KEY] = "g".into();
    request
}

#[test]
fn simultaneous_launches_through_different_members_see_each_other() -> Outcome {
    let members: [Member; 3] = cluster()?;
    let [one, two, three] = &members;
    create(one, "policy=spread rigor=strict")?;
    one.on("node2").init("x", json!({}))?;
    one.on("node3").init("y", json!({}))?;

    // A creation waits for the lock of its name before it stores anything.
    let locks = || ["a", "b", "c"].map(|name| name_lock(&instance_volume("default", name)));
    let locked = members.each_ref().map(|member| member.block_on(member.ctx().jobs.lock(locks())));
    let begin = |member: &Member, name: &str| {
        let request = json!({"name": name, "source": {"type": "none"}, "config": {KEY: "g"}});
        member.begin("POST", "/1.0/instances", request)
    };
    let operations = [begin(one, "a")?, begin(two, "b")?, begin(three, "c")?];
    rejected(begin(two, "d"), "violates placement group \"g\" (one instance per member)");

    drop(locked);
    for operation in operations {
        one.wait(operation)?;
    }
    assert!(one.places().starts_with("a Stopped node1, b Stopped node2, c Stopped node3"));

    // The reservation has ended with its operation.
    one.delete("/1.0/instances/b")?;
    wait_until_eq(|| one.init("d", grouped()).is_ok(), true);
    Ok(())
}

#[test]
fn copies_and_moves_respect_failure_domains() -> Outcome {
    let [one, _two, _three] = cluster()?;
    one.patch("/1.0/cluster/members/node3", json!({"failure_domain": "rack2"}))?;
    create(&one, "policy=spread rigor=strict scope=failure-domain")?;
    one.init("a", grouped())?;
    one.copy("a", "b", json!({}))?;
    assert_eq!(one.places(), "a Stopped node1, b Stopped node3");

    rejected(one.init("c", grouped()), "one instance per failure domain");
    rejected(one.on("@default").relocate("b", json!({})), "one instance per failure domain");
    one.on("@default").relocate("a", json!({"name": "a2"}))?;

    one.patch(GROUP, config("rigor", "permissive"))?;
    one.init("c", grouped())?;
    assert_eq!(one.places(), "a2 Stopped node2, b Stopped node3, c Stopped node1");
    Ok(())
}

#[test]
fn an_evacuation_keeps_a_group_together_or_falls_back_with_a_warning() -> Outcome {
    let [one, two, three] = cluster()?;
    let act = |action| one.post("/1.0/cluster/members/node3/state", json!({"action": action}));
    create(&one, "policy=compact rigor=strict")?;
    three.init("a", grouped())?;
    one.init("b", grouped())?;
    two.init("c", grouped())?;
    assert_eq!(one.places().matches("node3").count(), 3);

    assert!(!act("evacuate")?.to_string().contains("Placement group"));
    assert_eq!(one.places().matches("node1").count(), 3);
    act("restore")?;

    one.patch(GROUP, config("policy", "spread"))?;
    let violation = "requires one instance per member";
    assert!(one.get("/1.0/cluster/members/node3/evacuation")?.to_string().contains(violation));
    assert_eq!(act("evacuate")?.to_string().matches(violation).count(), 1);
    assert_eq!(one.places(), "a Stopped node1, b Stopped node2, c Stopped node1");
    wait_until_eq(|| warnings(&[&one, &two, &three]), ["violated"]);

    act("restore")?;
    assert_eq!(rebalance(&one)?, ["Spreads placement group \"g\""; 2]);
    wait_until_eq(|| warnings(&[&one, &two, &three]), [""; 0]);
    Ok(())
}

#[test]
fn replicas_and_failovers_follow_the_policy() -> Outcome {
    let [one, _two, _three] = cluster()?;
    create(&one, "policy=compact rigor=strict")?;
    one.on("node1").init("b", with_replicas(1))?;
    wait_until_eq(|| holders(&one, "b"), ["node2"]);
    one.init("a", with_replicas(1))?;
    let both = || [holders(&one, "a"), holders(&one, "b")].concat();
    wait_until_eq(both, ["node2", "node2"]);

    one.patch(GROUP, config("policy", "spread"))?;
    wait_until_eq(both, ["node2", "node3"]);

    one.patch("/1.0/instances/a", with_replicas(2))?;
    one.patch("/1.0/instances/b", with_replicas(2))?;
    wait_until_eq(|| both().len(), 4);
    let stay_together = || {
        replicate(&one);
        let plan = one.get(&format!("{FAILOVER}?member=node1")).unwrap();
        plan[0]["target"] == plan[1]["target"]
    };
    wait_until_eq(stay_together, false);
    one.patch(GROUP, config("policy", "compact"))?;
    wait_until_eq(stay_together, true);
    Ok(())
}

#[test]
fn a_failover_falls_back_and_a_rebalance_refills_the_returned_member() -> Outcome {
    let [one, two, mut three] = cluster()?;
    create(&one, "policy=spread rigor=strict")?;
    one.init("a", grouped())?;
    two.init("b", grouped())?;
    three.init("web", with_replicas(1))?;
    wait_until_eq(|| holders(&one, "web"), ["node1"]);

    three.power_off();
    wait_until_eq(|| one.post(FAILOVER, json!({"member": "node3"})).map(drop), Ok(()));
    assert_eq!(one.places(), "a Stopped node1, b Stopped node2, web Stopped node1");
    wait_until_eq(|| warnings(&[&one, &two]), ["violated"]);
    assert!(one.get(REBALANCE)?["notes"][0].as_str().unwrap().starts_with("Not repaired"));

    three.start();
    wait_until_eq(|| holders(&one, "web"), ["node3"]);
    assert_eq!(one.get(REBALANCE)?["moves"][0]["has_replica"], true);
    assert_eq!(rebalance(&one)?, ["Spreads placement group \"g\"; returns after a failover"]);
    assert_eq!(one.places(), "a Stopped node1, b Stopped node2, web Stopped node3");
    Ok(())
}

#[test]
fn a_rebalance_leaves_tied_instances_and_manual_members_alone() -> Outcome {
    let [one, _two] = cluster()?;
    one.post(LOCAL, json!({"name": "shared"}))?;
    one.on("node1").init("a", config("cluster.evacuate", "stop"))?;
    one.on("node1").init("b", disk("shared"))?;
    one.on("node1").init("c", disk("shared"))?;
    one.on("node1").launch("d", json!({}))?;

    let schedule =
        |value| one.patch("/1.0/cluster/members/node2", config("scheduler.instance", value));
    schedule("manual")?;
    assert_eq!(one.get(REBALANCE)?, json!({"moves": [], "notes": []}));

    schedule("all")?;
    assert_eq!(rebalance(&one)?, ["node1 has 4 instances and node2 has 0"]);
    assert!(one.places().ends_with("d Running node2"));
    Ok(())
}
