//! Work that must not grow with the number of instances. It is counted in statements and rows of the database.

use super::network_rows::*;
use super::*;
use lxd_member::access::Caller;
use lxd_member::db::tables::profiles::{self, Profile};
use lxd_member::db::tables::{instances, projects, volumes};
use lxd_resources::model::project_limits;
use lxd_resources::model::volume_users::users_of;
use lxd_workloads::instances::check_profile;
use replicated_sqlite::Effort;
use shared_api::config::Map;
use std::collections::BTreeSet;
use std::ops::Range;

const PROFILE: &str = "/1.0/profiles/default";

fn init(member: &Member, numbers: Range<u8>) -> Outcome {
    numbers.into_iter().try_for_each(|number| member.init(&format!("c{number}"), json!({})))
}

/// Returns the effort of the checks after the default profile has changed from the result of `undo` to its present state.
fn effort_of_change(member: &Member, undo: fn(&mut Profile)) -> Effort {
    let checked = member.ctx().db.write_idempotent(|tx| {
        let new = profiles::by_name(tx, projects::DEFAULT, "default")?.unwrap();
        let mut former = new.clone();
        undo(&mut former);
        check_profile(tx, &Caller::Daemon, projects::DEFAULT, &former, &new).map(|()| tx.effort())
    });
    member.block_on(checked).unwrap()
}

#[test]
fn profile_change_needs_no_statement_for_each_instance() -> Outcome {
    let [one] = without_tasks()?;
    add(&one, "br0", "bridge", "ipv4.address=10.1.0.1/16");
    one.patch(PROFILE, nic("network=br0"))?;
    one.patch(PROFILE, config("limits.processes", "10"))?;
    one.patch("/1.0/projects/default", config("limits.processes", "100"))?;
    let statements = || {
        let of_keys = effort_of_change(&one, |former| former.config.clear());
        let of_devices = effort_of_change(&one, |former| former.devices.clear());
        [of_keys.statements, of_devices.statements]
    };
    init(&one, 0..2)?;
    let few = statements();
    init(&one, 2..6)?;
    assert_eq!(statements(), few);
    rejected(
        one.patch(PROFILE, config("limits.processes", "17")),
        "Reached maximum aggregate value",
    );
    one.patch(PROFILE, config("limits.processes", "16")).map(drop)
}

#[test]
fn showing_an_instance_inspects_no_other() -> Outcome {
    let [one] = without_tasks()?;
    init(&one, 0..3)?;

    assert_eq!(one.get("/1.0/instances/c1")?["status"], "Stopped");
    assert_eq!(one.containers.inspected(), 1);
    Ok(())
}

#[test]
fn free_text_in_a_profile_reads_no_instance() -> Outcome {
    let [one] = without_tasks()?;
    one.patch(PROFILE, config("user.note", "text"))?;
    let effort = || effort_of_change(&one, |former| former.config.clear());

    let without_instances = effort();
    init(&one, 0..2)?;
    assert_eq!(effort(), without_instances);
    Ok(())
}

#[test]
fn free_text_in_a_profile_changes_no_running_container() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    two.containers.set_fault(Some(Fault::Change("user.note")));

    one.patch(PROFILE, config("user.note", "from another member"))?;
    two.patch(PROFILE, config("user.note", "from the owner"))?;
    rejected(one.patch(PROFILE, config("limits.processes", "10")), "The host has a fault");
    Ok(())
}

#[test]
fn search_for_ignored_keys_reads_no_volume_without_keys() -> Outcome {
    let [one] = without_tasks()?;
    init(&one, 0..2)?;
    one.post(LOCAL, json!({"name": "data", "config": {"user.a": "b"}}))?;

    let found = one.block_on(one.ctx().db.read(volumes::with_keys)).unwrap();
    assert_eq!(Vec::from_iter(found.into_iter().map(|volume| volume.name)), ["data"]);
    Ok(())
}

#[test]
fn usage_of_a_project_reads_one_of_the_instances_with_equal_limits() -> Outcome {
    let [one] = without_tasks()?;
    one.patch(PROFILE, config("limits.processes", "10"))?;
    one.init("large", config("limits.processes", "500"))?;
    let usage = || {
        let read = one.ctx().db.read(|tx| {
            let project = projects::by_name(tx, "default")?.unwrap();
            let (_, used) = project_limits::resources(tx, &project)?["processes"];
            Ok((used, tx.effort()))
        });
        one.block_on(read).unwrap()
    };

    init(&one, 0..1)?;
    let (used, effort) = usage();
    assert_eq!(used, 510);

    init(&one, 1..4)?;
    assert_eq!(usage(), (540, effort));
    Ok(())
}

