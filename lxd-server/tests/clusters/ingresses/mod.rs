//! Ingresses and their routes in the database and in the API. No proxy runs for them.

mod routes;
mod tenants;

use super::network_rows::map;
use super::replicas::{replicated, status};
use super::*;
use lxd_member::db::inventory::{self, Kind};

const INGRESSES: &str = "/1.0/ingresses";
const PUBLIC: &str = "/1.0/ingresses/public";
const ROUTES: &str = "/1.0/ingresses/public/routes";
const USERS: &str = "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=";

/// Creates an ingress on all addresses of a member. `keys` are pairs, separated by spaces.
fn create(client: &Client, name: &str, keys: &str) -> Outcome<Value> {
    client.post(INGRESSES, json!({"name": name, "config": map(keys)}))
}

/// Returns the request for a route to port 80 of an instance.
fn route(name: &str, instance: &str, keys: &str) -> Value {
    json!({"name": name, "backends": [{"instance": instance, "port": 80}], "config": map(keys)})
}

fn url(name: &str) -> String {
    shared_api::paths::ingress_route("public", name)
}

#[test]
fn invalid_ingresses_are_rejected_and_change_nothing() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "default=true entrypoints=web")?;
    let before = one.get("/1.0/ingresses?recursion=1")?;

    let other = "http.port=81 https.port=444";
    for (name, keys, expected) in [
        ("public", other, "already exists"),
        ("a/b", other, "Invalid ingress name"),
        ("lan", "", "already listens"),
        ("lan", "http.port=443", "must differ"),
        ("lan", "holt=1", "Invalid option"),
        ("lan", "acme.eab.hmac=(hidden)", "no hidden value"),
        ("lan", &format!("{other} default=true"), "already the default"),
        ("lan", &format!("{other} entrypoints=lan,web"), "\"web\" already belongs"),
        ("lan", &format!("{other} floating.parent=eth0"), "requires a floating address"),
    ] {
        rejected(create(&one, name, keys), expected);
    }
    rejected(one.post(INGRESSES, json!({"name": "lan", "listen_address": "a.org"})), "IP address");
    rejected(one.post(INGRESSES, json!({"name": "lan", "member": "node9"})), "not found");
    assert_eq!(one.get("/1.0/ingresses?recursion=1")?, before);
    Ok(())
}

#[test]
fn the_backend_of_an_ingress_without_a_floating_address_does_not_survive_its_host() -> Outcome {
    let [one, _two, _three] = cluster()?;
    let survives = |name| status(&one, name)["assessment"]["survives"]["loss_of_host"].take();
    for name in ["web", "worker"] {
        one.on("node1").init(name, replicated(1, "manual"))?;
        wait_until_eq(|| survives(name), "yes");
    }

    one.post(INGRESSES, json!({"name": "public", "member": "node1"}))?;
    one.post(ROUTES, route("a.org", "web", ""))?;

    wait_until_eq(|| survives("web"), "no");
    assert!(status(&one, "web")["forward_problems"].to_string().contains("lxc ingress move"));
    assert_eq!(survives("worker"), "yes");
    Ok(())
}

#[test]
fn a_backend_depends_on_the_failover_of_its_access_service() -> Outcome {
    let [one, _two, _three] = cluster()?;
    let names_service = || status(&one, "web")["forward_problems"].to_string().contains("login");
    one.on("node1").init("web", replicated(1, "manual"))?;
    one.on("node1").init("login", json!({}))?;
    one.post(INGRESSES, json!({"name": "public", "member": "node1"}))?;

    one.post(ROUTES, route("a.org", "web", "access.service=http://login:9091/check"))?;
    assert!(names_service());

    one.patch("/1.0/instances/login", replicated(1, "manual"))?;
    assert!(!names_service());
    Ok(())
}

#[test]
fn secrets_survive_an_edit_and_appear_in_no_response_or_plan() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "acme.eab.hmac=c2VrcmV0")?;

    let mut shown = one.get(PUBLIC)?;
    assert_eq!(shown["config"], json!({"acme.eab.hmac": "(hidden)"}));
    shown["config"]["hold"] = "5".into();
    one.put(PUBLIC, shown)?;

    let db = &one.ctx().db;
    let stored = one.block_on(db.read(|tx| lxd_resources::ingress::require(tx, "public"))).unwrap();
    assert_eq!(stored.config, map("acme.eab.hmac=c2VrcmV0 hold=5"));
    let saved = one.block_on(db.read(|tx| inventory::read_kinds(tx, &[Kind::Ingress]))).unwrap();
    assert_eq!(saved[0].config, map("acme.eab.hmac=(hidden) hold=5"));
    Ok(())
}

#[test]
fn the_requests_for_saved_objects_create_them_again() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "hold=5 acme.eab.hmac=c2VrcmV0")?;
    one.init("web", json!({}))?;
    one.post(ROUTES, route("*.a.org/api", "web", &format!("access.users={USERS}")))?;
    let before = one.get(&url("*.a.org/api"))?;

    let read = one.ctx().db.read(|tx| inventory::read_kinds(tx, &[Kind::Ingress, Kind::Route]));
    let saved = one.block_on(read).unwrap();
    one.delete(&url("*.a.org/api"))?;
    one.delete(PUBLIC)?;

    let mut present = inventory::Objects::new();
    for object in &saved {
        for request in lxd_resources::model::objects::requests(object, &mut present).unwrap() {
            one.call(&request.method, &request.url, request.body)?;
        }
    }
    assert_eq!(one.get(PUBLIC)?["config"], json!({"hold": "5"}));
    assert_eq!(one.get(&url("*.a.org/api"))?, before);
    Ok(())
}

#[test]
fn a_member_is_only_removed_after_its_ingress_has_moved() -> Outcome {
    let [one, _two, _three] = cluster()?;
    one.post(INGRESSES, json!({"name": "public", "member": "node3"}))?;
    one.on("node1").init("web", json!({}))?;
    one.post(ROUTES, route("a.org", "web", ""))?;

    rejected(one.delete("/1.0/cluster/members/node3?force=1"), "lxc ingress move public");
    one.post(PUBLIC, json!({"member": "node2"}))?;
    one.delete("/1.0/cluster/members/node3")?;

    let moved = one.get(PUBLIC)?;
    assert_eq!([&moved["member"], &moved["location"]], ["node2", "node2"]);
    assert_eq!(moved["used_by"], json!([url("a.org")]));
    rejected(one.delete(PUBLIC), "in use by route \"a.org\"");
    Ok(())
}

#[test]
fn repeated_requests_succeed() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;

    for (key, method, path, body) in [
        ("a", "POST", INGRESSES, json!({"name": "public"})),
        ("b", "POST", ROUTES, route("a.org", "web", "")),
        ("c", "DELETE", &url("a.org"), Value::Null),
        ("d", "DELETE", PUBLIC, Value::Null),
    ] {
        let repeating = one.with_header("idempotency-key", key);
        repeating.call(method, path, body.clone())?;
        repeating.call(method, path, body)?;
    }
    assert_eq!(one.get(INGRESSES)?, json!([]));
    Ok(())
}
