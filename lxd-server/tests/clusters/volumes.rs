//! Custom volumes: their users, snapshots, copies, moves and sizes.

use std::fs;
use std::io::{Read, Write};

use super::*;

const DATA: &str = "/1.0/storage-pools/local/volumes/custom/data";
const COPY: &str = "/1.0/storage-pools/other/volumes/custom/copy";
const FILES: &str = "local/custom/default_data";

/// Copies a volume or snapshot of the pool `local` to `other/copy`. `source` has further fields.
fn copy(client: &Client, name: &str, mut source: Value) -> Outcome<Value> {
    (source["type"], source["pool"], source["name"]) = ("copy".into(), "local".into(), name.into());
    client.post(OTHER, json!({"name": "copy", "source": source}))
}

fn block(name: &str, size: &str) -> Value {
    json!({"name": name, "content_type": "block", "config": {"size": size}})
}

#[test]
fn each_member_can_have_a_volume_of_a_name() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").post(LOCAL, json!({"name": "data", "config": {"user.a": "1"}}))?;
    rejected(two.post(LOCAL, json!({"name": "data"})), "Volume by that name already exists");
    one.post(LOCAL, json!({"name": "data"}))?;
    rejected(one.get(DATA), "More than one cluster member has a volume named \"data\"");
    one.on("node1").delete(DATA)?;
    assert_eq!(one.get(DATA)?["config"]["user.a"], "1");
    rejected(one.patch(DATA, config("bogus", "1")), "Invalid option for volume \"default_data\"");
    assert_eq!([one.stored(), two.stored()], ["", FILES]);
    Ok(())
}

#[test]
fn volumes_stay_as_they_are_while_instances_use_them() -> Outcome {
    let [one, two] = cluster()?;
    let missing = "Failed loading custom volume: Storage volume not found";
    rejected(one.on("node1").init("far", disk("data")), missing);
    two.post(LOCAL, json!({"name": "data"}))?;
    rejected(one.on("node1").init("far", disk("data")), "It is on \"node2\"");
    one.on("node2").launch("web", disk("data"))?;
    let attached = &two.containers.instance("web").unwrap().devices["data"];
    assert_eq!(two.path(FILES), std::path::Path::new(&attached["source"]));
    rejected(one.delete(DATA), "The storage volume is still in use");
    rejected(one.post(DATA, json!({"name": "new"})), "The storage volume is still in use");
    rejected(one.post(DATA, json!({"pool": "other"})), "The storage volume is still in use");
    rejected(one.delete("/1.0/storage-pools/local"), "in use");

    two.write(FILES, "one");
    one.snapshot(DATA, "first")?;
    two.write(FILES, "two");
    rejected(one.put(DATA, json!({"restore": "first"})), "used by running instances");
    copy(&two, "data", json!({}))?;
    let back = json!({"type": "copy", "pool": "other", "name": "copy", "refresh": true});
    rejected(two.post(LOCAL, json!({"name": "data", "source": back})), "used by running instances");
    one.act("web", "kill")?;
    one.put(DATA, json!({"restore": "first"}))?;
    assert_eq!(two.read(FILES), "one");
    one.act("web", "start")?;
    let mut detached = one.get("/1.0/instances/web")?;
    detached["devices"] = json!({});
    one.put("/1.0/instances/web", detached)?;
    assert!(!two.containers.instance("web").unwrap().devices.contains_key("data"));
    one.delete(DATA).map(drop)
}

#[test]
fn a_refresh_replaces_files_and_snapshots_but_not_the_configuration() -> Outcome {
    let [one, two] = cluster()?;
    let refresh = || json!({"refresh": true});
    two.post(LOCAL, json!({"name": "data"}))?;
    two.snapshot(DATA, "old")?;
    // A copy that does not exist is created.
    copy(&one, "data", refresh())?;
    one.snapshot(COPY, "own")?;
    one.patch(COPY, config("user.a", "2"))?;
    two.write(FILES, "three");
    two.snapshot(DATA, "new")?;
    copy(&one, "data", json!({"refresh": true, "volume_only": true}))?;
    assert_eq!(one.read("other/custom/default_copy"), "three");
    assert_eq!(one.snapshots(COPY)?, ["old", "own"]);
    two.write(FILES, "four");
    copy(&one, "data", refresh())?;
    assert_eq!(one.snapshots(COPY)?, ["new", "old"]);
    assert_eq!(one.read("other/custom-snapshots/default_copy/new"), "three");
    assert_eq!(one.read("other/custom/default_copy"), "four");
    assert_eq!(one.get(COPY)?["config"]["user.a"], "2");
    rejected(copy(&one, "data/old", refresh()), "Only volumes can be refreshed");
    Ok(())
}

