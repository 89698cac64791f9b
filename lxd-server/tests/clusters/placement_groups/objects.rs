//! Groups as objects of their projects.

use super::*;
use lxd_member::db::inventory::{self, Kind};
use lxd_resources::model::objects;

const SPREAD: &str = "policy=spread rigor=strict";

#[test]
fn invalid_requests_change_nothing() -> Outcome {
    let [one] = cluster()?;
    rejected(create(&one, "policy=spread"), "\"rigor\"; set it to strict or permissive");
    rejected(create(&one, "policy=wide rigor=strict"), "not one of [spread compact]");
    rejected(create(&one, "scope=rack"), "not one of [member failure-domain]");
    rejected(create(&one, "rigour=strict"), "Invalid placement group key \"rigour\"");
    rejected(create(&one.project("missing"), SPREAD), "Project not found");
    rejected(one.post(GROUPS, json!({"name": "a/b"})), "Invalid placement group name");
    assert_eq!(one.get(GROUP).unwrap_err().status, 404);

    let missing = "Placement group \"g\" does not exist in project \"default\"";
    rejected(one.init("web", grouped()), missing);
    rejected(one.on("node1").init("web", grouped()), missing);
    rejected(one.patch("/1.0/profiles/default", grouped()), missing);
    one.init("web", json!({}))?;
    rejected(one.patch("/1.0/instances/web", grouped()), missing);

    create(&one, SPREAD)?;
    assert_eq!(create(&one, SPREAD).unwrap_err().status, 409);
    assert_eq!(one.post(GROUP, json!({"name": "g"})).unwrap_err().status, 409);
    rejected(one.patch(GROUP, config("policy", "")), "requires the key \"policy\"");
    rejected(one.put(GROUP, config("policy", "compact")), "requires the key \"rigor\"");
    let stale = one.request("PATCH", GROUP).header("if-match", "\"old\"");
    assert_eq!(one.send(stale, "{}".into()).unwrap_err().status, 412);
    assert_eq!(one.get(GROUP)?["config"], json!(map(SPREAD)));
    Ok(())
}

#[test]
fn each_project_has_its_own_groups() -> Outcome {
    let [one] = cluster()?;
    one.create_project("p", json!({"restricted": "true"}))?;
    let tenant = one.tenant("p")?;
    create(&one, SPREAD)?;
    one.init("web", grouped())?;
    rejected(one.relocate("web", json!({"project": "p"})), "does not exist in project \"p\"");

    create(&tenant, SPREAD)?;
    tenant.patch("/1.0/profiles/default", grouped())?;
    tenant.init("db", json!({}))?;
    let users = ["/1.0/instances/db?project=p", "/1.0/profiles/default?project=p"];
    assert_eq!(tenant.get(GROUP)?["used_by"], json!(users));

    let everywhere = format!("{GROUPS}?all-projects=true");
    let url = format!("{GROUP}?project=p");
    assert_eq!(one.get(&everywhere)?, json!([GROUP, url]));
    assert_eq!(tenant.get(&everywhere)?, json!([url]));

    one.post(GROUP, json!({"name": "h"}))?;
    assert_eq!(one.key("web", KEY)?, "h");
    assert_eq!(tenant.get(GROUP)?["used_by"], json!(users));

    tenant.delete("/1.0/instances/db")?;
    tenant.patch("/1.0/profiles/default", config(KEY, ""))?;
    assert!(one.get("/1.0/projects/p")?["used_by"].to_string().contains(&url));
    rejected(one.delete("/1.0/projects/p"), "Only empty projects");
    one.post("/1.0/projects/p", json!({"name": "q"}))?;
    one.project("q").delete(GROUP)?;
    one.delete("/1.0/projects/q").map(drop)
}

#[test]
fn a_rename_never_leaves_the_users_of_a_shared_profile_without_their_group() -> Outcome {
    let [one] = cluster()?;
    let other = one.create_project("p", json!({"features.profiles": "false"}))?;
    create(&one, SPREAD)?;
    create(&other, SPREAD)?;
    one.patch("/1.0/profiles/default", grouped())?;
    other.init("web", json!({}))?;

    rejected(one.post(GROUP, json!({"name": "h"})), "several projects share");
    rejected(other.post(GROUP, json!({"name": "h"})), "several projects share");
    rejected(other.delete(GROUP), "in use by /1.0/instances/web?project=p");
    Ok(())
}

#[test]
fn an_import_keeps_its_key_until_the_group_is_restored() -> Outcome {
    let [one] = cluster()?;
    create(&one, SPREAD)?;
    one.patch(GROUP, json!({"description": "Web"}))?;
    one.init("web", grouped())?;
    let group = one.get(GROUP)?;
    let file = one.export("/1.0/instances/web", "backup")?;
    let saved = one.ctx().db.read(|tx| inventory::read_kinds(tx, &[Kind::PlacementGroup]));
    let saved = one.block_on(saved).unwrap();
    one.delete("/1.0/instances/web")?;
    one.delete(GROUP)?;

    one.import("/1.0/instances", "web", &file)?;
    one.patch("/1.0/instances/web", config("user.note", "other changes work"))?;
    assert_eq!(warnings(&[&one]), ["missing"]);

    for request in objects::requests(&saved[0], &mut inventory::Objects::new()).unwrap() {
        one.call(&request.method, &request.url, request.body)?;
    }
    assert_eq!(one.get(GROUP)?, group);
    assert_eq!(warnings(&[&one]), [""; 0]);
    Ok(())
}
