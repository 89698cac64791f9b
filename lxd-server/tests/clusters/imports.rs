//! Exports with the keys and the index of Incus and of later releases of LXD.

use super::substitutes::import;
use super::*;
use axum::body::Bytes;
use host::programs::Program;
use std::fs;

const WEB: &str = "/1.0/instances/web";
const NEW: &str = "/1.0/instances/new";
const UUID: &str = "a4abedf7-e0d9-4052-99b1-c3acbe91352e";

/// Exports an instance or a volume with a new snapshot, and edits the configuration in the index.
fn export(client: &Client, url: &str, edit: impl FnOnce(&mut Value)) -> Outcome<Bytes> {
    client.snapshot(url, "snap0")?;
    Ok(with_index(client, &client.export(url, "b")?, |index| edit(&mut index["config"])))
}

/// Edits the index of an export.
pub(super) fn with_index(client: &Client, export: &Bytes, edit: impl FnOnce(&mut Value)) -> Bytes {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("export");
    let tar = |mode: &str| {
        let program = Program::new("tar").arg(mode).arg(&file).arg("-C").arg(dir.path());
        client.block_on(program.arg("backup").run()).unwrap();
    };

    fs::write(&file, export).unwrap();
    tar("-xf");

    let path = dir.path().join("backup/index.yaml");
    let mut index: Value = shared_api::yaml::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
    edit(&mut index);
    fs::write(&path, format!("{index:#}")).unwrap();

    tar("-cf");
    fs::read(&file).unwrap().into()
}

#[test]
fn foreign_keys_of_an_instance_are_dropped_or_reported_together() -> Outcome {
    let [one] = cluster()?;
    one.init("web", config("user.a", "b"))?;
    let file = export(&one, WEB, |described| {
        for part in ["/container", "/snapshots/0"] {
            let part = described.pointer_mut(part).unwrap();
            part["config"]["volatile.bus.mode"] = "persistent".into();
            part["config"]["volatile.apply_template"] = "create".into();
            part["config"]["boot.host_shutdown_action"] = "stop".into();
            part["config"]["migration.stateful"] = "true".into();
            part["devices"] = json!({
                "eth0": {"type": "nic", "nictype": "p2p", "attached": "true"},
                "tpm": {"type": "tpm", "path": "/dev/tpm0"},
            });
        }
    })?;

    let options = "--config boot.host_shutdown_action= --config migration.stateful= --device eth0,attached= --device tpm,type=none";
    rejected(import(&one, "new", &file, json!({})), options);

    let overrides = json!({
        "config": {"boot.host_shutdown_action": "", "migration.stateful": ""},
        "devices": {"eth0": {"attached": ""}, "tpm": {"type": "none"}},
    });
    let notes = import(&one, "new", &file, overrides)?;
    assert!(notes[0].as_str().unwrap().ends_with(": volatile.bus.mode"), "{notes}");
    assert!(notes[1].as_str().unwrap().contains("boot.host_shutdown_action"), "{notes}");

    one.put(NEW, json!({"restore": "snap0"}))?;
    assert_eq!(one.key("new", "user.a")?, "b");
    Ok(())
}

#[test]
fn snapshots_follow_the_devices_and_profiles_of_an_import() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.init("web", json!({}))?;
    let file = export(&one, WEB, |described| {
        for (part, path) in [("/container", "/new"), ("/snapshots/0", "/old")] {
            let part = described.pointer_mut(part).unwrap();
            part["profiles"] = json!(["default", "former"]);
            part["devices"] = json!({
                "data": {"type": "disk", "pool": "former", "source": "data", "path": path},
                "eth0": {"type": "nic", "network": "incusbr0"},
            });
        }
    })?;

    // The snapshot keeps the option in which it has differed from the instance.
    let data = json!({"pool": "local", "source": "data", "path": "/other"});
    let devices = json!({"data": data, "eth0": {"type": "none"}});
    import(&one, "new", &file, json!({"devices": devices, "profiles": ["default"]}))?;
    one.put(NEW, json!({"restore": "snap0"}))?;

    let restored = one.get(NEW)?;
    assert_eq!(restored["profiles"], json!(["default"]));
    assert_eq!(restored["devices"]["eth0"], json!({"type": "none"}));
    assert_eq!(restored["devices"]["data"]["pool"], "local");
    assert_eq!(restored["devices"]["data"]["path"], "/old");
    Ok(())
}