#[test]
fn volumes_are_renamed_and_moved_with_their_snapshots() -> Outcome {
    let [one, two] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.write(FILES, "one");
    one.snapshot(DATA, "first")?;
    one.write(FILES, "two");
    two.post(&format!("{DATA}/snapshots/first"), json!({"name": "old"}))?;
    let files = &format!("{LOCAL}/files");
    let moved = &format!("{OTHER}/moved");
    two.post(DATA, json!({"name": "files"}))?;
    two.post(files, json!({"name": "moved", "pool": "other"}))?;
    assert_eq!(one.stored(), "other/custom/default_moved other/custom-snapshots/default_moved/old");
    one.on("node2")
        .post(moved, json!({"name": "data", "pool": "local", "source": {"location": "node1"}}))?;
    assert_eq!(
        [two.read(FILES), two.read("local/custom-snapshots/default_data/old")],
        ["two", "one"]
    );
    assert_eq!(two.snapshots(DATA)?, ["old"]);
    two.delete(DATA)?;
    wait_until_eq(|| one.stored() + &two.stored(), "");
    Ok(())
}

/// The limit of the pool keeps the transfer running until it is cancelled.
#[test]
fn a_cancelled_move_leaves_the_volume_at_its_place() -> Outcome {
    let [one, two] = cluster()?;
    let keys = json!({"rsync.compression": "false", "rsync.bwlimit": "256KiB"});
    one.patch("/1.0/storage-pools/local", json!({"config": keys}))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.write(FILES, &"a".repeat(20 << 20));
    let operation =
        one.on("node2").begin("POST", DATA, json!({"source": {"location": "node1"}}))?;
    let url = format!("/1.0/operations/{}", operation["id"].as_str().unwrap());
    wait_until_eq(|| one.get(&url).unwrap()["metadata"].to_string().contains("KiB/s)"), true);
    one.delete(&url)?;
    let cancelled = shared_api::operations::StatusCode::Cancelled as u64;
    assert_eq!(one.wait(operation).unwrap_err().status, cancelled);
    wait_until_eq(|| [one.stored(), two.stored()], [FILES, ""]);
    assert_eq!((one.read(FILES).len(), &one.get(DATA)?["location"]), (20 << 20, &json!("node1")));
    Ok(())
}

#[test]
fn volumes_inherit_the_keys_of_their_pool_and_follow_their_schedule() -> Outcome {
    let [one] = cluster()?;
    let keys = json!({
        "volume.snapshots.pattern": "day%d", "volume.snapshots.schedule": "@daily",
        "volume.security.unmapped": "true",
    });
    one.patch("/1.0/storage-pools/local", json!({"config": keys}))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let shown = one.get(DATA)?;
    for (key, value) in keys.as_object().unwrap() {
        assert_eq!(shown["config"][key.trim_start_matches("volume.")], *value);
    }
    one.launch("web", disk("data"))?;
    assert_eq!(one.containers.instance("web").unwrap().devices["data"]["shift"], "false");
    one.snapshot(DATA, "")?;
    one.post("/internal/test/minute?time=2100-01-01T00:00:00Z", json!({}))?;
    assert_eq!(one.snapshots(DATA)?, ["day0", "day1"]);
    Ok(())
}

#[test]
fn the_sizes_of_volumes_count_towards_the_limit_of_their_project() -> Outcome {
    let [one, two] = cluster()?;
    let small = one.create_project("small", json!({"limits.disk": "30MiB"}))?;
    let text = "Reached maximum aggregate value \"30MiB\" for \"limits.disk\" in project \"small\"";
    small.on("node2").post(LOCAL, block("data", "20MiB"))?;
    rejected(small.post(OTHER, block("more", "20MiB")), text);
    rejected(small.post(OTHER, json!({"name": "more"})), "has no \"size\" config set");
    rejected(small.patch(DATA, config("size", "40MiB")), text);
    assert_eq!(small.get(DATA)?["config"]["size"], "20MiB");
    assert_eq!(two.path("local/custom/small_data/root.img").metadata().unwrap().len(), 20 << 20);
    assert_eq!(one.stored(), "");
    Ok(())
}

