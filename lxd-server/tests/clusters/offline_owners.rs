//! Instances whose member does not respond.

use super::*;
use lxd_member::db::tables::{deletions, instances, members};
use lxd_server::daemon::StopReason;

const WEB: &str = "/1.0/instances/web";
const FORCED: &str = "/1.0/instances/web?force=1";

#[test]
fn an_instance_of_an_offline_member_is_shown_and_deleted_by_force() -> Outcome {
    let [one, _two, mut three] = cluster()?;
    one.patch("/1.0", config("cluster.offline_threshold", "11"))?;
    one.on("node3").launch("web", config("user.kept", "1"))?;
    one.on("node3").launch("safe", config("security.protection.delete", "true"))?;
    three.stop(StopReason::Restart);
    wait_until_eq(|| one.get(WEB).ok().map(|web| web["status"].clone()), Some(json!("Error")));
    assert_eq!(one.key("web", "user.kept")?, "1");
    assert_eq!(one.get(&format!("{WEB}?recursion=1"))?["state"]["status"], "Error");
    let status = || one.get("/1.0/cluster/members/node3").unwrap()["status"].clone();
    wait_until_eq(status, "Offline");
    // Without a quorum, the status does not come from the database.
    let is_online = || {
        let read = one.ctx().db.read(|tx| members::by_name(tx, "node3"));
        one.block_on(read).ok().flatten().map(|member| member.online)
    };
    wait_until_eq(is_online, Some(false));
    rejected(one.delete(WEB), "cannot be reached");
    rejected(one.delete("/1.0/instances/safe?force=1"), "Container is protected");
    wait_until_eq(|| one.delete(FORCED).map(drop), Ok(()));
    one.on("node1").launch("web", json!({}))?;

    three.start();
    wait_until_eq(|| three.stored(), "local/containers/safe");
    assert!(three.containers.instance("web").is_none());
    wait_until_eq(|| one.places(), "safe Running node3, web Running node1");
    Ok(())
}

#[test]
fn a_deletion_in_a_restored_database_spares_a_later_instance_with_the_name() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    wait_until_eq(|| one.path("local/containers/web/backup.yaml").exists(), true);
    let former = json!({"id": 1000, "pool": "local", "project": "default", "name": "web"});
    let record = json!({"action": "delete abandoned instance", "arguments": former}).to_string();
    let ctx = one.ctx();
    let node = one.ctx().node.id();
    let restore = ctx.db.write_idempotent(|tx| {
        let later = instances::list(tx, None)?.remove(0);
        instances::delete(tx, later.id)?;
        deletions::insert(tx, node, &record)
    });
    one.block_on(restore).unwrap();

    one.block_on(ctx.tasks.run_once("abandoned-instances")).unwrap();
    assert_eq!(one.block_on(ctx.db.read(deletions::members)).unwrap(), []);
    assert_eq!(one.stored(), "local/containers/web");
    Ok(())
}

#[test]
fn a_forced_deletion_stops_a_running_instance() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    rejected(one.delete(WEB), "Instance is running");
    one.delete(FORCED)?;
    assert_eq!([one.places(), two.stored()], ["", ""]);
    Ok(())
}
