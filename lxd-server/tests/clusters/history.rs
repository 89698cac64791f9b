//! The history as an audit trail: its verbs, authors and names, failures, logins, and the teams that may read it.

use base::limits::FAILED_LOGINS_PER_ADDRESS;
use host::instance::Control;
use lxd_member::tls::KeyPair;
use lxd_resources::model::host_parts::OnHost;
use shared_api::events::History;
use shared_api::paths::{CURRENT_SESSION, LOGIN_LINKS, SESSIONS, identity_token};

use super::*;

const WEB: &str = "/1.0/instances/web";

/// Returns the entries that a search finds, each as `AUTHOR ACTION SOURCE [DETAIL] ERROR`.
#[track_caller]
pub(super) fn entries(client: &Client, search: &str) -> Vec<String> {
    let found = client.without_parameters().get(&format!("/1.0/cluster/history?search={search}"));
    let history: History = serde_json::from_value(found.unwrap()).unwrap();

    let lines = history.changes.into_iter().map(|change| {
        let who = change.requestor;
        let author = if who.identity.is_empty() { who.username } else { who.identity };
        format!("{author} {} {} [{}] {}", change.action, change.source, change.detail, change.error)
    });
    lines.map(|line| line.trim().to_owned()).collect()
}

#[test]
fn the_errors_in_the_history_quote_no_rejected_secret() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    for (url, key) in [
        (WEB, "enviroment.PASSWORD"),
        ("/1.0", "network.ovn.client_key"),
        ("/1.0", "oidc.client.secert"),
    ] {
        rejected(one.patch(url, config(key, "sekret': sekret")), key);
    }

    let failures = entries(&one, "failed");
    assert_eq!(failures.len(), 3, "{failures:#?}");
    assert!(failures[2].contains("cannot set 'oidc.client.secert': unknown key"), "{failures:#?}");
    assert!(!failures.concat().contains("sekret"), "{failures:#?}");
    Ok(())
}

#[test]
fn changes_of_instances_and_volumes_have_true_verbs_and_authors() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").init("web", config("boot.autorestart", "true"))?;
    one.local_user(1000).patch(WEB, config("environment.PASSWORD", "sekret"))?;
    one.on("node1").relocate("web", json!({"pool": "other"}))?;
    one.act("web", "start")?;

    let id = one.containers.instance("web").unwrap().id;
    one.block_on(one.ctx().runtime().control(id, Control::Kill)).unwrap();
    let expected = [
        "root instance-created /1.0/instances/web []",
        "unix/1000 instance-updated /1.0/instances/web [keys environment.PASSWORD]",
        "root instance-moved /1.0/instances/web [from node2 to node1; from pool local to other]",
        "root instance-started /1.0/instances/web []",
        "cluster instance-crashed /1.0/instances/web [Its first process was killed by signal 9]",
        "cluster instance-started /1.0/instances/web []",
    ];
    wait_until_eq(|| entries(&two, WEB), expected);

    one.post("/1.0/cluster/members/node1/state", json!({"action": "evacuate"}))?;
    assert_eq!(
        entries(&two, "instance-moved")[1],
        "cluster instance-moved /1.0/instances/web [from node1 to node2]"
    );

    two.on("node2").post(LOCAL, json!({"name": "data"}))?;
    two.post(&format!("{LOCAL}/data"), json!({"name": "data", "pool": "other"}))?;
    let old = format!("{LOCAL}/data?target=node2");
    assert_eq!(
        entries(&one, "storage-volume"),
        [
            format!("root storage-volume-created {old} []"),
            format!("root storage-volume-moved {OTHER}/data?target=node2 [from {old}]"),
        ]
    );
    Ok(())
}

