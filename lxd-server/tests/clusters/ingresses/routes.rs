//! Routes, and the instances and projects that they name.

use super::*;
use lxd_member::db::tables::routes;
use lxd_member::tasks;

#[test]
fn invalid_routes_are_rejected_and_change_nothing() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    one.init("web", json!({}))?;
    one.post(ROUTES, route("a.org/api", "web", ""))?;
    one.post(ROUTES, route("tls.a.org", "web", "tls=passthrough"))?;
    let before = one.get(&format!("{ROUTES}?recursion=1"))?;

    for (name, instance, keys, expected) in [
        ("a.org/api", "web", "", "already exists"),
        ("a.org/API", "web", "", "Route \"a.org/api\" already exists"),
        ("B.org", "web", "", "lower case"),
        ("b.org", "gone", "", "Instance \"gone\" not found in project \"default\""),
        ("b.org", "10.0.0.1", "", "Invalid backend"),
        ("b.org", "web", "access.source=10.0.0.0/8", "did you mean"),
        ("b.org", "web", "access.users=(hidden)", "no hidden value"),
        ("b.org", "web", "access.service=http://gone/", "Instance \"gone\" not found"),
        ("b.org", "web", "access.service=http://auth.a.org/", "no project \"a.org\""),
        ("a.org", "web", "tls=passthrough", "needs its whole host"),
        ("tls.a.org/x", "web", "", "needs its whole host"),
    ] {
        rejected(one.post(ROUTES, route(name, instance, keys)), expected);
    }
    rejected(one.patch(&url("a.org/api"), json!({"backends": []})), "1 to 64 backends");
    rejected(one.post("/1.0/ingresses/lan/routes", route("b.org", "web", "")), "Ingress not found");
    assert_eq!(one.get(&format!("{ROUTES}?recursion=1"))?, before);
    Ok(())
}

#[test]
fn the_password_hashes_of_a_project_must_load_quickly() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    one.init("web", json!({}))?;
    let users = |count: usize, cost: &str| {
        let user = |number| format!("user{number}:$2y${cost}${}", "a".repeat(53));
        format!("access.users={}", Vec::from_iter((0..count).map(user)).join(","))
    };

    one.post(ROUTES, route("a.org", "web", &users(20, "10")))?;
    rejected(one.post(ROUTES, route("b.org", "web", &users(20, "10"))), "too long to load");
    one.post(ROUTES, route("b.org", "web", &users(100, "05")))?;
    one.patch(&url("a.org"), json!({"description": "counted once"})).map(drop)
}

#[test]
fn a_new_route_gets_the_smallest_free_slot() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    one.init("web", json!({}))?;
    let add = |names: [&str; 4]| {
        names.into_iter().try_for_each(|name| one.post(ROUTES, route(name, "web", "")).map(drop))
    };

    add(["a", "b", "c", "d"])?;
    one.delete(&url("a"))?;
    one.delete(&url("c"))?;
    add(["e", "f", "g", "h"])?;

    let all = one.block_on(one.ctx().db.read(routes::list)).unwrap();
    let slots = Vec::from_iter(all.iter().map(|found| format!("{}{}", found.name, found.slot)));
    assert_eq!(slots.join(" "), "b1 d3 e0 f2 g4 h5");
    Ok(())
}

#[test]
fn the_serving_member_follows_single_routes_and_their_project() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    let team = one.create_project("team", json!({}))?;
    team.init("web", json!({}))?;
    let served = || -> Outcome<Vec<String>> {
        let state = one.get(&format!("{PUBLIC}/state"))?;
        let describe = |route: &Value| {
            let [project, name] = ["project", "name"].map(|field| route[field].as_str().unwrap());
            format!("{project} {name} {}", route["backends"][0]["port"])
        };
        Ok(state["routes"].as_array().unwrap().iter().map(describe).collect())
    };

    for name in ["c.org", "a.org", "b.org"] {
        team.post(ROUTES, route(name, "web", ""))?;
    }
    team.patch(&url("a.org"), json!({"backends": [{"instance": "web", "port": 81}]}))?;
    team.delete(&url("b.org"))?;
    assert_eq!(served()?, ["team a.org 81", "team c.org 80"]);

    one.delete("/1.0/projects/team?force=1")?;
    wait_until_eq(|| served().unwrap().len(), 0);
    Ok(())
}

