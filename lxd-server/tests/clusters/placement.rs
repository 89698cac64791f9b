//! The choice of members for instances and volumes.

use super::*;
use base::id::InstanceId;
use lxd_member::db::tables::warnings::{self, Condition};
use lxd_member::db::tables::{instances, projects};
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::locks::name_lock;
use lxd_resources::owned::memory_report;
use shared_api::health::Code;
use shared_api::instances::InstanceKind;

/// Makes `g` the only group of a member.
fn assign(client: &Client, member: &str) -> Outcome {
    client.patch(&format!("/1.0/cluster/members/{member}"), json!({"groups": ["g"]})).map(drop)
}

#[test]
fn new_instances_go_to_the_member_with_the_fewest() -> Outcome {
    let [one, two, _three] = cluster()?;
    let place = |client: &Client, name: &str| {
        client.init(name, json!({}))?;
        Ok(one.get(&format!("/1.0/instances/{name}"))?["location"].take())
    };
    // Among equals, the member that has received the request is preferred.
    assert_eq!(
        [place(&two, "a")?, place(&two, "b")?, place(&two, "c")?],
        ["node2", "node1", "node3"]
    );
    one.post("/1.0/cluster/groups", json!({"name": "g"}))?;
    let nowhere: Outcome<Value> = place(&one.on("@g"), "d");
    rejected(nowhere, "No suitable cluster member could be found");
    assign(&one, "node3")?;
    assert_eq!([place(&one.on("@g"), "d")?, place(&one.on("@g"), "e")?], ["node3", "node3"]);
    assert_eq!([place(&one.on("node1"), "f")?, place(&one, "g")?], ["node1", "node2"]);
    Ok(())
}

#[test]
fn a_move_to_a_group_leaves_the_present_member() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node1").init("a", json!({}))?;
    one.on("node2").init("b", json!({}))?;
    one.on("node2").init("c", json!({}))?;

    one.on("@default").relocate("a", json!({}))?;
    assert_eq!(one.places(), "a Stopped node2, b Stopped node2, c Stopped node2");

    one.post("/1.0/cluster/groups", json!({"name": "g"}))?;
    assign(&one, "node2")?;
    rejected(one.on("@g").relocate("a", json!({})), "Target must be different");
    one.on("@g").relocate("a", json!({"pool": "other"}))
}

#[test]
fn instances_and_volumes_stay_in_the_groups_of_their_project() -> Outcome {
    let [one, _two, _three] = cluster()?;
    one.post("/1.0/cluster/groups", json!({"name": "g"}))?;
    assign(&one, "node2")?;
    let p =
        one.create_project("p", json!({"restricted": "true", "restricted.cluster.groups": "g"}))?;
    one.on("node1").init("foreign", json!({}))?;
    p.copy("foreign", "c1", json!({"project": "default"}))?;
    p.init("c2", json!({}))?;
    assert_eq!(p.places(), "c1 Stopped node2, c2 Stopped node2");
    let member = "Project isn't allowed to use this cluster member";
    rejected(p.on("node1").init("c3", json!({})), member);
    rejected(p.on("node3").relocate("c1", json!({})), member);
    rejected(p.on("node3").copy("c1", "c3", json!({})), member);
    rejected(p.on("node1").post(LOCAL, json!({"name": "v"})), member);
    rejected(p.on("@default").init("c3", json!({})), "this cluster group");
    p.on("node2").init("c3", json!({}))?;
    p.on("node2").post(LOCAL, json!({"name": "v"}))?;
    rejected(
        p.on("node3").post(&format!("{LOCAL}/v"), json!({"source": {"location": "node2"}})),
        member,
    );
    let regrouped = one.patch("/1.0/projects/p", config("restricted.cluster.groups", "default"));
    rejected(regrouped, "is on member \"node2\"");
    let tenant = one.tenant("p")?;
    let targeted = tenant.on("@g").relocate("c1", json!({}));
    rejected(targeted, "This project doesn't allow cluster member targeting");

    assign(&one, "node3")?;
    one.on("node2").init("secret", json!({}))?;
    let operation =
        one.begin("POST", "/1.0/cluster/members/node2/state", json!({"action": "evacuate"}))?;
    let listed = tenant.get("/1.0/operations?recursion=1")?.to_string();
    assert!(!listed.contains("Evacuating") && !listed.contains("secret"), "{listed}");
    rejected(tenant.wait(operation.clone()), "Operation not found");
    rejected(
        tenant.get(&format!("/1.0/operations/{}", operation["id"].as_str().unwrap())),
        "Operation not found",
    );
    one.wait(operation)?;
    assert_eq!(p.places(), "c1 Stopped node3, c2 Stopped node3, c3 Stopped node3");
    Ok(())
}

/// Lets all members learn the free memory of the others. A survey omits members that answer late.
pub(super) fn survey(members: &[&Member]) {
    let known = |member: &&Member| {
        member.block_on(member.ctx().tasks.run_once("free-memory")).unwrap();
        json!(member.block_on(memory_report(member.ctx())))["members"].as_object().unwrap().len()
    };
    wait_until_eq(|| Vec::from_iter(members.iter().map(known)), vec![members.len(); members.len()]);
}

fn location(client: &Client, name: &str, request: Value) -> Outcome<Value> {
    client.init(name, request)?;
    Ok(client.get(&format!("/1.0/instances/{name}"))?["location"].take())
}

