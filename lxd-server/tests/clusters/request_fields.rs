//! Fields and headers of LXD's requests, which must be honoured or rejected by name.

use super::evacuation::change;
use super::*;

const WEB: &str = "/1.0/instances/web";

#[test]
fn a_restore_can_skip_the_instances() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    one.on("node2").launch("pinned", config("cluster.evacuate", "stop"))?;
    change(&one, "node2", "evacuate", "")?;

    rejected(change(&one, "node2", "restore", "skipp"), "Invalid restore mode");
    assert_eq!(one.get("/1.0/cluster/members/node2")?["status"], "Evacuated");

    for mode in ["skip", ""] {
        change(&one, "node2", "restore", mode)?;
        assert_eq!(one.get("/1.0/cluster/members/node2")?["status"], "Online");
        assert_eq!(one.places(), "pinned Stopped node2, web Running node1");
    }
    Ok(())
}

#[test]
fn force_evacuates_a_member_that_the_quorum_needs() -> Outcome {
    let [one, _two] = cluster()?;
    change(&one, "node2", "evacuate", "")?;
    rejected(change(&one, "node1", "evacuate", ""), "no majority");

    let request = json!({"action": "evacuate", "force": true});
    one.begin("POST", "/1.0/cluster/members/node1/state", request)?;
    assert_eq!(one.get("/1.0/cluster/members/node1")?["status"], "Evacuated");
    change(&one, "node1", "restore", "")
}

#[test]
fn fields_of_missing_features_are_rejected_by_name() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node2").init("web", json!({}))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let backups = &format!("{WEB}/backups");
    one.post(backups, json!({"version": 0}))?;
    one.post(backups, json!({"version": 1}))?;

    for (method, url, field, value) in [
        ("PATCH", WEB, "architecture", json!("s390x")),
        ("POST", WEB, "override_snapshot_profiles", json!(true)),
        ("POST", backups, "version", json!(2)),
        ("POST", &format!("{LOCAL}/data/backups"), "version", json!(2)),
        ("POST", "/1.0/networks/lan/load-balancers", "ports", json!([{"target_pool": "web"}])),
    ] {
        rejected(one.call(method, url, json!({field: value})), field);
    }
    for (url, field, value) in [
        ("/1.0/images", "copy_aliases", json!(true)),
        ("/1.0/images", "image_registry", json!("ubuntu")),
        ("/1.0/instances", "image_registry", json!("ubuntu")),
        ("/1.0/instances", "override_snapshot_profiles", json!(true)),
        ("/1.0/instances", "project", json!("other")),
    ] {
        let source = json!({"type": "image", "alias": client::IMAGE, field: value});
        rejected(one.post(url, json!({"source": source})), &format!("source.{field}"));
    }
    Ok(())
}

#[test]
fn a_new_project_gets_its_pool_and_network() -> Outcome {
    let [one] = network_rows::without_tasks()?;
    network_rows::add(&one, "lan", "bridge", "");
    let create = |mut request: Value| {
        request["name"] = "team".into();
        one.post("/1.0/projects", request)
    };

    rejected(create(json!({"storage": "nope"})), "pool not found");
    rejected(create(json!({"network": "nope"})), "nope");
    let inheriting = json!({"storage": "local", "config": {"features.profiles": "false"}});
    rejected(create(inheriting), "need features.profiles");

    create(json!({"storage": "other", "network": "lan"}))?;
    let devices = &one.project("team").get("/1.0/profiles/default")?["devices"];
    assert_eq!([&devices["root"]["pool"], &devices["eth0"]["network"]], ["other", "lan"]);
    Ok(())
}

#[test]
fn a_project_is_created_together_with_its_profile_or_not_at_all() -> Outcome {
    let [one] = cluster()?;
    let create = |processes: &str| {
        let profile = config("limits.processes", processes);
        one.post("/1.0/projects", json!({"name": "team", "storage": "other", "profile": profile}))
    };

    rejected(create("-5"), "limits.processes");
    create("50")?;
    let profile = one.project("team").get("/1.0/profiles/default")?;
    assert_eq!(profile["config"]["limits.processes"], "50");
    assert_eq!(profile["devices"]["root"]["pool"], "other");
    Ok(())
}

