//! Snapshots and copies of instances.

use super::*;

const WEB: &str = "/1.0/instances/web";
const ROOT: &str = "local/containers/web/rootfs";

#[test]
fn snapshots_are_taken_restored_renamed_and_deleted() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    two.write(ROOT, "one");
    one.snapshot(WEB, "")?;
    one.patch(WEB, config("user.phase", "two"))?;
    two.write(ROOT, "two");
    one.snapshot(WEB, "second")?;
    assert_eq!(one.snapshots(WEB)?, ["second", "snap0"]);

    // The running instance is restarted with the old files and configuration.
    two.containers.take_calls();
    one.put(WEB, json!({"restore": "snap0"}))?;
    assert_eq!([two.read(ROOT), one.key("web", "user.phase")?], ["one", ""]);
    assert_eq!(two.containers.take_calls(), ["start web"]);
    one.act("web", "kill")?;
    one.put(WEB, json!({"restore": "second"}))?;
    assert_eq!([two.read(ROOT), one.key("web", "user.phase")?], ["two", "two"]);
    assert_eq!(one.places(), "web Stopped node2");

    one.post(&format!("{WEB}/snapshots/second"), json!({"name": "last"}))?;
    one.delete(&format!("{WEB}/snapshots/snap0"))?;
    one.post(WEB, json!({"name": "app"}))?;
    assert_eq!(
        one.get("/1.0/instances/app/snapshots")?,
        json!(["/1.0/instances/app/snapshots/last"])
    );
    one.put("/1.0/instances/app", json!({"restore": "last"}))?;
    assert_eq!(two.stored(), "local/containers/app local/containers-snapshots/app/last");
    one.delete("/1.0/instances/app")?;
    assert_eq!(two.stored(), "");
    Ok(())
}

#[test]
fn invalid_requests_for_snapshots_have_the_errors_of_lxd() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    one.snapshot(WEB, "last")?;
    let missing = "Failed to fetch snapshot \"nope\" of instance \"web\" in project \"default\": \
                   InstanceSnapshot not found";
    let stateful = "Stateful snapshots are not supported by this server";
    for (method, path, body, status, text) in [
        ("GET", "/nope", json!({}), 404, missing),
        ("DELETE", "/nope", json!({}), 404, missing),
        ("POST", "/last", json!({"name": "last"}), 409, "Name 'web/last' already in use"),
        ("POST", "/last", json!({}), 400, "Response was missing `name`"),
        ("POST", "", json!({"name": "a/b"}), 400, "Invalid snapshot name: Cannot contain \"/\""),
        ("POST", "", json!({"stateful": true}), 400, stateful),
    ] {
        let failure = one.begin(method, &format!("{WEB}/snapshots{path}"), body).unwrap_err();
        assert_eq!((failure.status, failure.text.as_str()), (status, text));
    }
    Ok(())
}

#[test]
fn a_restart_takes_the_snapshot_of_a_startup_schedule() -> Outcome {
    let [one] = cluster()?;
    one.launch("web", config("snapshots.schedule", "@startup"))?;

    one.put(&format!("{WEB}/state"), json!({"action": "restart", "force": true}))?;
    assert_eq!(one.snapshots(WEB)?, ["snap0", "snap1"]);
    Ok(())
}

#[test]
fn only_put_removes_the_expiry_of_a_snapshot() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    one.snapshot(WEB, "last")?;
    let last = &format!("{WEB}/snapshots/last");
    let never = "0001-01-01T00:00:00Z";
    assert_eq!(one.get(last)?["expires_at"], never);
    let later = "2100-01-02T03:04:05Z";
    one.patch(last, json!({"expires_at": later}))?;
    one.patch(last, json!({}))?;
    assert_eq!(one.get(last)?["expires_at"], later);
    one.put(last, json!({}))?;
    assert_eq!(one.get(last)?["expires_at"], never);
    Ok(())
}

#[test]
fn copies_are_independent_instances() -> Outcome {
    let [one, two] = cluster()?;
    one.patch(
        "/1.0/profiles/default",
        json!({"devices": {"eth0": {"type": "nic", "nictype": "p2p"}}}),
    )?;
    one.on("node2").launch("web", json!({}))?;
    two.write(ROOT, "one");
    one.snapshot(WEB, "first")?;
    two.write(ROOT, "two");
    one.copy("web", "all", json!({}))?;
    one.copy("web/first", "old", json!({}))?;
    one.copy("web", "alone", json!({"instance_only": true}))?;
    rejected(one.on("node1").copy("web", "live", json!({"live": true})), "live migration");
    rejected(one.copy("old/nope", "new", json!({})), "not found");
    // The original was only paused while it was copied.
    assert_eq!(
        one.places(),
        "all Stopped node2, alone Stopped node2, old Stopped node2, web Running node2"
    );
    one.act("web", "kill")?;
    one.delete(WEB)?;
    for (name, phase, snapshots) in [("all", "two", 1), ("old", "one", 0), ("alone", "two", 0)] {
        assert_eq!(two.read(&format!("local/containers/{name}/rootfs")), phase);
        assert_eq!(one.snapshots(&format!("/1.0/instances/{name}"))?.len(), snapshots);
    }
    let address = one.key("all", "volatile.eth0.hwaddr")?;
    one.put("/1.0/instances/all", json!({"restore": "first"}))?;
    assert!(one.key("all", "volatile.eth0.hwaddr")? == address && address.starts_with("00:16:3e"));
    assert_eq!(two.read("local/containers/all/rootfs"), "one");
    one.act("all", "start")?;
    one.act("old", "start")
}

#[test]
fn an_export_of_a_missing_pool_is_imported_into_that_of_the_default_profile() -> Outcome {
    let [one] = cluster()?;
    let root = json!({"type": "disk", "path": "/", "pool": "other"});
    one.init("web", json!({"devices": {"root": root}}))?;
    one.snapshot(WEB, "")?;
    let file = one.export(WEB, "b")?;
    one.delete(WEB)?;
    one.delete("/1.0/storage-pools/other")?;

    one.import("/1.0/instances", "web", &file)?;
    one.put(WEB, json!({"restore": "snap0"}))?;
    assert_eq!(one.get(WEB)?["devices"]["root"]["pool"], "local");
    Ok(())
}

#[test]
fn a_refresh_replaces_the_files_and_snapshots_of_a_stopped_copy() -> Outcome {
    let [one, two] = cluster()?;
    let refresh = || one.copy("web", "copy", json!({"refresh": true}));
    one.on("node2").init("web", json!({}))?;
    one.snapshot(WEB, "common")?;
    one.on("node1").copy("web", "copy", json!({"refresh": true}))?;
    one.snapshot("/1.0/instances/copy", "own")?;
    two.write(ROOT, "one");
    one.snapshot(WEB, "new")?;
    two.write(ROOT, "two");
    one.act("copy", "start")?;
    rejected(refresh(), "Instance is running");
    one.act("copy", "stop")?;
    refresh()?;
    assert_eq!(one.snapshots("/1.0/instances/copy")?, ["common", "new"]);
    assert_eq!(one.read("local/containers-snapshots/copy/new/rootfs"), "one");
    assert_eq!(one.read("local/containers/copy/rootfs"), "two");
    assert!(!one.path("local/containers/copy/rootfs/halted").exists());
    Ok(())
}
