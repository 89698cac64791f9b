//! Virtual machines: their members, their keys, and their warnings.

use super::machine_sizes::create;
use super::options::warnings;
use super::placement::survey;
use super::replicas::WEB;
use super::*;

#[test]
fn members_without_a_hypervisor_get_no_machines() -> Outcome {
    let [one, two, three] = cluster()?;
    one.patch("/1.0/profiles/default", config("limits.memory", "128MiB"))?;
    one.containers.set_fault(Some(Fault::NoHypervisor));
    two.containers.set_fault(Some(Fault::NoHypervisor));
    survey(&[&one, &two, &three]);
    assert_eq!(one.get("/1.0")?["environment"]["instance_types"], json!(["container"]));

    create(&one, "a", json!({}))?;
    create(&two, "b", json!({}))?;
    rejected(create(&one.on("node2"), "c", json!({})), "KVM support is missing");
    rejected(one.on("node2").relocate("a", json!({})), "KVM support is missing");
    assert_eq!(one.places(), "a Stopped node3, b Stopped node3");

    assert!(warnings(&one, "Instance type not operational")?.is_empty());
    three.containers.set_fault(Some(Fault::NoHypervisor));
    assert_eq!(warnings(&three, "Instance type not operational")?, ["KVM support is missing"]);
    Ok(())
}

#[test]
fn only_the_profiles_of_a_machine_may_have_keys_of_containers() -> Outcome {
    let [one] = cluster()?;
    let profile = "/1.0/profiles/default";
    one.patch(profile, config("security.nesting", "true"))?;
    create(&one, "web", config("limits.cpu", "2"))?;
    rejected(one.patch(WEB, config("security.nesting", "true")), "virtual-machine");
    one.act("web", "start")?;
    one.patch(profile, config("limits.memory", "2GiB")).map(drop)
}

#[test]
fn the_older_paths_select_a_type() -> Outcome {
    let [one] = cluster()?;
    one.post("/1.0/virtual-machines", json!({"name": "web", "source": {"type": "none"}}))?;
    one.init("other", json!({}))?;

    assert_eq!(one.get("/1.0/virtual-machines?project=default")?, json!([WEB]));
    assert_eq!(one.get("/1.0/containers")?, json!(["/1.0/instances/other"]));
    Ok(())
}

#[test]
fn a_machine_that_its_disk_has_paused_is_reported() -> Outcome {
    let [one] = cluster()?;
    create(&one, "web", json!({}))?;
    one.act("web", "start")?;
    one.containers.set_fault(Some(Fault::FullDisk));

    let found = warnings(&one, "Instance paused by a disk error")?;
    assert!(found[0].starts_with("No space left on device"), "{found:?}");
    Ok(())
}