#[test]
fn foreign_keys_of_a_volume_are_dropped() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let file = export(&one, &format!("{LOCAL}/data"), |described| {
        let keys = json!({"volatile.uuid": UUID, "zfs.block_mode": "true", "initial.uid": "1", "user.a": "b"});
        described["volume"]["config"] = keys.clone();
        described["volume_snapshots"][0]["config"] = keys;
    })?;

    one.import(LOCAL, "new", &file)?;
    for path in ["new", "new/snapshots/snap0"] {
        assert_eq!(one.get(&format!("{LOCAL}/{path}"))?["config"], json!({"user.a": "b"}));
    }
    Ok(())
}

#[test]
fn version_2_of_the_index_is_read() -> Outcome {
    let [one] = cluster()?;
    let to_version_2 = |described: &mut Value| {
        let mut own = described["volume"].take();
        own["snapshots"] = described["volume_snapshots"].take();
        let attached = json!({"name": "web", "type": "custom", "snapshots": [{"name": "other"}]});
        *described = json!({
            "version": 2,
            "instance": described["container"],
            "snapshots": described["snapshots"],
            "pools": [described["pool"]],
            "volumes": [attached, own],
        });
    };

    one.post(LOCAL, json!({"name": "data", "config": {"user.a": "b"}}))?;
    one.import(LOCAL, "new", &export(&one, &format!("{LOCAL}/data"), to_version_2)?)?;
    for path in ["new", "new/snapshots/snap0"] {
        assert_eq!(one.get(&format!("{LOCAL}/{path}"))?["config"], json!({"user.a": "b"}));
    }

    one.init("web", config("user.a", "c"))?;
    import(&one, "new", &export(&one, WEB, to_version_2)?, json!({}))?;
    one.put(NEW, json!({"restore": "snap0"}))?;
    assert_eq!(one.key("new", "user.a")?, "c");
    Ok(())
}

#[test]
fn a_later_version_of_the_index_is_rejected() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;

    let file = export(&one, WEB, |described: &mut Value| described["version"] = 3.into())?;
    rejected(import(&one, "new", &file, json!({})), "Version 3 is not supported");
    Ok(())
}

#[test]
fn an_unknown_format_of_the_index_is_rejected() -> Outcome {
    const REMEDY: &str = "--export-version 1";
    let [one] = cluster()?;
    let unknown = |described: &mut Value| *described = json!({"unknown": described.take()});

    one.post(LOCAL, json!({"name": "data"}))?;
    let file = export(&one, &format!("{LOCAL}/data"), unknown)?;
    rejected(one.import(LOCAL, "new", &file), REMEDY);

    one.init("web", json!({}))?;
    rejected(import(&one, "new", &export(&one, WEB, unknown)?, json!({})), REMEDY);
    Ok(())
}

#[test]
fn snapshots_without_a_description_are_not_lost() -> Outcome {
    const ERROR: &str = "does not describe the snapshot \"snap0\"";
    let [one] = cluster()?;

    one.post(LOCAL, json!({"name": "data"}))?;
    let file = export(&one, &format!("{LOCAL}/data"), |all| all["volume_snapshots"] = json!([]))?;
    rejected(one.import(LOCAL, "new", &file), ERROR);

    one.init("web", json!({}))?;
    let file = export(&one, WEB, |all| all["snapshots"] = json!([]))?;
    rejected(import(&one, "new", &file, json!({})), ERROR);
    Ok(())
}
