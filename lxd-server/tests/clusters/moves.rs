//! Instances that move to other members and pools, or are copied there.

use super::*;
use host::instance::Ending;
use lxd_workloads::instances::state;

const WEB: &str = "/1.0/instances/web";

/// Creates the instance `web` on a member, with the phase `two` and the snapshot `first` with the phase `one`.
fn create_web(owner: &Member) -> Outcome {
    let nic = json!({"devices": {"eth0": {"type": "nic", "nictype": "p2p"}}});
    owner.on(&owner.ctx().events.location()).init("web", nic)?;
    owner.write("local/containers/web/rootfs", "one");
    owner.snapshot(WEB, "first")?;
    owner.write("local/containers/web/rootfs", "two");
    Ok(())
}

/// Checks that the instance from [`create_web`] is complete at a place, and that no other place has any data.
#[track_caller]
fn check(members: &[Member], name: &str, node: &str, pool: &str) {
    let volume = format!("{pool}/containers/{name}");
    let snapshot = format!("{pool}/containers-snapshots/{name}/first");
    for member in members {
        let shown = member.get(&format!("/1.0/instances/{name}?recursion=1")).unwrap();
        assert_eq!(shown["location"], node);
        for part in [&shown, &shown["snapshots"][0]] {
            assert_eq!(part["expanded_devices"]["root"]["pool"], pool, "{part}");
        }
        if member.ctx().events.location() != node {
            wait_until_eq(|| member.stored(), "");
            continue;
        }
        wait_until_eq(|| member.stored(), format!("{volume} {snapshot}"));
        assert_eq!(
            [&volume, &snapshot].map(|part| member.read(&format!("{part}/rootfs"))),
            ["two", "one"]
        );
    }
}

#[test]
fn stopped_instances_move_to_other_members_and_pools() -> Outcome {
    let members = cluster::<3>()?;
    let [one, two, _] = &members;
    create_web(two)?;
    let address = one.key("web", "volatile.eth0.hwaddr")?;
    one.on("node3").relocate("web", json!({}))?;
    check(&members, "web", "node3", "local");
    one.relocate("web", json!({"name": "app", "pool": "other"}))?;
    check(&members, "app", "node3", "other");
    one.on("node1").relocate("app", json!({}))?;
    check(&members, "app", "node1", "other");
    one.on("node2").relocate("app", json!({"name": "web", "pool": "local"}))?;
    check(&members, "web", "node2", "local");
    assert!(one.key("web", "volatile.eth0.hwaddr")? == address && address.starts_with("00:16:3e"));
    one.on("node1").relocate("web", json!({"instance_only": true}))?;
    assert_eq!((one.snapshots(WEB)?.len(), one.stored().as_str()), (0, "local/containers/web"));
    assert_eq!(one.places(), "web Stopped node1");
    Ok(())
}

#[test]
fn impossible_moves_change_nothing() -> Outcome {
    let members = cluster::<2>()?;
    let [one, two] = &members;
    create_web(one)?;
    one.act("web", "start")?;
    rejected(one.on("node1").relocate("web", json!({})), "Target must be different");
    rejected(one.on("node9").relocate("web", json!({})), "Failed to get target node");
    let away = one.on("node2");
    rejected(
        away.relocate("web", json!({"live": true})),
        "Unable to perform container live migration",
    );
    rejected(away.relocate("web", json!({"project": "other"})), "Project not found");
    rejected(away.relocate("web", json!({"pool": "nope"})), "pool");
    // The database does not list this directory.
    let unknown = two.path("local/containers/web");
    std::fs::create_dir(&unknown).unwrap();
    two.write("local/containers/web", "unknown");
    rejected(away.relocate("web", json!({})), "lxd recover");
    assert_eq!(two.read("local/containers/web"), "unknown");
    std::fs::remove_dir_all(unknown).unwrap();
    assert_eq!(
        (one.containers.take_calls(), one.places()),
        (vec!["start web".into()], "web Running node1".into())
    );
    check(&members, "web", "node1", "local");
    Ok(())
}

#[test]
fn a_running_instance_restarts_at_its_new_place_with_its_last_changes() -> Outcome {
    let members = cluster::<2>()?;
    let [one, two] = &members;
    create_web(one)?;
    one.act("web", "start")?;
    one.on("node2").relocate("web", json!({}))?;
    assert_eq!(one.containers.take_calls(), ["start web", "halt web"]);
    assert!(two.path("local/containers/web/rootfs/halted").exists());
    check(&members, "web", "node2", "local");
    one.relocate("web", json!({"pool": "other"}))?;
    assert_eq!(two.containers.take_calls(), ["start web", "halt web", "start web"]);
    check(&members, "web", "node2", "other");
    assert_eq!(one.places(), "web Running node2");
    assert!(!one.containers.has_reservations());
    Ok(())
}

#[test]
fn an_instance_starts_again_if_the_daemon_restarts_during_its_shutdown() -> Outcome {
    let [mut one] = cluster()?;
    one.launch("web", json!({}))?;
    one.containers.set_fault(Some(Fault::Halt));
    one.containers.take_calls();
    one.begin("POST", WEB, json!({"migration": true, "pool": "other"}))?;
    wait_until_eq(|| one.containers.take_calls(), ["halt web"]);
    one.restart();
    wait_until_eq(|| one.containers.take_calls(), ["halt web"]);
    one.containers.exit("web", Ending::Stop);
    wait_until_eq(|| one.containers.take_calls(), ["start web"]);
    Ok(())
}