#[test]
fn block_volumes_keep_their_data_and_never_shrink() -> Outcome {
    let [one, two] = cluster()?;
    let write = |text: &str| {
        let file = fs::File::options().write(true).open(one.path(FILES).join("root.img"));
        file.unwrap().write_all(text.as_bytes()).unwrap();
    };
    let read = || {
        let mut file = fs::File::open(two.path("other/custom/default_copy/root.img")).unwrap();
        let mut start = [0; 3];
        file.read_exact(&mut start).unwrap();
        (start, file.metadata().unwrap().len())
    };
    one.post(LOCAL, block("data", "2MiB"))?;
    rejected(
        one.on("node1").init("web", disk("data")),
        "block volumes cannot be used on containers",
    );
    rejected(one.patch(DATA, config("size", "1MiB")), "Block volumes cannot be shrunk");
    write("one");
    one.snapshot(DATA, "first")?;
    copy(&two, "data", json!({}))?;
    one.patch(DATA, config("size", "3MiB"))?;
    write("two");
    rejected(copy(&two, "data", json!({"refresh": true})), "The copy is smaller");
    two.patch(COPY, config("size", "3MiB"))?;
    copy(&two, "data", json!({"refresh": true}))?;
    assert_eq!(read(), (*b"two", 3 << 20));
    two.put(COPY, json!({"restore": "first"}))?;
    assert_eq!(read(), (*b"one", 3 << 20));
    assert_eq!(two.get(&format!("{COPY}/snapshots/first"))?["content_type"], "block");
    one.post(LOCAL, json!({"name": "files"}))?;
    rejected(copy(&two, "files", json!({"refresh": true})), "different content types");
    // The default size is 10 GiB.
    two.patch(COPY, config("size", "11GiB"))?;
    rejected(two.patch(COPY, config("size", "")), "Block volumes cannot be shrunk");
    Ok(())
}

#[test]
fn a_pool_with_unknown_volumes_is_not_deleted() -> Outcome {
    let [one, mut two, three] = cluster()?;
    let pool = "/1.0/storage-pools/other";
    let unknown = "other/custom/default_a";
    fs::create_dir(three.path(unknown)).unwrap();
    three.write(unknown, "a");
    for member in [&one, &three] {
        rejected(member.delete(pool), unknown);
        assert_eq!(member.get(pool)?["status"], "Created");
    }

    // A restored database can contain a deletion that has begun.
    two.stop(lxd_server::daemon::StopReason::Restart);
    let query = "UPDATE storage_pools SET state = 3 WHERE name = 'other'";
    one.post("/internal/sql", json!({"database": "global", "query": query}))?;
    two.start();
    wait_until_eq(|| one.get("/1.0/storage-pools"), Ok(json!(["/1.0/storage-pools/local"])));
    assert_eq!(three.read(unknown), "a");
    Ok(())
}

#[test]
fn volumes_are_copied_refreshed_and_moved_between_projects() -> Outcome {
    let [one] = cluster()?;
    let shop = one.create_project("shop", json!({}))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.snapshot(DATA, "first")?;
    for (text, refresh) in [("one", false), ("second", true)] {
        one.write(FILES, text);
        copy(&shop, "data", json!({"project": "default", "refresh": refresh}))?;
        assert_eq!(one.read("other/custom/shop_copy"), text);
    }
    one.post(DATA, json!({"name": "data", "project": "shop"}))?;
    assert_eq!(one.read("local/custom/shop_data"), "second");
    assert_eq!([shop.snapshots(COPY)?, shop.snapshots(DATA)?], [["first"]; 2]);
    rejected(one.get(DATA), "not found");
    Ok(())
}

#[test]
fn snapshots_of_instances_are_read_only_volumes() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").init("web", json!({}))?;
    one.snapshot("/1.0/instances/web", "first")?;
    two.post(LOCAL, json!({"name": "web"}))?;
    two.snapshot(&format!("{LOCAL}/web"), "other")?;

    let all = "/1.0/storage-pools/local/volumes/container";
    let first = format!("{all}/web/snapshots/first");
    let url = format!("{first}?target=node2");
    assert_eq!(one.get(all)?, json!([format!("{all}/web?target=node2"), url]));
    assert_eq!(one.get(&format!("{all}/web/snapshots"))?, json!([first]));
    assert_eq!(one.get(&first)?["name"], "first");
    rejected(one.get(&format!("{all}/web/snapshots/other")), "not found");

    let listed = one.get(&format!("{all}?recursion=1"))?;
    assert_eq!(listed[1]["name"], "web/first");
    assert_eq!(listed[1]["config"], json!({}));
    assert_eq!(listed[1]["used_by"], json!(["/1.0/instances/web/snapshots/first"]));

    let read_only = "cannot be changed with the storage API";
    rejected(one.put(&first, json!({"description": "new"})), read_only);
    rejected(one.post(&first, json!({"name": "new"})), read_only);
    rejected(one.delete(&first), read_only);
    assert_eq!(one.snapshots("/1.0/instances/web")?, ["first"]);
    Ok(())
}
