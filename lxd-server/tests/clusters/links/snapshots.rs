//! Restores of snapshots after the objects that they name have changed.

use super::*;

const WEB: &str = "/1.0/instances/web";
const ANOTHER: &str = "\"data\" of device \"data\" is another one than when the snapshot was taken";

/// Creates the instance `web` with the volume `data`, and its snapshot `first`.
fn prepare(member: &Member) -> Outcome {
    member.post(LOCAL, json!({"name": "data"}))?;
    member.on("node1").init("web", disk("data"))?;
    member.snapshot(WEB, "first")
}

fn detach(client: &Client) -> Outcome {
    client.put(WEB, json!({"profiles": ["default"]})).map(drop)
}

/// Restores the snapshot, and returns the instance.
fn restore(client: &Client) -> Outcome<Value> {
    client.put(WEB, json!({"restore": "first"}))?;
    client.get(WEB)
}

#[test]
fn a_restore_attaches_the_same_volume_after_renames_and_moves() -> Outcome {
    let [one, _two] = cluster()?;
    prepare(&one)?;
    one.on("node2").relocate("web", json!({}))?;
    detach(&one)?;
    one.post(&format!("{LOCAL}/data"), json!({"name": "retired"}))?;
    one.on("node2").post(LOCAL, json!({"name": "data"}))?;
    one.patch(WEB, disk("data"))?;
    assert_eq!(restore(&one)?["devices"], disk("retired")["devices"]);

    detach(&one)?;
    one.post(&format!("{LOCAL}/retired"), json!({"name": "kept", "pool": "other"}))?;
    let restored = &restore(&one)?["devices"]["data"];
    assert_eq!([&restored["pool"], &restored["source"]], ["other", "kept"]);
    Ok(())
}

#[test]
fn a_restore_does_not_attach_another_volume_with_the_same_name() -> Outcome {
    let [one, two] = cluster()?;
    prepare(&one)?;
    detach(&one)?;
    two.post(LOCAL, json!({"name": "data"}))?;
    one.on("node2").relocate("web", json!({}))?;
    rejected(restore(&one), ANOTHER);
    rejected(one.copy("web/first", "copy", json!({})), ANOTHER);

    one.patch(WEB, disk("data"))?;
    restore(&one).map(drop)
}

#[test]
fn an_imported_snapshot_does_not_attach_the_data_of_other_objects() -> Outcome {
    let [one] = cluster()?;
    prepare(&one)?;
    detach(&one)?;
    let file = one.export(WEB, "stored")?;
    one.delete(WEB)?;
    one.import("/1.0/instances", "web", &file)?;

    one.init("db", disk("data"))?;
    rejected(restore(&one), "is used by another instance");

    one.delete("/1.0/instances/db")?;
    one.delete(&format!("{LOCAL}/data"))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    rejected(restore(&one), ANOTHER);
    Ok(())
}

#[test]
fn renames_in_another_project_do_not_change_a_snapshot() -> Outcome {
    let [one] = cluster()?;
    let shop = one.create_project("shop", json!({}))?;
    for client in [&*one, &shop] {
        client.post(LOCAL, json!({"name": "data"}))?;
        client.post("/1.0/profiles", json!({"name": "big"}))?;
    }
    let mut request = disk("data");
    request["profiles"] = json!(["default", "big"]);
    one.init("web", request.clone())?;
    one.snapshot(WEB, "first")?;

    shop.post(&format!("{LOCAL}/data"), json!({"name": "new"}))?;
    shop.post("/1.0/profiles/big", json!({"name": "new"}))?;

    let restored = restore(&one)?;
    assert_eq!(restored["devices"], request["devices"]);
    assert_eq!(restored["profiles"], request["profiles"]);
    Ok(())
}

#[test]
fn a_snapshot_whose_profiles_have_no_root_disk_gets_that_of_its_instance() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    one.snapshot(WEB, "first")?;
    one.post("/1.0/projects", json!({"name": "p"}))?;
    let project = one.project("p");
    let devices = json!({"root": map("type=disk path=/ pool=other")});
    let source = json!({"type": "copy", "source": "web", "project": "default"});
    let request = json!({"name": "web", "source": source, "profiles": [], "devices": devices});
    project.post("/1.0/instances", request)?;

    assert_eq!(restore(&project)?["devices"], devices);
    project.copy("web/first", "copy", json!({}))
}

#[test]
fn a_restore_does_not_revive_an_evacuation() -> Outcome {
    let [one] = cluster()?;
    let key = "volatile.evacuate.origin";
    one.init("web", config(key, "node1"))?;
    one.snapshot(WEB, "first")?;
    one.patch(WEB, config(key, ""))?;

    assert_eq!(restore(&one)?["config"][key], Value::Null);
    Ok(())
}

#[test]
fn a_rename_does_not_confirm_the_volume_of_an_imported_snapshot() -> Outcome {
    let [one] = cluster()?;
    prepare(&one)?;
    detach(&one)?;
    let file = one.export(WEB, "stored")?;
    one.delete(WEB)?;
    one.delete(&format!("{LOCAL}/data"))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.import("/1.0/instances", "web", &file)?;

    one.post(&format!("{LOCAL}/data"), json!({"name": "records"}))?;
    one.init("db", disk("records"))?;
    rejected(restore(&one), "is used by another instance");

    one.delete("/1.0/instances/db")?;
    let copy = json!({"name": "copy", "source": {"type": "copy", "source": "web/first"}});
    let copied = one.post("/1.0/instances", copy)?;
    one.delete("/1.0/instances/copy")?;
    let restored = one.put(WEB, json!({"restore": "first"}))?;
    for done in [copied, restored] {
        let warnings = done["metadata"]["warnings"].to_string();
        assert!(warnings.contains("may not be the original one"), "{done}");
    }
    Ok(())
}

#[test]
fn a_restore_checks_the_volumes_of_profiles() -> Outcome {
    let [one, two] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.post("/1.0/profiles", json!({"name": "store", "devices": disk("data")["devices"]}))?;
    let profiles = json!({"profiles": ["default", "store"]});
    one.on("node1").init("web", profiles.clone())?;
    one.snapshot(WEB, "first")?;

    // The volume gets a new id in the move.
    one.on("node2").relocate("web", json!({}))?;
    two.on("node2").init("reader", profiles.clone())?;
    detach(&one)?;
    restore(&one)?;

    detach(&one)?;
    one.on("node1").relocate("web", json!({}))?;
    one.on("node1").post(LOCAL, json!({"name": "data"}))?;
    one.on("node1").init("db", profiles)?;
    rejected(restore(&one), ANOTHER);
    rejected(one.copy("web/first", "copy", json!({})), ANOTHER);
    Ok(())
}
