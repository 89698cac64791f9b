//! Instances whose new place has another volume with the name of theirs.

use super::evacuation::{change, plan};
use super::*;
use axum::body::Bytes;
use host::instance::Ending;
use shared_api::exports::Overrides;

const DIFFERENT: &str = "has a different storage volume \"records\"";
const UNKNOWN: &str = "is not known to be the original one; choose it or another one with --device";

/// Returns two members that each have a volume `records`. The instance `db1` uses that of the first.
fn prepare() -> Outcome<[Member; 2]> {
    let members = cluster()?;
    for member in &members {
        member.post(LOCAL, json!({"name": "records"}))?;
    }
    members[0].on("node1").init("db1", disk("records"))?;
    Ok(members)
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
fn an_export_without_volumes_does_not_attach_the_data_of_others() -> Outcome {
    let [one, two] = prepare()?;
    let first = one.on("node1");
    let second = two.on("node2");
    let file = one.download("/1.0/instances/db1/export?disk-volumes=root")?;

    rejected(import(&first, "twin", &file, json!({})), "belongs to another instance");
    rejected(import(&second, "db2", &file, json!({})), "is not the original one");
    assert_eq!(import(&second, "db2", &file, disk("records"))?, Value::Null);

    one.delete("/1.0/instances/db1")?;
    assert_eq!(import(&first, "db1", &file, json!({}))?, Value::Null);

    one.delete("/1.0/instances/db1")?;
    first.delete(&format!("{LOCAL}/records"))?;
    rejected(import(&second, "db3", &file, json!({})), "belongs to another instance");
    one.delete("/1.0/instances/db2")?;
    rejected(import(&second, "db3", &file, json!({})), UNKNOWN);

    let other_pool = json!({"devices": {"data": {"pool": "other"}}});
    second.post("/1.0/storage-pools/other/volumes/custom", json!({"name": "records"}))?;
    rejected(import(&second, "db3", &file, other_pool), UNKNOWN);
    Ok(())
}

#[test]
fn an_imported_instance_gets_the_volume_that_was_imported_from_its_own() -> Outcome {
    let [old, _two] = prepare()?;
    let url = &format!("{LOCAL}/records");
    let instance = old.download("/1.0/instances/db1/export?disk-volumes=root")?;
    let own = old.on("node1").export(url, "own")?;
    let unrelated = old.on("node2").export(url, "unrelated")?;

    let [new] = cluster()?;
    new.import(LOCAL, "records", &unrelated)?;
    rejected(import(&new, "db1", &instance, json!({})), UNKNOWN);

    new.delete(url)?;
    new.import(LOCAL, "records", &own)?;
    assert_eq!(import(&new, "db1", &instance, json!({}))?, Value::Null);
    Ok(())
}

#[test]
fn an_export_without_ids_only_gets_an_imported_volume_that_no_instance_has_had() -> Outcome {
    let [one] = cluster()?;
    let url = &format!("{LOCAL}/records");
    one.post(LOCAL, json!({"name": "records"}))?;
    one.init("db1", disk("records"))?;
    let as_of_lxd = |index: &mut Value| index["volume_ids"] = json!({});
    let instance = one.download("/1.0/instances/db1/export?disk-volumes=root")?;
    let instance = imports::with_index(&one, &instance, as_of_lxd);
    let volume = imports::with_index(&one, &one.export(url, "own")?, as_of_lxd);
    one.delete("/1.0/instances/db1")?;
    rejected(import(&one, "db1", &instance, json!({})), UNKNOWN);

    for is_deleted in [true, false] {
        one.delete(url)?;
        one.import(LOCAL, "records", &volume)?;
        let warnings = import(&one, "db1", &instance, json!({}))?.to_string();
        assert!(warnings.contains("may not be the original one"), "{warnings}");

        match is_deleted {
            true => one.delete("/1.0/instances/db1")?,
            false => one.patch("/1.0/instances/db1", json!({"devices": {"data": null}}))?,
        };
        rejected(import(&one, "db2", &instance, json!({})), UNKNOWN);
    }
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

    rejected(second.relocate("db1", json!({})), DIFFERENT);
    let by_name = || json!({"disk_volumes_mode": "root"});
    rejected(second.copy("db1", "copy", by_name()), DIFFERENT);
    rejected(second.copy("db1/first", "copy", by_name()), DIFFERENT);
    let mut refresh = disk("records");
    refresh["name"] = "standby".into();
    refresh["source"] = json!({"type": "copy", "source": "db1", "refresh": true});
    rejected(one.post("/1.0/instances", refresh), "has no counterpart");

    let shop = one.create_project("shop", json!({}))?;
    shop.post(LOCAL, json!({"name": "records"}))?;
    shop.init("db3", disk("records"))?;
    rejected(one.relocate("db1", json!({"project": "shop"})), DIFFERENT);

    let step = &plan(&one, "node2", "migrate")?[0];
    assert!(step.starts_with("db2 none") && step.contains(DIFFERENT), "{step}");
    rejected(change(&one, "node2", "evacuate", "migrate"), DIFFERENT);
    change(&one, "node2", "restore", "")?;
    assert_eq!(one.places(), before);
    Ok(())
}

#[test]
fn an_unused_volume_does_not_replace_the_original_unless_the_client_chooses_it() -> Outcome {
    let [one, two] = prepare()?;
    let second = one.on("node2");
    one.write("local/custom/default_records", "mine");
    one.act("db1", "start")?;
    one.containers.take_calls();

    let advice = "lxc storage volume rename local records NEW-NAME --target node2";
    rejected(second.relocate("db1", json!({})), advice);
    let step = &plan(&one, "node1", "migrate")?[0];
    assert!(step.starts_with("db1 none") && step.contains(advice), "{step}");
    assert_eq!(one.containers.take_calls(), [""; 0]);

    let source = json!({"type": "copy", "source": "db1", "disk_volumes_mode": "root"});
    let copied = second.post("/1.0/instances", json!({"name": "copy", "source": source}))?;
    assert!(copied["metadata"]["warnings"].to_string().contains("may not be the original one"));
    one.delete("/1.0/instances/copy")?;

    second.post(&format!("{LOCAL}/records"), json!({"name": "unrelated"}))?;
    second.relocate("db1", json!({}))?;
    assert_eq!(two.read("local/custom/default_records"), "mine");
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

    rejected(change(&one, "node2", "restore", ""), DIFFERENT);
    assert_eq!(one.places(), "db1 Stopped node1, db2 Stopped node2");
    Ok(())
}

#[test]
fn a_move_fails_if_the_volume_at_its_destination_becomes_a_different_one() -> Outcome {
    let [one, _two] = prepare()?;
    let stand_in = |member| {
        one.on("node2").patch(&format!("{LOCAL}/records"), config("user.replaces", member))
    };
    stand_in("node1")?;
    one.act("db1", "start")?;
    one.containers.take_calls();
    one.containers.set_fault(Some(Fault::Halt));
    let moved = one.on("node2").begin("POST", "/1.0/instances/db1", json!({"migration": true}))?;
    wait_until_eq(|| one.containers.take_calls(), ["halt db1"]);

    stand_in("")?;
    one.on("node2").init("db2", disk("records"))?;
    one.containers.exit("db1", Ending::Stop);

    rejected(one.wait(moved), DIFFERENT);
    assert_eq!(one.places(), "db1 Running node1, db2 Stopped node2");
    Ok(())
}

#[test]
fn instances_that_share_a_volume_only_follow_the_copy_for_a_replaced_member() -> Outcome {
    let [one, _two] = prepare()?;
    one.on("node1").init("reader", disk("records"))?;
    rejected(one.on("node2").relocate("db1", json!({})), DIFFERENT);
    rejected(one.on("node2").copy("db1", "copy", json!({})), DIFFERENT);

    one.on("node2").patch(&format!("{LOCAL}/records"), config("user.replaces", "node1"))?;
    one.on("node2").relocate("db1", json!({}))?;
    one.on("node2").relocate("reader", json!({}))
}
