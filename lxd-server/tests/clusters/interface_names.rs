//! The names of network interfaces whose devices have no option `name`.

use super::*;
use lxd_member::db::tables::instances;

const PROFILE: &str = "/1.0/profiles/default";
const WEB: &str = "/1.0/instances/web";

#[test]
fn new_interfaces_get_the_first_free_name() -> Outcome {
    let [one] = cluster()?;
    one.init("web", nics(&["br0", "eth1", "lan"]))?;
    assert_eq!(names(&one, "web")?, "br0=eth0 lan=eth2");

    one.patch(WEB, nics(&["eth0"]))?;
    one.patch(PROFILE, nics(&["wan"]))?;
    assert_eq!(names(&one, "web")?, "br0=eth0 eth0=eth3 lan=eth2 wan=eth4");

    // A configuration from a file has no volatile keys.
    let mut file = nics(&["lan", "new"]);
    file["profiles"] = json!(["default"]);
    one.put(WEB, file)?;
    assert_eq!(names(&one, "web")?, "lan=eth2 new=eth0 wan=eth4");
    Ok(())
}

#[test]
fn interfaces_keep_their_names_in_copies_imports_moves_and_restores() -> Outcome {
    let [one, _two] = cluster()?;
    one.on("node1").init("web", nics(&["old"]))?;
    // Earlier releases stored no name.
    let forgotten = one.ctx().db.write_idempotent(|tx| {
        let row = instances::by_name(tx, "default", "web")?.unwrap();
        instances::delete_key(tx, row.id, "volatile.old.name")
    });
    one.block_on(forgotten).unwrap();

    one.patch(WEB, nics(&["wan"]))?;
    one.patch(WEB, nics(&["lan"]))?;
    one.snapshot(WEB, "")?;
    one.copy("web", "copy", json!({}))?;
    one.copy("web/snap0", "past", json!({}))?;
    one.import("/1.0/instances", "import", &one.export(WEB, "b")?)?;
    one.on("node2").relocate("web", json!({}))?;
    for instance in ["web", "copy", "past", "import"] {
        assert_eq!(names(&one, instance)?, "lan=eth1 wan=eth0", "{instance}");
    }

    one.patch(PROFILE, nics(&["late"]))?;
    one.put("/1.0/instances/copy", json!({"profiles": ["default"]}))?;
    one.put("/1.0/instances/copy", json!({"restore": "snap0"}))?;
    assert_eq!(names(&one, "copy")?, "lan=eth1 late=eth2 wan=eth0");
    Ok(())
}

#[test]
fn two_interfaces_never_get_the_same_name() -> Outcome {
    let [one] = cluster()?;
    one.init("web", nics(&["br0"]))?;
    one.snapshot(WEB, "")?;
    one.put(WEB, json!({"profiles": ["default"]}))?;
    one.patch(PROFILE, nics(&["eth0"]))?;

    one.put(WEB, json!({"restore": "snap0"}))?;
    assert_eq!(names(&one, "web")?, "br0=eth1");
    rejected(one.patch(WEB, config("volatile.br0.name", "eth0")), "already uses");
    Ok(())
}

/// Returns the part of a request that adds network devices.
fn nics(devices: &[&str]) -> Value {
    let nic = json!({"type": "nic", "nictype": "p2p"});
    json!({"devices": Value::from_iter(devices.iter().map(|name| (*name, nic.clone())))})
}

/// Returns the stored names of an instance's interfaces as `DEVICE=NAME`.
fn names(member: &Member, instance: &str) -> Outcome<String> {
    let instance = member.get(&format!("/1.0/instances/{instance}"))?;
    let names = instance["config"].as_object().unwrap().iter().filter_map(|(key, value)| {
        let device = key.strip_prefix("volatile.")?.strip_suffix(".name")?;
        Some(format!("{device}={}", value.as_str()?))
    });
    Ok(Vec::from_iter(names).join(" "))
}