#[test]
fn instances_that_are_planned_together_get_different_addresses() -> Outcome {
    let [one] = without_tasks()?;
    add(&one, "br0", "bridge", "ipv4.address=10.1.0.1/24 ipv4.dhcp.ranges=10.1.0.2-10.1.0.5");
    one.patch(PROFILE, nic("network=br0"))?;

    let names = ["a", "b", "c", "d"];
    let request = |name| json!({"name": name, "source": {"type": "none"}});
    for operation in names.map(|name| one.begin("POST", "/1.0/instances", request(name))) {
        one.wait(operation?)?;
    }

    let chosen = BTreeSet::from(names.map(|name| address(&one, name)));
    assert_eq!(chosen.len(), names.len());
    Ok(())
}

#[test]
fn new_interface_of_a_profile_gives_each_instance_another_address() -> Outcome {
    let [one] = without_tasks()?;
    add(&one, "br0", "bridge", "ipv4.address=10.1.0.1/16 ipv4.dhcp.ranges=10.1.0.254-10.1.1.2");
    init(&one, 0..5)?;
    one.patch(PROFILE, nic("network=br0"))?;
    let chosen = BTreeSet::from_iter((0..5).map(|number| address(&one, &format!("c{number}"))));
    let range = ["10.1.0.254", "10.1.0.255", "10.1.1.0", "10.1.1.1", "10.1.1.2"];
    assert_eq!(Vec::from_iter(chosen), range);
    rejected(one.init("late", json!({})), "has no free IPv4 address");
    Ok(())
}

#[test]
fn new_interface_of_a_profile_leaves_the_addresses_of_further_instances_to_their_start() -> Outcome
{
    let [one] = without_tasks()?;
    add(&one, "br0", "bridge", "ipv4.address=10.1.0.1/16");
    one.init("web", json!({}))?;
    let sql = |text: &str| one.block_on(one.ctx().db.execute(text)).unwrap();
    sql("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 105)
        INSERT INTO instances (id, project_id, name, node_id, type, architecture, ephemeral, description,
            creation_date, state)
        SELECT i, project_id, 'c' || i, node_id, type, architecture, 0, '', creation_date, state FROM n, instances;
        INSERT INTO instances_profiles SELECT id, apply_order, profile_id FROM instances, instances_profiles
            WHERE name <> 'web';
        INSERT INTO storage_volumes (id, storage_pool_id, node_id, project_id, type, name)
        SELECT new.id, storage_pool_id, old.node_id, old.project_id, old.type, new.name
            FROM instances AS new, storage_volumes AS old WHERE old.name = 'web' AND new.name <> 'web'");
    one.patch(PROFILE, nic("network=br0"))?;
    let chosen =
        sql("SELECT DISTINCT value FROM instances_config WHERE key = 'volatile.eth0.ipv4.address'");
    assert_eq!(chosen[0].rows.len(), 100);
    Ok(())
}

#[test]
fn choice_of_an_address_does_not_read_those_of_other_subnets() -> Outcome {
    let [one] = without_tasks()?;
    add(&one, "br0", "bridge", "ipv4.address=10.1.2.1/24");
    one.patch(PROFILE, nic("network=br0"))?;
    one.init("web", json!({}))?;
    let root = json!({"root": {"type": "disk", "path": "/", "pool": "local"}});
    one.init("filler", json!({"profiles": [], "devices": root}))?;
    let rows_of_choice = |filler: &Map| {
        let written = one.ctx().db.write_idempotent(|tx| {
            let mut id = |name| instances::by_name(tx, "default", name).map(|row| row.unwrap().id);
            let web = id("web")?;
            let other = id("filler")?;
            instances::delete_key(tx, web, "volatile.eth0.ipv4.address")?;
            instances::add_keys(tx, other, filler)
        });
        one.block_on(written).unwrap();
        let rows = effort_of_change(&one, |former| former.devices.clear()).rows;
        (rows, address(&one, "web"))
    };
    let alone = rows_of_choice(&Map::new());
    let key = |last| (format!("volatile.eth{last}.ipv4.address"), format!("10.1.20.{last}"));
    assert_eq!(rows_of_choice(&(2..100).map(key).collect()), alone);
    Ok(())
}

#[test]
fn users_of_a_volume_are_found_without_reading_other_instances() -> Outcome {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.post("/1.0/profiles", json!({"name": "data", "devices": disk("data")["devices"]}))?;
    one.init("own", disk("data"))?;
    one.init("inherited", json!({"profiles": ["default", "data"]}))?;
    let users = || {
        let read = one.ctx().db.read(|tx| {
            let volume = volumes::in_project(tx, "default")?.remove(0);
            let urls = Vec::from_iter(users_of(tx, volume.id)?.into_iter().map(|user| user.url));
            Ok((urls, tx.effort()))
        });
        one.block_on(read).unwrap()
    };
    let few = users();
    assert_eq!(few.0, ["/1.0/instances/inherited", "/1.0/instances/own", "/1.0/profiles/data"]);
    init(&one, 0..3)?;
    assert_eq!(users(), few);
    Ok(())
}
