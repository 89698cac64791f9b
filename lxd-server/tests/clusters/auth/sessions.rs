//! Bearer tokens, login links and sessions.

use super::*;
use base::limits::SESSIONS_MAX;
use jsonwebtoken::dangerous::insecure_decode_claims;
use lxd_control::auth::principals::{self, Freshness};
use lxd_member::access::{Action, Caller, Object, Permit};
use lxd_member::operations::{Metadata, NewOperation, under};
use shared_api::cluster::MemberState;
use shared_api::paths::{CURRENT_SESSION, OIDC_SESSIONS, operation};
use std::future::pending;

#[test]
fn a_bearer_token_works_at_every_member_until_it_is_replaced_or_revoked() -> Outcome {
    let [one, two] = cluster()?;
    let url = identity_token("bearer", "ci");
    let first = token(&one, "ci", &[ADMIN])?;
    let claims: Value = insecure_decode_claims(&first).unwrap();
    assert_eq!(claims["server_cert_fingerprint"], one.ctx().tls.public().fingerprint);

    let ci = two.bearer(&first);
    let forwarded = ci.on("node1").get("/1.0")?;
    assert_eq!(forwarded["environment"]["server_name"], "node1");
    assert_eq!(forwarded["auth_user_method"], "bearer");
    rejected(ci.post(&url, json!({})), "its own token");
    rejected(ci.delete(CURRENT_SESSION), "does not belong to a session");
    rejected(one.post(&url, json!({"expiry": "3h"})), "Invalid expiry");

    let session = two.bearer(&log_in(&ci, json!({}))?);
    assert_eq!(session.get(CURRENT_IDENTITY)?, ci.get(CURRENT_IDENTITY)?);

    let second = two.bearer(&text(&one.post(&url, json!({}))?["token"]));
    assert_eq!([&ci, &session, &second].map(whoami), ["401", "401", "bearer/ci"]);
    one.delete(&url)?;
    assert_eq!(whoami(&second), "401");
    Ok(())
}

#[test]
fn a_link_opens_one_session_which_ends_by_logout_or_expiry() -> Outcome {
    let [one] = cluster()?;
    let browser = one.remote(None);
    let link = one.post(LOGIN_LINKS, json!({}))?;
    assert_eq!(whoami(&one.bearer(&text(&link["secret"]))), "401");

    let secret = text(&browser.post(SESSIONS, link.clone())?["token"]);
    rejected(browser.post(SESSIONS, link), "already used");
    rejected(browser.post(SESSIONS, json!({"secret": secret})), "already used");

    let ci = one.bearer(&token(&one, "ci", &[])?);
    let session = one.bearer(&secret);
    let derived = one.bearer(&log_in(&session, json!({"identity": "bearer/ci"}))?);
    assert_eq!([&session, &derived].map(whoami), ["unix/root", "bearer/ci"]);
    session.delete(CURRENT_SESSION)?;
    assert_eq!([&session, &derived].map(whoami), ["401", "401"]);

    for _ in 0..SESSIONS_MAX {
        ci.post(LOGIN_LINKS, json!({}))?;
    }
    let link = ci.post(LOGIN_LINKS, json!({}))?;
    assert_eq!(sql(&one, "SELECT 1 FROM auth_tokens WHERE parent_id"), usize::from(SESSIONS_MAX));

    sql(&one, "UPDATE auth_tokens SET expires_at = 0 WHERE parent_id");
    rejected(browser.post(SESSIONS, link), "has expired");
    sql(&one, "UPDATE auth_tokens SET expires_at = 0");
    assert_eq!(whoami(&ci), "401");

    clean_up(&one);
    assert_eq!(sql(&one, "SELECT 1 FROM auth_tokens"), 0);
    Ok(())
}

#[test]
fn sessions_of_links_end_by_deletion_and_with_the_rights_of_their_creator() -> Outcome {
    let [one] = cluster()?;
    let ci = one.bearer(&token(&one, "ci", &["server /1.0 permission_manager"])?);
    let root = one.bearer(&log_in(&one, json!({}))?);
    let url = text(&one.get(OIDC_SESSIONS)?[0]);
    assert_eq!(one.get(&url)?["username"], "root");
    rejected(ci.delete(&url), "not found");
    one.delete(&url)?;
    assert_eq!(whoami(&root), "401");

    let ops = one.identity("ops", &[ADMIN])?;
    let own = one.bearer(&log_in(&ops, json!({}))?);
    let borrowed = one.bearer(&log_in(&ops, json!({"identity": "bearer/ci"}))?);
    assert_eq!(whoami(&borrowed), "bearer/ci");
    one.delete(&auth_group("ops"))?;
    assert_eq!([&own, &borrowed].map(whoami), ["tls/ops", "401"]);
    Ok(())
}

