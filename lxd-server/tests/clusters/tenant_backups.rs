//! The backups of a policy, which the clients of a restricted project cannot end.

use super::backups::attempted;
use super::protection_status::add_target;
use super::replicas::{DATA, WEB};
use super::*;
use lxd_member::db::tables::{instances, volumes};
use lxd_resources::model::names::of_restore_test;
use lxd_resources::model::protect;

const POLICY: &str = "protect.policy";
const PROFILE: &str = "/1.0/profiles/default";
const BOUND: &str = "Only an administrator can detach policy \"gold\"";

/// Returns an administrator of the restricted project `shop`. Only the policy `gold` has backups.
fn prepare(member: &Member) -> Outcome<Client> {
    add_target(member);
    let keys = json!({"backups.target": "far", "backups.schedule": "@yearly"});
    policies::create(member, "gold", keys)?;
    policies::create(member, "quiet", json!({"snapshots.keep": "last=1"}))?;
    member.create_project("shop", json!({"restricted": "true"}))
}

#[test]
fn only_an_administrator_detaches_a_policy_with_backups() -> Outcome {
    let [one] = cluster()?;
    let shop = prepare(&one)?;
    let tenant = one.tenant("shop")?;
    shop.init("web", config(POLICY, "gold"))?;
    shop.post(LOCAL, json!({"name": "data", "config": {POLICY: "gold"}}))?;
    for url in [WEB, DATA] {
        rejected(tenant.patch(url, config(POLICY, "")), BOUND);
        rejected(tenant.patch(url, config(POLICY, "quiet")), BOUND);
    }
    let moved = json!({"pool": "other", "config": {POLICY: "quiet"}});
    rejected(tenant.relocate("web", moved), BOUND);

    shop.post("/1.0/profiles", json!({"name": "safe", "config": {POLICY: "gold"}}))?;
    tenant.post("/1.0/profiles", json!({"name": "last"}))?;
    tenant.patch(WEB, json!({"profiles": ["default", "safe", "last"], "config": {POLICY: ""}}))?;
    rejected(tenant.patch(WEB, json!({"profiles": ["default"]})), BOUND);
    rejected(tenant.patch("/1.0/profiles/safe", config(POLICY, "")), BOUND);
    rejected(tenant.patch("/1.0/profiles/last", config(POLICY, "quiet")), BOUND);
    tenant.patch(PROFILE, config(POLICY, "quiet"))?;
    assert_eq!(shop.get(WEB)?["expanded_config"][POLICY], "gold");

    shop.patch("/1.0/profiles/safe", config(POLICY, ""))?;
    tenant.patch(PROFILE, config(POLICY, ""))?;

    // The policy of the project binds in any case.
    one.patch("/1.0/projects/shop", config(POLICY, "gold"))?;
    tenant.patch(DATA, config(POLICY, "quiet")).map(drop)
}

#[test]
fn no_name_exempts_an_object_from_its_policy() -> Outcome {
    let [one] = cluster()?;
    let shop = prepare(&one)?;
    let tenant = one.tenant("shop")?;
    let never = json!({"backups.schedule": "@never"});
    tenant.init("backup-test-1", json!({"config": never}))?;
    tenant.post(LOCAL, json!({"name": "backup-test-1", "config": never}))?;
    one.patch("/1.0/projects/shop", config(POLICY, "gold"))?;

    one.block_on(one.ctx().tasks.run_once("backups")).unwrap();
    wait_until_eq(|| attempted(&one), ["backup-test-1"]);
    let db = &one.ctx().db;
    let read = db.read(|tx| {
        let mut all = volumes::in_project(tx, "shop")?;
        protect::apply_to_volumes(tx, &mut all).map(|()| all.remove(0))
    });
    let volume = one.block_on(read).unwrap();
    assert_eq!(volume.config["backups.schedule"], "@never, @yearly");

    // The lists of backups show the ids.
    let row = one.block_on(db.read(|tx| instances::by_name(tx, "shop", "backup-test-1")));
    let own_name = json!({"name": of_restore_test(row.unwrap().unwrap().id.volume())});
    let reserved = "is reserved for restore tests";
    rejected(tenant.post("/1.0/instances/backup-test-1", own_name.clone()), reserved);
    rejected(shop.relocate("backup-test-1", own_name), reserved);
    let own_name = json!({"name": of_restore_test(volume.id)});
    rejected(tenant.post(&format!("{LOCAL}/backup-test-1"), own_name), reserved);
    Ok(())
}

#[test]
fn an_older_instance_of_its_group_does_not_end_the_backups_of_a_policy() -> Outcome {
    let [one] = cluster()?;
    let shop = prepare(&one)?;
    let tenant = one.tenant("shop")?;
    let keys = json!({"policy": "compact", "rigor": "strict", "together": "true"});
    shop.post("/1.0/placement-groups", json!({"name": "g", "config": keys}))?;
    tenant
        .init("old", json!({"config": {"placement.group": "g", "backups.schedule": "@never"}}))?;
    shop.init("web", json!({"config": {"placement.group": "g", POLICY: "gold"}}))?;

    // The oldest instance has the record of the run.
    one.block_on(one.ctx().tasks.run_once("backups")).unwrap();
    wait_until_eq(|| attempted(&one), ["old"]);
    Ok(())
}