#[test]
fn a_pool_with_the_keys_of_its_members_is_created_on_all_or_none() -> Outcome {
    const POOLS: &str = "/1.0/storage-pools";
    let [one, two] = cluster()?;
    let request = |keys: Value| json!({"name": "new", "driver": "dir", "member_config": keys});
    let source = two.path("elsewhere");
    let own = request(json!({"node2": {"source": source}}));

    rejected(one.on("node1").post(POOLS, own.clone()), "member_config");
    rejected(one.post(POOLS, request(json!({"nope": {}}))), "Member nope");
    rejected(one.post(POOLS, own.clone()), "elsewhere");
    rejected(one.get(&format!("{POOLS}/new")), "not found");
    assert!(!one.path("new").exists());

    let inside = two.path("new");
    std::fs::create_dir(&inside).unwrap();
    one.post(POOLS, request(json!({"node2": {"source": inside}})))?;
    let created = one.on("node2").get(&format!("{POOLS}/new"))?;
    assert_eq!(created["config"]["source"], json!(inside));

    rejected(one.post(POOLS, own), "already exists");
    assert_eq!(one.get(&format!("{POOLS}/new"))?["status"], "Created");
    Ok(())
}

#[test]
fn a_new_instance_that_does_not_start_is_only_deleted_on_request() -> Outcome {
    let [one] = cluster()?;
    let request = json!({"start": true, "delete_on_failed_start": true});
    one.init("web", request.clone())?;

    one.containers.set_fault(Some(Fault::Start));
    let kept = one.init("kept", json!({"start": true})).unwrap_err();
    assert_eq!(one.init("gone", request).unwrap_err().text, kept.text.replace("kept", "gone"));
    one.get("/1.0/instances/kept")?;
    one.get("/1.0/instances/web")?;
    rejected(one.get("/1.0/instances/gone"), "not found");
    Ok(())
}

#[test]
fn a_migration_is_never_deleted_after_a_failed_start() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;

    let source = json!({"type": "migration", "mode": "push", "refresh": true});
    let request =
        json!({"name": "web", "source": source, "start": true, "delete_on_failed_start": true});
    rejected(one.post("/1.0/instances", request), "cannot have \"delete_on_failed_start\"");
    assert_eq!(one.places(), "web Stopped node1");
    Ok(())
}

#[test]
fn the_snapshot_of_a_volume_gets_its_description() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data", "description": "volume"}))?;
    one.post(&format!("{LOCAL}/data/snapshots"), json!({"description": "snapshot"}))?;
    assert_eq!(one.get(&format!("{LOCAL}/data/snapshots/snap0"))?["description"], "snapshot");
    Ok(())
}

#[test]
fn null_removes_a_device() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({"devices": {"a": {"type": "none"}, "b": {"type": "none"}}}))?;
    one.patch(WEB, json!({"devices": {"a": null}}))?;
    assert_eq!(one.get(WEB)?["devices"], json!({"b": {"type": "none"}}));
    Ok(())
}

#[test]
fn an_import_applies_the_devices_of_lxds_client() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    let file = one.export(WEB, "b")?;
    let import =
        |devices| one.with_header("x-lxd-devices", devices).import("/1.0/instances", "new", &file);

    rejected(import("root=1"), "X-LXD-devices");
    import("eth9=type%3Dnone%26user.note%3Da%2B%2526%2Bb")?;
    let device = &one.get("/1.0/instances/new")?["devices"]["eth9"];
    assert_eq!(*device, json!({"type": "none", "user.note": "a & b"}));
    Ok(())
}

#[test]
fn bearer_identities_are_announced_but_not_for_the_guest_api() -> Outcome {
    let [one] = cluster()?;
    assert!(one.get("/1.0")?["api_extensions"].to_string().contains("auth_bearer_devlxd"));

    let request = json!({"name": "csi", "type": "DevLXD token bearer"});
    rejected(one.post("/1.0/auth/identities/bearer", request), "DevLXD token bearer");
    Ok(())
}
