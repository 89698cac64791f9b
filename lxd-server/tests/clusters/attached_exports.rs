//! Exports of instances that include their attached volumes.

use super::attached_copies::source_of;
use super::attached_snapshots::{
    assert_one_moment, container_with_snapshot, restore_all, while_counting,
};
use super::mirrors::{DATA, launch};
use super::network_rows::map;
use super::replicas::{DATA as VOLUME, WEB};
use super::substitutes::import;
use super::*;

/// Gives `web` the second volume `logs`, which is in another pool.
fn add_logs(one: &Member) -> Outcome {
    one.post(OTHER, json!({"name": "logs", "config": {"user.kept": "1"}}))?;
    one.write("other/custom/default_logs", "lines");
    let logs = map("type=disk pool=other source=logs path=/logs");
    one.patch(WEB, json!({"devices": {"logs": logs}})).map(drop)
}

#[test]
fn an_imported_instance_has_its_own_volumes_with_their_snapshots() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    add_logs(&one)?;
    let file = one.export(WEB, "stored")?;
    one.write(DATA, "newer");

    let warnings = import(&one, "twin", &file, json!({}))?.to_string();
    assert!(warnings.contains("twin-data") && warnings.contains("twin-logs"), "{warnings}");
    assert_eq!(one.read("local/custom/default_twin-data"), "new");
    assert_eq!(one.read("other/custom/default_twin-logs"), "lines");
    assert_eq!(one.get(&format!("{OTHER}/twin-logs"))?["config"]["user.kept"], "1");

    restore_all(&one, "/1.0/instances/twin", "first")?;
    assert_eq!(source_of(&one, "twin")?, "twin-data");
    assert_eq!([one.read("local/custom/default_twin-data"), one.read(DATA)], ["old", "newer"]);

    // Free names are kept.
    one.delete(WEB)?;
    one.delete(VOLUME)?;
    one.import("/1.0/instances", "web", &file)?;
    assert_eq!(source_of(&one, "web")?, "data");
    assert_eq!(one.read(DATA), "new");
    Ok(())
}

#[test]
fn an_import_without_a_target_is_placed_with_its_own_volume() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node1").post(LOCAL, json!({"name": "data"}))?;
    one.on("node1").init("web", disk("data"))?;

    one.import("/1.0/instances", "twin", &one.export(WEB, "stored")?)?;
    assert_eq!(one.get("/1.0/instances/twin")?["location"], "node2");
    assert_eq!(one.get(&format!("{LOCAL}/twin-data"))?["location"], "node2");
    assert_eq!(source_of(&one, "twin")?, "twin-data");
    Ok(())
}

#[test]
fn the_export_of_a_writing_guest_has_its_disks_from_one_moment() -> Outcome {
    let [one] = cluster()?;
    launch(&one, json!({}))?;
    let file = while_counting(&one, || one.download(&format!("{WEB}/export")))?;

    one.import("/1.0/instances", "twin", &file)?;
    assert_one_moment(&one, "local/containers/twin", "local/custom/default_twin-data");
    Ok(())
}

#[test]
fn an_import_leaves_out_or_moves_the_volumes_that_the_client_names() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    add_logs(&one)?;
    let file = one.export(WEB, "stored")?;

    let devices = json!({"data": {"type": "none"}, "logs": {"pool": "local"}});
    import(&one, "a", &file, json!({"devices": devices}))?;
    assert_eq!(one.read("local/custom/default_logs"), "lines");
    rejected(one.get(&format!("{LOCAL}/a-data")), "not found");

    import(&one, "b", &file, json!({"devices": {"logs": {"source": "logs"}}}))?;
    assert_eq!(one.read("local/custom/default_b-data"), "new");
    rejected(one.get(&format!("{OTHER}/b-logs")), "not found");
    Ok(())
}

#[test]
fn a_shared_volume_is_neither_exported_nor_copied() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    one.init("db", disk("data"))?;

    let done = one.post(&format!("{WEB}/backups"), json!({"name": "stored"}))?;
    let warnings = done["metadata"]["warnings"].to_string();
    assert!(warnings.contains("does not include the attached volume local/data"), "{warnings}");

    one.import("/1.0/instances", "twin", &one.download(&format!("{WEB}/backups/stored/export"))?)?;
    assert_eq!(source_of(&one, "twin")?, "data");
    Ok(())
}

#[test]
fn a_damaged_export_leaves_no_instance_and_no_volume() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    add_logs(&one)?;
    let file = one.download(&format!("{WEB}/export?compression=none"))?;
    let before = one.stored();

    let name = b"backup/attached/1/volume/phase";
    let last = file.windows(name.len()).position(|bytes| bytes == name).unwrap();
    for overrides in [json!({}), json!({"devices": {"logs": {"type": "none"}}})] {
        rejected(import(&one, "twin", &file.slice(..last), overrides), "damaged or incomplete");
        wait_until_eq(|| one.stored(), before.clone());
        assert_eq!(one.places(), "web Stopped node1");
    }
    Ok(())
}

#[test]
fn the_volumes_of_an_export_need_their_permissions() -> Outcome {
    let [one] = cluster()?;
    container_with_snapshot(&one)?;
    let granted = ["can_view", "can_manage_backups"].map(|name| format!("instance {WEB} {name}"));
    let client = one.identity("ops", &granted.each_ref().map(String::as_str))?;

    rejected(client.download(&format!("{WEB}/export")), "--disk-volumes root");
    client.download(&format!("{WEB}/export?disk-volumes=root"))?;
    rejected(one.download(&format!("{WEB}/export?disk-volumes=all")), "Invalid value");
    Ok(())
}