#[test]
fn sessions_without_a_quorum_only_read_and_end_with_their_creator() -> Outcome {
    let [mut one, two] = cluster()?;
    let ci = two.bearer(&token(&two, "ci", &[ADMIN])?);
    one.power_off();
    wait_until_eq(|| two.ctx().db.status().quorum, false);

    let link = ci.post(LOGIN_LINKS, json!({}))?;
    let opened = two.remote(None).post(SESSIONS, link.clone())?;
    assert_eq!([&link["read_only"], &opened["read_only"]], [true, true]);
    let session = two.bearer(&text(&opened["token"]));
    let root = two.bearer(&log_in(&two, json!({}))?);
    assert_eq!([&session, &root].map(whoami), ["bearer/ci", "unix/root"]);
    session.get("/1.0/profiles?max-stale")?;

    one.start();
    wait_until_eq(|| two.get("/1.0/profiles").is_ok() && two.on("node1").get("/1.0").is_ok(), true);
    for client in [&session, &root] {
        assert_eq!(client.on("node1").get("/1.0")?["auth"], "trusted");
        rejected(client.on("node1").patch("/1.0", config("user.a", "b")), DENIED);
        rejected(client.post(LOGIN_LINKS, json!({})), DENIED);
    }

    two.delete(&identity("bearer", "ci"))?;
    root.delete(CURRENT_SESSION)?;
    assert_eq!([&session, &root].map(whoami), ["401", "401"]);
    Ok(())
}

/// Returns read-only sessions of a client and of root, which `two` has opened while `one` was off.
fn read_only_sessions(one: &mut Member, two: &Member, creator: &Client) -> Outcome<[Client; 2]> {
    one.power_off();
    wait_until_eq(|| two.ctx().db.status().quorum, false);
    let tokens = [log_in(creator, json!({}))?, log_in(two, json!({}))?];

    one.start();
    wait_until_eq(|| two.get("/1.0/profiles").is_ok() && two.on("node1").get("/1.0").is_ok(), true);
    Ok(tokens.map(|token| two.bearer(&token)))
}

/// Starts an operation with a socket for a client, as `exec` does, and returns its URL.
fn open_terminal(member: &Member, who: Caller) -> String {
    let permit = Permit { who, action: Action::Exec, object: Object::instance("default", "web") };
    let metadata = |secrets: Vec<String>| Metadata::from_iter([("fds".into(), json!(secrets))]);
    let task = NewOperation { project: Some("default".to_owned()), ..NewOperation::default() };

    let operations = &member.ctx().operations;
    let spawn = async { operations.spawn_with_sockets(task, 1, metadata, |_, _| pending()) };
    operation(member.block_on(under(permit, spawn)).unwrap().id.to_string())
}

/// Returns the holder of a token, as a member identifies it.
fn caller(member: &Member, token: &str) -> Caller {
    member.block_on(async {
        let ctx = member.ctx();
        let proof = principals::proof_of(ctx, token, Freshness::Local).await.unwrap().unwrap();
        let holder = principals::look_up(ctx, &proof, Freshness::Local).await.unwrap().unwrap();
        Caller::client(proof, holder, ([127, 0, 0, 1], 4321).into())
    })
}

#[test]
fn read_only_sessions_get_no_secrets_of_their_creator_from_any_member() -> Outcome {
    let [mut one, two] = cluster()?;
    let secret = token(&two, "ci", &[ADMIN])?;
    let ci = two.bearer(&secret);
    let [of_ci, of_root] = read_only_sessions(&mut one, &two, &ci)?;

    for member in [&two, &one] {
        for (creator, who, session) in
            [(&ci, caller(&two, &secret), &of_ci), (&*two, Caller::Socket { uid: 0 }, &of_root)]
        {
            let url = open_terminal(member, who);
            assert!(creator.get(&url)?["metadata"]["fds"].is_array());
            for url in [format!("{url}/wait?timeout=0"), url] {
                assert_eq!(session.get(&url)?["metadata"], json!({}), "{url}");
            }
            assert!(!session.get("/1.0/operations?recursion=1")?.to_string().contains("fds"));
        }
    }

    // Only administrators see the tasks of a member.
    let tasks = |client: &Client| {
        let state = client.get("/1.0/cluster/members/node1/state").unwrap();
        serde_json::from_value::<MemberState>(state).unwrap().health.tasks.len()
    };
    assert_eq!([&ci, &of_ci, &of_root].map(|client| tasks(client) > 0), [true, false, false]);
    Ok(())
}

#[test]
fn read_only_sessions_cannot_repeat_the_requests_of_their_creator() -> Outcome {
    let [mut one, two] = cluster()?;
    let ci = two.bearer(&token(&two, "ci", &[ADMIN])?);
    let [session, _] = read_only_sessions(&mut one, &two, &ci)?;
    let other = two.bearer(&log_in(&ci, json!({}))?);
    let url = text(&two.get(OIDC_SESSIONS)?[0]);

    let delete = |client: &Client| client.with_header("idempotency-key", "first").delete(&url);
    delete(&ci)?;
    assert_eq!(whoami(&other), "401");
    delete(&ci)?;
    rejected(delete(&session), "Session not found");
    Ok(())
}