#[test]
fn the_scheduler_key_limits_launches_and_evacuations() -> Outcome {
    let [one, two, three] = cluster()?;
    let schedule = |member: &str, value: &str| {
        one.patch(&format!("/1.0/cluster/members/{member}"), config("scheduler.instance", value))
    };
    schedule("node1", "manual")?;
    schedule("node2", "group")?;
    assert_eq!(location(&one, "a", json!({}))?, "node3");
    assert_eq!(location(&one, "b", json!({}))?, "node3");
    assert_eq!(location(&one.on("@default"), "c", json!({}))?, "node2");
    assert_eq!(location(&one.on("@default"), "d", json!({}))?, "node2");
    let evacuate = || one.post("/1.0/cluster/members/node3/state", json!({"action": "evacuate"}));
    rejected(evacuate(), "No suitable cluster member could be found");
    schedule("node2", "")?;
    survey(&[&one, &two, &three]);
    one.patch("/1.0/instances/a", config("limits.memory", "1PiB"))?;
    rejected(evacuate(), "\"node2\" has less free memory");
    one.patch("/1.0/instances/a", config("limits.memory", ""))?;
    evacuate()?;
    assert_eq!(location(&one.on("node1"), "e", json!({}))?, "node1");
    let on_two = ["a", "b", "c", "d"].map(|name| format!("{name} Stopped node2")).join(", ");
    assert_eq!(one.places(), format!("{on_two}, e Stopped node1"));
    Ok(())
}

#[test]
fn members_without_the_pool_the_volume_or_the_memory_are_not_chosen() -> Outcome {
    let [one, two] = cluster()?;
    survey(&[&one, &two]);
    let huge = config("limits.memory", "1PiB");
    rejected(two.init("a", huge.clone()), "\"node1\" has less free memory");
    rejected(
        one.init("a", json!({"instance_type": "c1-m900000"})),
        "\"node2\" has less free memory",
    );
    assert_eq!(location(&one.on("node2"), "a", huge)?, "node2");
    rejected(one.on("@default").relocate("a", json!({})), "\"node1\" has less free memory");
    one.on("node2").post(LOCAL, json!({"name": "v"}))?;
    assert_eq!(location(&one, "b", disk("v"))?, "node2");
    // The warning is the one that a member records if it cannot mount the pool.
    let condition = Condition::new(Code::PoolUnavailable, "").about("/1.0/storage-pools/other");
    one.block_on(one.ctx().tasks.run_once("warnings")).unwrap();
    let node = one.ctx().node.id();
    let all = [(uuid::Uuid::new_v4().to_string(), condition)];
    let now = base::clock::now().to_string();
    one.block_on(one.ctx().db.write_idempotent(|tx| warnings::replace(tx, node, &all, &now)))
        .unwrap();
    let root = json!({"devices": {"root": {"type": "disk", "path": "/", "pool": "other"}}});
    assert_eq!(location(&one, "c", root)?, "node2");
    assert_eq!(location(&two, "d", json!({}))?, "node1");
    Ok(())
}

#[test]
fn launches_that_have_no_rows_yet_are_spread() -> Outcome {
    let members: [Member; 3] = cluster()?;
    let names = Vec::from_iter((0..12).map(|index| format!("c{index}")));
    // A creation waits for the lock of its name before it stores anything.
    let locks = || names.iter().map(|name| name_lock(&instance_volume("default", name)));
    let locked = members.each_ref().map(|member| member.block_on(member.ctx().jobs.lock(locks())));
    let create = |name: &String| {
        members[0].begin(
            "POST",
            "/1.0/instances",
            json!({"name": name, "source": {"type": "none"}}),
        )
    };
    let operations = names.iter().map(create).collect::<Outcome<Vec<_>>>()?;
    drop(locked);
    for operation in operations {
        members[0].wait(operation)?;
    }
    let places = members[0].places();
    assert_eq!(["node1", "node2", "node3"].map(|node| places.matches(node).count()), [4; 3]);
    Ok(())
}

#[test]
fn an_instance_counts_once_while_it_is_created() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node2").init("other", json!({}))?;
    one.on("node2").init("further", json!({}))?;
    one.on("node1").init("first", json!({}))?;
    // The creation keeps its reservation while it waits for the lock, and the test stores its row.
    let ctx = one.ctx();
    let locked = one.block_on(ctx.jobs.lock([name_lock(&instance_volume("default", "slow"))]));
    let request = json!({"name": "slow", "source": {"type": "none"}});
    let slow = one.begin("POST", "/1.0/instances", request)?;
    let id = InstanceId::random();
    let stored = ctx.db.write_idempotent(|tx| {
        let new = instances::New {
            id,
            project: projects::list(tx)?[0].id,
            name: "slow",
            node: ctx.node.id(),
            architecture: 2,
            kind: InstanceKind::Container,
            ephemeral: false,
            description: "",
            created: "",
            profiles: &[],
            config: &Default::default(),
            devices: &Default::default(),
        };
        instances::insert(tx, &new)
    });
    one.block_on(stored).unwrap();
    // Among equals, the member that has received the request is preferred.
    assert_eq!(location(&one, "next", json!({}))?, "node1");
    one.block_on(ctx.db.write_idempotent(|tx| instances::delete(tx, id))).unwrap();
    drop(locked);
    one.wait(slow).map(drop)
}
