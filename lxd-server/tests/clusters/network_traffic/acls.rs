//! The projects, selectors and users of ACLs.

use super::*;
use lxd_member::db::inventory::{self, Kind};
use lxd_member::db::tables::{profiles, projects};
use lxd_resources::model::objects::requests;
use lxd_resources::networks::acls::check_network;

const WEB: &str = "/1.0/network-acls/web";

#[test]
fn projects_have_their_own_acls() -> Outcome {
    let one = site()?;
    let tenant = one.tenant("p")?;
    one.post(ACLS, acl("web", "10.0.0.1"))?;
    one.post(ACLS, acl("shared", ""))?;
    tenant.post(ACLS, acl("web", "10.0.0.2"))?;
    assert_eq!(tenant.get(ACLS)?, json!(["/1.0/network-acls/web?project=p"]));
    assert_eq!(one.get(ACLS)?, json!(["/1.0/network-acls/shared", WEB]));
    let shown = tenant.get(WEB)?;
    assert_eq!([&shown["name"], &shown["ingress"][0]["source"]], ["web", "10.0.0.2"]);
    assert_eq!(tenant.send(tenant.request("GET", &format!("{WEB}/log")), "".into())?, "");

    fails(tenant.put(WEB, acl("", "shared")), 400, "Invalid subject \"shared\"");
    fails(one.delete("/1.0/network-acls/p%2Fweb"), 404, "Network ACL not found");
    fails(one.get("/1.0/network-acls/p%2Fweb/log"), 404, "Network ACL not found");
    fails(one.post(ACLS, acl("p/db", "")), 400, "alphanumeric and hyphen characters");
    fails(one.post(WEB, json!({"name": "p/db"})), 400, "alphanumeric and hyphen characters");
    tenant.post(WEB, json!({"name": "shared"}))?;
    tenant.delete("/1.0/network-acls/shared")?;
    assert_eq!(one.get(ACLS)?.as_array().unwrap().len(), 2);
    Ok(())
}

#[test]
fn project_with_an_acl_is_not_empty() -> Outcome {
    let [one] = cluster()?;
    one.post("/1.0/projects", json!({"name": "p", "config": {"features.networks": "true"}}))?;
    one.project("p").post(ACLS, acl("web", ""))?;
    let users =
        |name: &str| one.get(&format!("/1.0/projects/{name}")).unwrap()["used_by"].to_string();
    assert!(users("p").contains("/1.0/network-acls/web?project=p"), "{}", users("p"));
    assert!(!users("default").contains("network-acls"), "{}", users("default"));
    rejected(one.delete("/1.0/projects/p"), "empty");
    rejected(one.post("/1.0/projects/p", json!({"name": "q"})), "empty");
    rejected(one.patch("/1.0/projects/p", config("features.networks", "false")), "non-empty");
    Ok(())
}

#[test]
fn tenants_only_read_the_objects_of_the_default_project() -> Outcome {
    let one = site()?;
    one.create_project("shares", json!({}))?;
    one.post(ACLS, acl("web", ""))?;
    let tenant = one.tenant("shares")?;
    assert_eq!(tenant.get(ACLS)?, json!([WEB]));
    rejected(tenant.get(&format!("{WEB}/log")), "not authorized");
    for (method, url) in [
        ("POST", ACLS),
        ("PUT", WEB),
        ("DELETE", WEB),
        ("POST", "/1.0/networks/blue/forwards"),
        ("PATCH", "/1.0/networks/blue/forwards/203.0.113.1"),
        ("POST", "/1.0/networks/blue/load-balancers"),
        ("DELETE", "/1.0/networks/blue/load-balancers/203.0.113.1"),
        ("POST", "/1.0/networks/blue/peers"),
        ("DELETE", "/1.0/networks/blue/peers/a"),
    ] {
        rejected(tenant.call(method, url, json!({})), "not authorized");
    }
    Ok(())
}