#[test]
fn changes_of_access_name_the_identity_and_the_permission() -> Outcome {
    let [one] = cluster()?;
    let url = "/1.0/auth/identities/bearer/ci";
    one.post("/1.0/auth/groups", group("ops", &["server /1.0 viewer"]))?;
    one.put("/1.0/auth/groups/ops", group("", &["project /1.0/projects/default operator"]))?;
    assert_eq!(
        entries(&one, "auth-group"),
        [
            "root auth-group-created /1.0/auth/groups/ops [granted viewer on /1.0]",
            "root auth-group-updated /1.0/auth/groups/ops \
             [granted operator on /1.0/projects/default; revoked viewer on /1.0]",
        ]
    );

    one.post("/1.0/auth/identities/bearer", json!({"name": "ci", "groups": ["ops"]}))?;
    let id = one.get(url)?["id"].take();
    let source = format!("/1.0/auth/identities/bearer/{}", id.as_str().unwrap());
    one.post(&identity_token("bearer", "ci"), json!({}))?;
    one.delete(&identity_token("bearer", "ci"))?;
    one.put(url, json!({"groups": []}))?;
    one.delete(url)?;
    assert_eq!(
        entries(&one, "bearer/ci"),
        [
            format!("root identity-created {source} [bearer/ci; added to ops]"),
            format!("root identity-token-issued {source} [bearer/ci]"),
            format!("root identity-token-revoked {source} [bearer/ci]"),
            format!("root identity-updated {source} [bearer/ci; removed from ops]"),
            format!("root identity-deleted {source} [bearer/ci]"),
        ]
    );
    Ok(())
}

#[test]
fn failures_are_recorded_once_and_show_their_errors_to_administrators_and_authors() -> Outcome {
    let [one, two] = cluster()?;
    let team = one.identity("team", &["project /1.0/projects/default operator"])?;
    let viewer = one.identity("viewer", &["project /1.0/projects/default viewer"])?;
    one.on("node2").init("web", json!({}))?;
    two.containers.set_fault(Some(Fault::Start));

    let start = team.act("web", "start").unwrap_err().text;
    rejected(team.act("web", "jump"), "Unknown action");
    let denial = viewer.delete(WEB).unwrap_err().text;
    let expected = |start: &str, jump: &str| {
        [
            format!("tls/team operation-failed {WEB} [Starting instance] {start}"),
            format!("tls/team request-failed {WEB}/state [PUT] {jump}"),
        ]
    };
    assert!(start.contains("the host has a fault"), "{start}");
    assert_eq!(entries(&one, "failed"), expected(&start, "Unknown action: 'jump'"));
    assert_eq!(entries(&team, "failed"), entries(&one, "failed"));
    assert_eq!(entries(&viewer, "failed"), expected("(hidden)", "(hidden)"));

    let denied = format!("tls/viewer request-denied {WEB} [DELETE] {denial}");
    assert_eq!(entries(&two, "denied"), [denied]);
    assert_eq!(entries(&team, "denied"), [""; 0]);

    // A request without a lifecycle event has an entry if its route declares one.
    one.post("/internal/sql", json!({"database": "global", "query": "SELECT 1"}))?;
    assert_eq!(entries(&two, "sql"), ["root sql-executed /internal/sql []"]);
    Ok(())
}

#[test]
fn logins_are_recorded_and_failed_ones_are_limited() -> Outcome {
    let [one, two] = cluster()?;
    one.post("/1.0/auth/identities/bearer", json!({"name": "ci"}))?;
    let link = one.post(LOGIN_LINKS, json!({"identity": "bearer/ci"}))?;
    let session = two.remote(None).post(SESSIONS, link.clone())?;
    let client = two.bearer(session["token"].as_str().unwrap());
    client.delete(CURRENT_SESSION)?;

    rejected(two.remote(None).post(SESSIONS, link), "already used");
    rejected(client.get("/1.0/instances"), "revoked");
    let found = entries(&one, SESSIONS);
    let expected = [
        "bearer/ci login-succeeded /1.0/auth/sessions []",
        "bearer/ci logged-out /1.0/auth/sessions []",
        "login-failed /1.0/auth/sessions [login link] The login link was already used",
        "login-failed /1.0/auth/sessions [bearer token] The token is invalid",
    ];
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    assert!(found.iter().zip(expected).all(|(line, start)| line.starts_with(start)), "{found:#?}");

    let key_pair = KeyPair::generate("unknown", &[]).unwrap();
    for _ in 0..20 {
        rejected(one.remote(Some(&key_pair)).delete(WEB), "not authorized");
    }
    let credential = &key_pair.fingerprint[..12];
    assert_eq!(entries(&two, credential).len(), FAILED_LOGINS_PER_ADDRESS);
    assert_eq!(entries(&two, WEB), [""; 0]);
    Ok(())
}

