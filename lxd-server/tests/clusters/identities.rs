//! The values that tell instances apart: addresses, the UUID, and the id for cloud-init.

use super::*;

const CLOUD_INIT_ID: &str = "volatile.cloud-init.instance-id";
const WEB: &str = "/1.0/instances/web";

#[test]
fn no_two_instances_get_the_same_identity() -> Outcome {
    let [one] = cluster()?;
    let nic = |hwaddr: &str| json!({"devices": {"eth0": {"type": "nic", "nictype": "bridged", "parent": "br0", "hwaddr": hwaddr}}});
    one.patch("/1.0/profiles/default", nic(""))?;
    one.init("web", config("volatile.eth0.host_name", "mine"))?;
    let keys = ["volatile.eth0.hwaddr", "volatile.uuid", "volatile.eth0.host_name"];
    let values = |name| keys.map(|key| one.key(name, key).unwrap());
    let original = values("web");
    one.import("/1.0/instances", "twin", &one.export(WEB, "b")?)?;
    let given = Value::from_iter(keys.into_iter().zip(original.clone()));
    one.init("given", json!({"config": given}))?;
    for own in [values("twin"), values("given")] {
        assert!(own.iter().zip(&original).all(|(own, other)| own != other), "{own:?}");
    }
    assert_eq!(values("web"), original);
    let [mac, uuid, _] = &original;
    for change in [config(keys[0], &mac.to_uppercase()), config(keys[1], uuid), nic(mac)] {
        rejected(one.patch("/1.0/instances/given", change), "already defined on another instance");
    }

    // Only a start rejects the fixed MAC address of another instance in a new one.
    one.launch("fixed", nic("02:00:00:00:00:01"))?;
    one.init("same", nic("02:00:00:00:00:01"))?;
    rejected(one.act("same", "start"), "lxc config device unset same eth0 hwaddr");
    one.patch("/1.0/instances/same", nic(""))?;
    one.act("same", "start")
}

/// Returns the part of a request with an interface on an unmanaged bridge.
fn bridged(options: &str) -> Value {
    network_rows::nic(&format!("nictype=bridged parent=br0 {options}"))
}

#[test]
fn copies_and_imports_take_no_fixed_address_that_is_in_use() -> Outcome {
    let [one] = cluster()?;
    let fixed = bridged("hwaddr=02:00:00:00:00:01 ipv4.address=10.0.0.5 mtu=1400");
    let free = bridged("mtu=1400");
    let devices =
        |name: &str| one.get(&format!("/1.0/instances/{name}")).unwrap()["devices"].take();
    one.launch("web", fixed.clone())?;
    one.snapshot(WEB, "first")?;
    let file = one.export(WEB, "stored")?;

    let request = json!({"name": "copy", "source": {"type": "copy", "source": "web"}});
    let warnings = one.post("/1.0/instances", request)?["metadata"]["warnings"].to_string();
    assert!(warnings.contains("10.0.0.5") && warnings.contains("02:00:00:00:00:01"), "{warnings}");
    one.import("/1.0/instances", "imported", &file)?;
    assert_eq!([&devices("copy"), &devices("imported")], [&free["devices"]; 2]);

    // Neither a snapshot nor the last request of a refresh brings the addresses back.
    let own = bridged("ipv4.address=10.0.0.6 mtu=1400");
    one.patch("/1.0/instances/copy", own.clone())?;
    one.put("/1.0/instances/copy", json!({"restore": "first"}))?;
    one.put("/1.0/instances/imported", one.get(WEB)?)?;
    assert_eq!([&devices("copy"), &devices("imported")], [&own["devices"], &free["devices"]]);
    one.act("web", "restart")?;
    one.act("copy", "start")?;

    one.act("web", "stop")?;
    one.delete(WEB)?;
    one.import("/1.0/instances", "web", &file)?;
    assert_eq!(devices("web"), fixed["devices"]);
    Ok(())
}

#[test]
fn an_instance_whose_address_is_taken_is_not_stopped_in_vain() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node1").launch("web", bridged("ipv4.address=10.0.0.5"))?;
    one.snapshot(WEB, "first")?;
    one.on("node1").init("rival", bridged("ipv4.address=10.0.0.5"))?;
    one.containers.take_calls();

    let taken = "already defined on another NIC";
    rejected(one.act("web", "restart"), taken);
    rejected(one.put(WEB, json!({"restore": "first"})), taken);
    rejected(one.on("node2").relocate("web", json!({})), taken);
    assert_eq!(one.containers.take_calls(), [""; 0]);
    Ok(())
}

#[test]
fn cloud_init_only_gets_a_new_id_when_it_has_to_run_again() -> Outcome {
    let [one] = cluster()?;
    let id = "96358984-0eb2-495c-983b-b7e7b1689375";
    let profile = "/1.0/profiles/default";
    one.init("web", config(CLOUD_INIT_ID, id))?;
    one.snapshot(WEB, "")?;
    let mut last = one.key("web", CLOUD_INIT_ID)?;
    for (method, url, body, is_new) in [
        ("PATCH", WEB, json!({"config": {"user.role": "db", "user.meta-data": "a"}}), false),
        ("PATCH", WEB, config("cloud-init.user-data", "#cloud-config"), true),
        ("PATCH", profile, config("user.role", "all"), false),
        ("PATCH", profile, config("user.vendor-data", "#cloud-config"), true),
        ("PUT", WEB, json!({"restore": "snap0"}), true),
        ("PUT", WEB, json!({"restore": "snap0"}), false),
        ("PATCH", profile, network_rows::nic("nictype=p2p"), true),
        ("PATCH", profile, network_rows::nic("nictype=p2p mtu=1400"), false),
        ("PATCH", WEB, network_rows::nic("nictype=p2p name=eth0"), false),
        ("PATCH", WEB, network_rows::nic("nictype=p2p name=lan"), true),
        ("PATCH", profile, network_rows::nic("nictype=p2p name=wan"), false),
        ("PATCH", WEB, json!({"devices": {"eth0": {"type": "none"}}}), true),
    ] {
        one.call(method, url, body.clone())?;
        let former = std::mem::replace(&mut last, one.key("web", CLOUD_INIT_ID)?);
        assert_eq!((former != last, last.len()), (is_new, id.len()), "{url} {body}");
    }
    one.copy("web", "copy", json!({}))?;
    one.post(WEB, json!({"name": "renamed"}))?;
    let own = one.key("copy", CLOUD_INIT_ID)?;
    assert!(own != last && own.len() == id.len(), "{own}");
    assert_eq!(one.key("renamed", CLOUD_INIT_ID)?, last);

    // LXD only accepts UUIDs in this key, and serves the name without it.
    one.patch("/1.0/instances/copy", config(CLOUD_INIT_ID, ""))?;
    one.import("/1.0/instances", "named", &one.export("/1.0/instances/copy", "b")?)?;
    assert_eq!(one.key("named", CLOUD_INIT_ID)?, "named");
    Ok(())
}

#[test]
fn a_change_that_is_rolled_back_keeps_the_id_for_cloud_init() -> Outcome {
    let [one] = cluster()?;
    one.launch("web", json!({}))?;
    let id = one.key("web", CLOUD_INIT_ID)?;

    one.containers.set_fault(Some(Fault::Check("limits.cpu")));
    let mut change = network_rows::nic("nictype=p2p");
    change["config"] = json!({"limits.cpu": "1"});
    for url in [WEB, "/1.0/profiles/default"] {
        rejected(one.patch(url, change.clone()), "The host rejects");
        assert_eq!(one.key("web", CLOUD_INIT_ID)?, id, "{url}");
    }
    Ok(())
}