#[test]
fn selected_acls_are_in_use() -> Outcome {
    let one = site()?;
    fails(one.post(ACLS, acl("db", "web")), 400, "Invalid Source: Invalid subject \"web\"");
    one.post(ACLS, acl("web", "web,@internal"))?;
    one.post(ACLS, acl("db", "web"))?;
    assert_eq!(one.get(WEB)?["used_by"], json!(["/1.0/network-acls/db"]));
    fails(one.delete(WEB), 400, "Cannot delete an ACL that is in use");
    fails(one.post(WEB, json!({"name": "www"})), 400, "Cannot rename an ACL that is in use");
    one.delete("/1.0/network-acls/db")?;
    one.post(WEB, json!({"name": "www"}))?;
    assert_eq!(one.get("/1.0/network-acls/www")?["ingress"][0]["source"], "www,@internal");
    Ok(())
}

#[test]
fn bridges_reject_selectors() -> Outcome {
    let one = site()?;
    one.post(ACLS, acl("web", "10.0.0.1"))?;
    one.post(ACLS, acl("inside", "@internal"))?;
    let assigned =
        |key, names| problem(&one, key, &format!("security.acls={names}"), check_network);
    assert_eq!(assigned("blue", "web,inside"), "");
    assert_eq!(assigned("br0", "web"), "");
    assert_eq!(assigned("p/lan", "web"), "Network ACL \"web\" does not exist");
    let text = "only OVN networks support selectors";
    assert!(assigned("br0", "web,inside").ends_with(text));

    add_network(&one, "br1", "bridge", "security.acls=web");
    for selector in ["@external", "inside", "@blue/to-green"] {
        fails(one.put(WEB, acl("", selector)), 400, text);
    }
    assert_eq!(one.get(WEB)?["ingress"][0]["source"], "10.0.0.1");
    let mut disabled = acl("", "@external");
    disabled["ingress"][0]["state"] = "disabled".into();
    one.put(WEB, disabled).map(drop)
}

#[test]
fn interfaces_use_acls_and_changes_need_ovn() -> Outcome {
    let one = site()?;
    one.post(ACLS, acl("web", "10.0.0.1"))?;
    one.create_project("shares", json!({}))?;
    one.init("c1", json!({}))?;
    let id = new_id();
    write(&one, |tx| {
        let mut profile = profiles::by_name(tx, projects::DEFAULT, "default")?.unwrap();
        profile.devices.insert("eth0".to_owned(), map("type=nic network=blue security.acls=web"));
        profiles::update(tx, projects::DEFAULT, id, &profile)
    });
    assert_eq!(one.get(WEB)?["used_by"], json!(["/1.0/profiles/default", "/1.0/instances/c1"]));
    assert_eq!(one.tenant("shares")?.get(WEB)?["used_by"], json!([]));
    fails(one.delete(WEB), 400, "Cannot delete an ACL that is in use");

    fails(one.put(WEB, acl("", "@blue/nope")), 400, "Network \"blue\" has no peer \"nope\"");
    rejected(one.put(WEB, acl("", "@internal")), "OVN");
    assert_eq!(one.get(WEB)?["ingress"][0]["source"], "10.0.0.1");
    Ok(())
}

#[test]
fn restores_recreate_acls_that_name_each_other_with_peers_and_forwards() -> Outcome {
    let [old, new] = [site()?, site()?];
    for client in [old.project("default"), old.project("p")] {
        client.post(ACLS, acl("web", ""))?;
        client.post(ACLS, acl("db", "web"))?;
        client.put(WEB, acl("", "db,web,@lan/to-blue"))?;
    }
    let peer = json!({"name": "to-blue", "target_project": "default", "target_network": "blue"});
    old.project("p").post("/1.0/networks/lan/peers", peer)?;
    old.project("p")
        .post("/1.0/networks/lan/forwards", json!({"listen_address": "203.0.113.1"}))?;
    old.project("q")
        .post("/1.0/networks/lan/load-balancers", json!({"listen_address": "203.0.113.2"}))?;

    let kinds = [Kind::Acl, Kind::Forward, Kind::LoadBalancer, Kind::Peer, Kind::Project];
    let read = |member: &Member| {
        member.block_on(member.ctx().db.read(|tx| inventory::read_kinds(tx, &kinds))).unwrap()
    };
    let saved = read(&old);
    let mut present = inventory::by_id(read(&new));
    assert_eq!(saved.len() - present.len(), 7);
    for request in saved.iter().flat_map(|object| requests(object, &mut present).unwrap()) {
        new.call(&request.method, &request.url, request.body)?;
    }
    assert_eq!(read(&new), saved);
    Ok(())
}