#[test]
fn the_history_of_a_project_follows_its_rename_and_never_passes_to_a_namesake() -> Outcome {
    let [one, mut two] = cluster()?;
    let create = |team: &str| {
        one.post("/1.0/projects", json!({"name": "cust"}))?;
        one.identity(team, &["project /1.0/projects/cust operator"])
    };
    let first = create("first")?;
    two.get("/1.0/projects/cust")?;
    two.block_on(two.ctx().tasks.run_once("history-projects")).unwrap();
    two.project("cust").post("/1.0/profiles", json!({"name": "early"}))?;
    two.project("cust").delete("/1.0/profiles/early")?;
    one.post("/1.0/projects/cust", json!({"name": "former"}))?;

    let second = create("second")?;
    second.project("cust").post("/1.0/profiles", json!({"name": "late"}))?;
    two.restart();
    one.wait_until_online();
    wait_until_eq(
        || entries(&first, "cust"),
        [
            "root project-created /1.0/projects/cust []",
            "root profile-created /1.0/profiles/early?project=cust []",
            "root profile-deleted /1.0/profiles/early?project=cust []",
        ],
    );
    assert_eq!(
        entries(&second, "project"),
        [
            "root project-created /1.0/projects/cust []",
            "tls/second profile-created /1.0/profiles/late?project=cust []",
        ]
    );

    second.project("cust").delete("/1.0/profiles/late")?;
    one.delete("/1.0/projects/cust")?;
    assert_eq!(entries(&create("third")?, "cust"), ["root project-created /1.0/projects/cust []"]);
    assert_eq!(entries(&one, "profiles/late").len(), 2);
    Ok(())
}

#[test]
fn the_viewer_of_one_object_does_not_see_the_history_of_a_former_namesake() -> Outcome {
    const PROFILE: &str = "/1.0/profiles/web";
    let [one] = cluster()?;
    for name in ["web", "next"] {
        one.init(name, json!({}))?;
    }
    one.snapshot(WEB, "secret")?;
    one.post(WEB, json!({"name": "former"}))?;
    one.post("/1.0/instances/next", json!({"name": "web"}))?;
    one.snapshot(WEB, "own")?;
    one.post("/1.0/profiles", json!({"name": "web"}))?;
    one.delete(PROFILE)?;
    one.post("/1.0/profiles", json!({"name": "web"}))?;

    let rights = [format!("instance {WEB} can_view"), format!("profile {PROFILE} can_view")];
    let viewer = one.identity("guest", &[&rights[0], &rights[1]])?;
    assert_eq!(
        entries(&viewer, "/web"),
        [
            format!("root instance-renamed {WEB} []"),
            format!("root instance-snapshot-created {WEB}/snapshots/own []"),
            format!("root profile-created {PROFILE} []"),
        ]
    );

    let of_all = one.identity("team", &["project /1.0/projects/default can_view_instances"])?;
    assert_eq!(entries(&of_all, "secret").len(), 1);
    Ok(())
}

#[test]
fn only_operators_see_the_programs_and_files_of_accesses() -> Outcome {
    let [one] = cluster()?;
    one.init("web", json!({}))?;
    let viewer = one.identity("viewer", &["server /1.0 viewer"])?;
    let operator = one.identity("operator", &["project /1.0/projects/default operator"])?;
    let root = lxd_member::access::Caller::Socket { uid: 0 };
    for (action, context) in [
        ("instance-exec", json!({"command": ["mysql", "-psekret"]})),
        ("instance-file-retrieved", json!({"path": "/etc/shadow"})),
    ] {
        one.ctx().events.lifecycle(action, WEB, &root, context.as_object().cloned());
    }

    let expected = |program: &str, path: &str| {
        [
            format!("root instance-exec {WEB} [{program}]"),
            format!("root instance-file-retrieved {WEB} [{path}]"),
        ]
    };
    assert_eq!(entries(&operator, WEB)[1..], expected("mysql", "/etc/shadow"));
    assert_eq!(entries(&viewer, WEB)[1..], expected("", ""));
    assert!(entries(&viewer, "shadow").is_empty());
    Ok(())
}
