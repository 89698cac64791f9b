//! Instances whose new place has another volume with the name of theirs.

use super::evacuation::{change, plan};
use super::*;
use axum::body::Bytes;
use host::instance::Ending;
use shared_api::exports::Overrides;

const IN_USE: &str = "Another instance uses a different storage volume \"records\"";

/// Returns two members that each have a volume `records`. The instance `db1` uses that of the first.
fn prepare() -> Outcome<[Member; 2]> {
    let members = cluster()?;
    for member in &members {
        member.post(LOCAL, json!({"name": "records"}))?;
    }
    members[0].on("node1").init("db1", disk("records"))?;
    Ok(members)
}

fn warning(instance: &str, member: &str) -> String {
    format!(
        "Instance \"{instance}\" uses the existing storage volume \"records\" of project \"default\" on member \
         \"{member}\" instead of the original one"
    )
}

/// Imports an instance, and returns the warnings.
pub(super) fn import(
    client: &Client,
    name: &str,
    file: &Bytes,
    overrides: Value,
) -> Outcome<Value> {
    let overrides: Overrides = serde_json::from_value(overrides).unwrap();
    let request = client
        .request("POST", "/1.0/instances")
        .header("content-type", "application/octet-stream")
        .header("x-lxd-name", name)
        .header(Overrides::HEADER, overrides.encode());

    let mut response: Value = serde_json::from_slice(&client.send(request, file.clone())?).unwrap();
    Ok(client.wait(response["metadata"].take())?["metadata"]["warnings"].take())
}

#[test]
fn an_import_compares_its_volumes_with_those_of_the_export() -> Outcome {
    let [one, two] = prepare()?;
    let first = one.on("node1");
    let second = two.on("node2");
    let file = one.export("/1.0/instances/db1", "stored")?;

    assert_eq!(import(&first, "twin", &file, json!({}))?, Value::Null);
    assert_eq!(import(&second, "db2", &file, json!({}))?, json!([warning("db2", "node2")]));
    rejected(import(&second, "db3", &file, json!({})), IN_USE);
    assert_eq!(import(&second, "db3", &file, disk("records"))?, Value::Null);

    // Without the original, the other volume may be its imported copy.
    one.delete("/1.0/instances/db1")?;
    one.delete("/1.0/instances/twin")?;
    first.delete(&format!("{LOCAL}/records"))?;
    let warnings = import(&second, "db4", &file, json!({}))?.to_string();
    assert!(warnings.contains("may not be the original one and is used by another"), "{warnings}");
    Ok(())
}

#[test]
fn no_move_or_copy_gives_an_instance_the_volume_of_another_one() -> Outcome {
    let [one, _two] = prepare()?;
    let second = one.on("node2");
    second.init("db2", disk("records"))?;
    second.init("standby", json!({}))?;
    one.snapshot("/1.0/instances/db1", "first")?;
    let before = one.places();

    rejected(second.relocate("db1", json!({})), IN_USE);
    rejected(second.copy("db1", "copy", json!({})), IN_USE);
    rejected(second.copy("db1/first", "copy", json!({})), IN_USE);
    let mut refresh = disk("records");
    refresh["name"] = "standby".into();
    refresh["source"] = json!({"type": "copy", "source": "db1", "refresh": true});
    rejected(one.post("/1.0/instances", refresh), IN_USE);

    let shop = one.create_project("shop", json!({}))?;
    shop.post(LOCAL, json!({"name": "records"}))?;
    shop.init("db3", disk("records"))?;
    rejected(one.relocate("db1", json!({"project": "shop"})), IN_USE);

    let step = &plan(&one, "node2", "migrate")?[0];
    assert!(step.starts_with("db2 none") && step.contains(IN_USE), "{step}");
    rejected(change(&one, "node2", "evacuate", "migrate"), IN_USE);
    change(&one, "node2", "restore", "")?;
    assert_eq!(one.places(), before);
    Ok(())
}

#[test]
fn operations_and_plans_name_an_unused_volume_that_replaces_the_original() -> Outcome {
    let [one, _two] = prepare()?;
    let request = json!({"name": "copy", "source": {"type": "copy", "source": "db1"}});
    let copied = one.on("node2").post("/1.0/instances", request)?;
    assert_eq!(copied["metadata"]["warnings"], json!([warning("copy", "node2")]));
    one.delete("/1.0/instances/copy")?;

    let moved = one.on("node2").post("/1.0/instances/db1", json!({"migration": true}))?;
    assert_eq!(moved["metadata"]["warnings"], json!([warning("db1", "node2")]));

    // The progress of this later instance must not replace the warning.
    one.on("node2").init("web", json!({}))?;
    let step = format!("db1 migrate node1 {}", warning("db1", "node1"));
    assert_eq!(plan(&one, "node2", "migrate")?[0], step);
    for (action, member) in [("evacuate", "node1"), ("restore", "node2")] {
        let request = json!({"action": action, "mode": "migrate"});
        let done = one.post("/1.0/cluster/members/node2/state", request)?;
        assert_eq!(done["metadata"]["warnings"], json!([warning("db1", member)]));
    }
    Ok(())
}

#[test]
fn an_evacuated_instance_does_not_return_to_the_volume_of_another_one() -> Outcome {
    let [one, two] = cluster()?;
    two.post(LOCAL, json!({"name": "records"}))?;
    one.on("node2").init("db1", disk("records"))?;
    one.on("node2").init("db2", config("cluster.evacuate", "stop"))?;
    change(&one, "node2", "evacuate", "")?;
    two.post(LOCAL, json!({"name": "records"}))?;
    one.patch("/1.0/instances/db2", disk("records"))?;

    rejected(change(&one, "node2", "restore", ""), IN_USE);
    assert_eq!(one.places(), "db1 Stopped node1, db2 Stopped node2");
    Ok(())
}

#[test]
fn a_move_fails_if_the_volume_at_its_destination_is_attached_meanwhile() -> Outcome {
    let [one, _two] = prepare()?;
    one.act("db1", "start")?;
    one.containers.take_calls();
    one.containers.set_fault(Some(Fault::Halt));
    let moved = one.on("node2").begin("POST", "/1.0/instances/db1", json!({"migration": true}))?;
    wait_until_eq(|| one.containers.take_calls(), ["halt db1"]);

    one.on("node2").init("db2", disk("records"))?;
    one.containers.exit("db1", Ending::Stop);

    rejected(one.wait(moved), IN_USE);
    assert_eq!(one.places(), "db1 Running node1, db2 Stopped node2");
    Ok(())
}

#[test]
fn instances_that_share_a_volume_only_follow_the_copy_for_a_replaced_member() -> Outcome {
    let [one, _two] = prepare()?;
    one.on("node2").relocate("db1", json!({}))?;
    one.on("node2").init("reader", disk("records"))?;
    let step = &plan(&one, "node2", "migrate")?[0];
    assert!(step.ends_with("\"records\" is shared with other instances"), "{step}");

    one.on("node1").patch(&format!("{LOCAL}/records"), config("user.replaces", "node2"))?;
    one.on("node1").relocate("db1", json!({}))?;
    one.on("node1").relocate("reader", json!({}))
}
