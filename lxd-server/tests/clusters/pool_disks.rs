//! Pools whose disks are lost, exchanged and replaced.

use std::fs;

use super::*;
use lxd_member::tasks;
use lxd_resources::pools::failure;
use lxd_server::daemon::StopReason;

const POOL: &str = "/1.0/storage-pools/local";
pub(super) const DISK: &str = "/1.0/storage-pools/local/disk";

/// Moves the directory of `local` away, and leaves an empty mount point.
pub(super) fn unplug(member: &Member) {
    // A description that is being written would end up in the mount point.
    member.block_on(member.ctx().tasks.run_once("volume-descriptions")).unwrap();
    unplug_at_once(member);
}

/// Like [`unplug`], but needs no daemon.
fn unplug_at_once(member: &Member) {
    fs::rename(member.path("local"), member.path("../away")).unwrap();
    fs::create_dir(member.path("local")).unwrap();
}

/// Puts the former directory of `local` in the place of the present one.
pub(super) fn plug_in(member: &Member) {
    fs::rename(member.path("local"), member.path("../unused")).unwrap();
    fs::rename(member.path("../away"), member.path("local")).unwrap();
}

/// Waits until `local` has failed with this text, or works.
#[track_caller]
pub(super) fn wait_for_verdict(member: &Member, text: Option<&str>) {
    let verdict = || {
        member.ctx().tasks.wake(tasks::POOL_PROBES);
        failure(member.ctx(), "local").map(|reason| text.is_some_and(|text| reason.contains(text)))
    };
    wait_until_eq(verdict, text.map(|_| true));
}

#[test]
fn an_empty_mount_point_is_unavailable_until_its_disk_returns() -> Outcome {
    let [one, mut two] = cluster()?;
    one.on("node1").init("db", json!({}))?;
    two.post(LOCAL, json!({"name": "data"}))?;

    unplug(&two);
    rejected(two.post(LOCAL, json!({"name": "new"})), "is missing or empty");
    wait_until_eq(|| one.get(POOL).unwrap()["unavailable_on"].take(), json!(["node2"]));
    assert_eq!(one.on("node2").get(POOL)?["status"], "Unavailable");
    one.init("web", json!({}))?;
    assert_eq!(one.places(), "db Stopped node1, web Stopped node1");

    two.restart();
    assert!(failure(two.ctx(), "local").is_some());
    assert_eq!(failure(two.ctx(), "other"), None);
    assert_eq!(fs::read_dir(two.path("local")).unwrap().count(), 0);

    plug_in(&two);
    wait_for_verdict(&two, None);
    wait_until_eq(|| one.on("node2").get(POOL).unwrap()["status"].take(), "Created");
    two.post(LOCAL, json!({"name": "new"}))?;
    assert_eq!(two.stored(), "local/custom/default_data local/custom/default_new");
    Ok(())
}

#[test]
fn pools_of_earlier_releases_are_adopted_unless_their_volumes_are_missing() -> Outcome {
    let [mut one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.stop(StopReason::Restart);
    fs::remove_dir_all(one.path("../pool-identities")).unwrap();
    for file in ["local/.identity", "other/.identity"] {
        fs::remove_file(one.path(file)).unwrap();
    }

    // An earlier release has created its directories in the mount point.
    unplug_at_once(&one);
    for folder in ["local/containers", "local/custom"] {
        fs::create_dir(one.path(folder)).unwrap();
    }
    one.start();
    wait_for_verdict(&one, Some("is missing or empty"));
    assert!(one.path("other/.identity").exists() && !one.path("local/.identity").exists());

    plug_in(&one);
    wait_for_verdict(&one, None);
    assert!(one.path("local/.identity").exists());
    Ok(())
}

#[test]
fn a_replaced_disk_names_the_missing_data_and_rejects_the_former_disk() -> Outcome {
    let [one, two] = cluster()?;
    let replace = |request| one.on("node2").post(DISK, request);
    two.on("node2").init("web", json!({}))?;
    two.post(LOCAL, json!({"name": "data"}))?;
    rejected(replace(json!({})), "only a failed disk can be replaced");

    unplug(&two);
    rejected(replace(config("source.wipe", "true")), "never wipes");
    rejected(replace(config("user.a", "1")), "may not be used as member-specific key");
    rejected(replace(config("source", "relative")), "doesn't exist");
    fs::create_dir_all(two.path("local")).unwrap();
    two.write("local", "precious");
    rejected(replace(json!({})), "already exists");
    fs::remove_file(two.path("local/phase")).unwrap();

    let missing = json!({
        "instances": [{"project": "default", "name": "web", "has_replica": false}],
        "volumes": [{"project": "default", "name": "data"}],
    });
    assert_eq!(replace(json!({}))?, missing);
    assert_eq!(one.on("node2").get(POOL)?["status"], "Created");
    assert_eq!(two.stored(), "");
    two.on("node2").init("new", json!({}))?;
    two.delete("/1.0/instances/web")?;

    plug_in(&two);
    wait_for_verdict(&two, Some("was replaced"));
    rejected(two.delete(&format!("{LOCAL}/data")), "was replaced");
    for part in ["files?path=/", "metadata"] {
        rejected(two.get(&format!("/1.0/instances/new/{part}")), "was replaced");
    }
    assert_eq!(two.stored(), "local/containers/web local/custom/default_data");
    Ok(())
}

#[test]
fn the_deletion_of_a_pool_keeps_the_files_of_another_disk() -> Outcome {
    let [one] = cluster()?;
    fs::copy(one.path("local/.identity"), one.path("other/.identity")).unwrap();
    one.write("other/images", "precious");

    one.delete("/1.0/storage-pools/other")?;
    assert_eq!(one.read("other/images"), "precious");
    Ok(())
}

#[test]
fn a_disk_is_not_replaced_while_an_instance_of_another_pool_uses_it() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    let mut request = disk("data");
    request["devices"]["root"] = json!({"type": "disk", "path": "/", "pool": "other"});
    one.launch("web", request)?;

    unplug(&one);
    rejected(one.on("node1").post(DISK, json!({})), "still runs from the failed disk");
    plug_in(&one);
    Ok(())
}
