//! The choice of members for instances and volumes.

use super::*;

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