#[test]
fn routes_follow_renames_in_their_project_but_no_move_out_of_it() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    let other = one.create_project("other", json!({}))?;
    for (client, host) in [(&*one, "a.org"), (&other, "b.org")] {
        client.init("web", json!({}))?;
        client.post(ROUTES, route(host, "web", "access.service=http://web:9091/check"))?;
    }

    one.post("/1.0/instances/web", json!({"name": "front"}))?;
    let renamed = one.get(&url("a.org"))?;
    assert_eq!(renamed["backends"][0]["instance"], "front");
    assert_eq!(renamed["config"]["access.service"], "http://front:9091/check");
    let untouched = other.get(&url("b.org"))?;
    assert_eq!(untouched["backends"][0]["instance"], "web");
    assert_eq!(untouched["config"]["access.service"], "http://web:9091/check");

    // The project of the route has an unrelated instance with the new name.
    one.init("shop", json!({}))?;
    one.post(
        "/1.0/instances/front",
        json!({"name": "shop", "project": "other", "migration": true}),
    )?;
    other.get("/1.0/instances/shop")?;
    let left = one.get(&url("a.org"))?;
    assert_eq!(left["backends"], json!([]));
    assert_eq!(left["config"]["access.service"], "http://(deleted):9091/check");
    Ok(())
}

#[test]
fn a_namesake_of_a_deleted_backend_is_not_published() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    let backend = |name| json!({"instance": name, "port": 80});
    let recreate = |name| {
        one.delete(&format!("/1.0/instances/{name}"))?;
        one.init(name, json!({}))
    };
    one.init("web", json!({}))?;
    one.init("spare", json!({}))?;
    one.post(ROUTES, json!({"name": "a.org", "backends": [backend("web"), backend("spare")]}))?;

    recreate("web")?;
    assert_eq!(one.get(&url("a.org"))?["backends"], json!([backend("spare")]));
    recreate("spare")?;
    assert_eq!(one.get(&url("a.org"))?["backends"], json!([]));

    // An access rule can precede the new backend.
    one.patch(&url("a.org"), config("access.sources", "10.0.0.0/8"))?;
    assert!(route_error(&one)?.contains("last backend was deleted"));
    one.patch(&url("a.org"), json!({"backends": [backend("web")]}))?;
    assert_eq!(route_error(&one)?, "");
    Ok(())
}

#[test]
fn a_namesake_of_a_deleted_access_service_admits_nobody() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    let login = one.create_project("login", json!({}))?;
    login.init("auth", json!({}))?;
    one.init("web", json!({}))?;
    one.post(ROUTES, route("a.org", "web", "access.service=http://auth.login:9091/check"))?;

    login.delete("/1.0/instances/auth")?;
    login.init("auth", json!({}))?;
    assert!(route_error(&one)?.contains("Its instance was deleted"));
    rejected(one.patch(&url("a.org"), json!({"description": "new"})), "Its instance was deleted");

    one.patch(&url("a.org"), config("access.service", "http://auth.login:9091/check"))?;
    assert!(!route_error(&one)?.contains("deleted"));
    Ok(())
}

#[test]
fn a_project_with_routes_is_only_deleted_by_force() -> Outcome {
    let [one] = cluster()?;
    create(&one, "public", "")?;
    let team = one.create_project("team", json!({}))?;
    team.init("web", json!({}))?;
    team.post(ROUTES, route("a.org", "web", "access.service=http://web.team/"))?;
    team.delete("/1.0/instances/web")?;

    rejected(one.delete("/1.0/projects/team"), "Only empty projects");
    one.delete("/1.0/projects/team?force=1")?;
    one.delete(PUBLIC).map(drop)
}

/// Returns the reason why the only route is not served.
fn route_error(member: &Member) -> Outcome<String> {
    member.block_on(member.ctx().tasks.run_once(tasks::INGRESSES)).unwrap();

    let state = member.get(&format!("{PUBLIC}/state"))?;
    Ok(state["routes"][0]["error"].as_str().unwrap().to_owned())
}