#[test]
fn an_instance_that_has_to_leave_is_not_killed_without_a_timeout() -> Outcome {
    let [mut one] = cluster()?;
    one.launch("web", json!({}))?;
    one.containers.set_fault(Some(Fault::Halt));

    let id = one.containers.instance("web").unwrap().id;
    let stop = state::stop_within(one.ctx(), id, std::time::Duration::from_millis(50));
    let error = one.block_on(Box::pin(stop)).unwrap_err().to_string();
    assert!(error.contains("\"web\" has not shut down"), "{error}");
    assert_eq!(one.places(), "web Running node1");

    // The instance still counts as running.
    one.reset();
    assert_eq!(one.places(), "web Running node1");
    Ok(())
}

#[test]
fn a_failed_move_does_not_restart_an_instance_that_has_ignored_an_interrupted_stop() -> Outcome {
    let [mut one] = cluster()?;
    one.launch("web", json!({}))?;
    one.containers.set_fault(Some(Fault::Halt));
    one.containers.take_calls();
    one.begin("PUT", &format!("{WEB}/state"), json!({"action": "stop"}))?;
    wait_until_eq(|| one.containers.take_calls(), ["halt web"]);
    one.restart();
    one.containers.set_fault(None);
    // The database does not list this directory.
    std::fs::create_dir_all(one.path("other/containers/web")).unwrap();
    one.write("other/containers/web", "unknown");
    rejected(one.relocate("web", json!({"pool": "other"})), "lxd recover");
    assert_eq!((one.containers.take_calls(), one.places()), (vec![], "web Running node1".into()));
    Ok(())
}

#[test]
fn an_instance_that_does_not_start_at_its_new_place_returns() -> Outcome {
    let members = cluster::<2>()?;
    let [one, two] = &members;
    create_web(one)?;
    one.act("web", "start")?;
    two.containers.set_fault(Some(Fault::Start));
    rejected(one.on("node2").relocate("web", json!({})), "does not start at its new place");
    assert_eq!(one.containers.take_calls(), ["start web", "halt web", "start web"]);
    check(&members, "web", "node1", "local");
    assert!(!two.containers.has_reservations());
    two.containers.set_fault(None);
    one.on("node2").relocate("web", json!({}))?;
    assert_eq!(one.places(), "web Running node2");
    Ok(())
}

#[test]
fn instances_and_snapshots_are_copied_to_other_members_and_pools() -> Outcome {
    let [one, two] = cluster()?;
    create_web(&two)?;
    let root = json!({"root": {"type": "disk", "path": "/", "pool": "other"}});
    for (name, source) in [("copy", "web"), ("old", "web/first")] {
        let request =
            json!({"name": name, "devices": root, "source": {"type": "copy", "source": source}});
        one.on("node1").post("/1.0/instances", request)?;
        one.act(name, "start")?;
    }
    assert_eq!(one.read("other/containers/old/rootfs"), "one");
    assert_eq!(one.read("other/containers/copy/rootfs"), "two");

    // The snapshots of a copy belong to the pool of the copy.
    one.put("/1.0/instances/copy", json!({"restore": "first"}))?;
    assert_eq!(one.read("other/containers/copy/rootfs"), "one");
    let copy = one.get("/1.0/instances/copy?recursion=1")?;
    for shown in [&copy, &copy["snapshots"][0]] {
        assert_eq!(shown["expanded_devices"]["root"]["pool"], "other", "{shown}");
    }
    Ok(())
}

#[test]
fn backups_move_with_their_instance_or_volume() -> Outcome {
    let [one, two] = cluster()?;
    let local = &format!("{LOCAL}/data");
    let other = &format!("{OTHER}/data");
    one.on("node1").launch("web", json!({}))?;
    one.post(LOCAL, json!({"name": "data"}))?;
    for url in [WEB, local] {
        one.post(
            &format!("{url}/backups"),
            json!({"name": "a b", "expires_at": "2100-01-01T00:00:00Z"}),
        )?;
    }
    let describe = |url: &str| {
        let file = one
            .send(one.request("GET", &format!("{url}/backups/a%20b/export")), Default::default());
        (one.get(&format!("{url}/backups?recursion=1")).unwrap(), file.unwrap())
    };
    let instance = describe(WEB);
    let volume = describe(local);
    one.on("node2").relocate("web", json!({}))?;
    assert_eq!(describe(WEB), instance);
    one.act("web", "kill")?;
    one.on("node1").relocate("web", json!({"pool": "other"}))?;
    assert_eq!(describe(WEB), instance);
    one.post(local, json!({"pool": "other"}))?;
    assert_eq!(describe(other), volume);
    one.on("node2").post(other, json!({"pool": "local", "source": {"location": "node1"}}))?;
    assert_eq!(describe(local), volume);
    wait_until_eq(|| [&one, &two].map(|member| member.count_files("backups", "backup")), [1, 1]);
    Ok(())
}
