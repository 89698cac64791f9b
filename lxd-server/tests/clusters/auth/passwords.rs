//! Logins with passwords and one-time codes, and the changes of an account.

use super::super::history::entries;
use super::invitations::{PASSWORD, accept, failure, invite, open};
use super::*;
use base::clock;
use base::limits::WRONG_CODES_FREE;
use lxd_control::auth::totp::Secret;
use lxd_member::db::backup;
use shared_api::paths::{
    self, CURRENT_SESSION, OIDC_SESSIONS, RECOVERY_CODES, TOTP, identity_reset,
};
use std::time::{Duration, Instant};

const SECRET: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";
const NEW_PASSWORD: &str = "another long password";
const WRONG: &str = "403 Wrong name or password";

/// Returns a session of the new viewer `ann`.
fn ann(member: &Member) -> Outcome<Client> {
    accept(member, &invite(member, "ann", "viewer", "")?)
}

fn login(password: &str, code: &str) -> Value {
    json!({"name": "ann", "password": password, "code": code})
}

/// Returns the code of the present time step, or of a later one.
fn code(steps: u64) -> String {
    Secret::parse(SECRET).unwrap().code(clock::now() + Duration::from_secs(30 * steps))
}

fn set_totp(client: &Client, secret: &str, code: &str) -> Outcome<Value> {
    client.put(TOTP, json!({"password": PASSWORD, "secret": secret, "code": code}))
}

fn set_password(client: &Client, old: &str, new: &str) -> Outcome<Value> {
    client.put(paths::PASSWORD, json!({"password": old, "new_password": new}))
}

/// Returns the recovery codes in a response.
fn recovery(response: &Value) -> Vec<String> {
    response["codes"].as_array().unwrap().iter().map(text).collect()
}

#[test]
fn a_password_opens_an_ordinary_session_at_every_member() -> Outcome {
    let [one, two] = cluster()?;
    ann(&one)?.delete(CURRENT_SESSION)?;

    let session = open(&two, login(PASSWORD, ""))?;
    assert_eq!(session.on("node1").get("/1.0")?["auth"], "trusted");
    assert_eq!(one.get(&text(&one.get(OIDC_SESSIONS)?[0]))?["username"], "bearer/ann");
    assert_eq!(entries(&one, "login-succeeded").len(), 2);

    sql(&one, "UPDATE auth_tokens SET expires_at = 0");
    assert_eq!(whoami(&session), "401");
    Ok(())
}

#[test]
fn failed_logins_look_alike_and_delay_their_address() -> Outcome {
    let [one] = cluster()?;
    ann(&one)?;
    invite(&one, "invited", "viewer", "")?;
    token(&one, "ci", &[])?;
    assert!(failure(open(&one, json!({"password": PASSWORD}))).starts_with("400 Provide"));

    for (name, password) in [
        ("ann", NEW_PASSWORD),
        ("ann", ""),
        ("unknown", PASSWORD),
        ("invited", PASSWORD),
        ("invited", ""),
        ("ci", PASSWORD),
        ("root", PASSWORD),
    ] {
        assert_eq!(failure(open(&one, json!({"name": name, "password": password}))), WRONG);
    }
    assert!(entries(&one, "login-failed")[0].ends_with("[password] Wrong name or password"));

    let start = Instant::now();
    open(&one, login(PASSWORD, ""))?;
    assert!(start.elapsed() >= Duration::from_secs(1));
    Ok(())
}

#[test]
fn a_login_needs_a_quorum_and_an_open_session_still_reads() -> Outcome {
    let [mut one, two] = cluster()?;
    let session = ann(&two)?;
    one.power_off();
    wait_until_eq(|| two.ctx().db.status().quorum, false);

    assert!(failure(open(&two, login(PASSWORD, ""))).starts_with("503"));
    assert_eq!(whoami(&session), "bearer/ann");
    let read_only = two.bearer(&log_in(&session, json!({}))?);

    one.start();
    wait_until_eq(|| open(&two, login(PASSWORD, "")).is_ok(), true);
    rejected(set_password(&read_only, PASSWORD, NEW_PASSWORD), DENIED);
    Ok(())
}

#[test]
fn a_new_password_needs_the_present_one_and_ends_the_other_sessions() -> Outcome {
    let [one] = cluster()?;
    let own = ann(&one)?;
    let other = open(&one, login(PASSWORD, ""))?;

    assert_eq!(failure(set_password(&own, "wrong", NEW_PASSWORD)), "403 Wrong password");
    assert!(failure(set_password(&own, PASSWORD, "short")).starts_with("400 The password must"));
    for client in [&*one, &one.bearer(&token(&one, "ci", &[])?)] {
        let outcome = set_password(client, PASSWORD, NEW_PASSWORD);
        assert_eq!(failure(outcome), "400 You do not log in with a password");
    }
    assert_eq!(whoami(&other), "bearer/ann");

    set_password(&own, PASSWORD, NEW_PASSWORD)?;
    assert_eq!([&own, &other].map(whoami), ["bearer/ann", "401"]);
    assert_eq!(failure(open(&one, login(PASSWORD, ""))), WRONG);
    open(&one, login(NEW_PASSWORD, "")).map(drop)
}

#[test]
fn codes_are_switched_on_and_off_with_the_password_and_a_code() -> Outcome {
    let [one] = cluster()?;
    let own = ann(&one)?;
    let other = open(&one, login(PASSWORD, ""))?;

    for (secret, code, expected) in [
        ("", code(0), "409 One-time codes are already switched off"),
        (&SECRET[8..], code(0), "400 The secret must be 32 characters"),
        ("not base32", code(0), "400 The secret must be 32 characters"),
        (SECRET, code(10), "400 Wrong code"),
        (SECRET, String::new(), "400 Wrong code"),
    ] {
        let actual = failure(set_totp(&own, secret, &code));
        assert!(actual.starts_with(expected), "{actual}");
    }
    rejected(own.put(TOTP, json!({"secret": SECRET, "code": code(0)})), "Wrong password");
    assert_eq!(other.get(CURRENT_IDENTITY)?["login"], "password");

    set_totp(&own, SECRET, &code(0))?;
    assert_eq!(own.get(CURRENT_IDENTITY)?["login"], "totp");
    assert_eq!(whoami(&other), "401");

    rejected(set_totp(&own, SECRET, &code(1)), "already switched on");
    rejected(set_totp(&own, "", ""), "Enter the code");
    assert_eq!(failure(set_totp(&own, "", &code(10))), "403 Wrong code");
    set_totp(&own, "", &code(1))?;
    open(&one, login(PASSWORD, "")).map(drop)
}

#[test]
fn a_code_works_once_in_the_cluster_and_survives_a_new_password() -> Outcome {
    let [one, two] = cluster()?;
    let own = ann(&one)?;
    let confirmation = code(0);
    set_totp(&own, SECRET, &confirmation)?;
    set_password(&own, PASSWORD, NEW_PASSWORD)?;

    let next = code(1);
    assert!(failure(open(&two, login(NEW_PASSWORD, ""))).starts_with("400 Enter the code"));
    assert_eq!(failure(open(&two, login(PASSWORD, &next))), WRONG);
    rejected(two.post(SESSIONS, login(NEW_PASSWORD, &confirmation)), "already used");

    assert_eq!(whoami(&open(&two, login(NEW_PASSWORD, &next))?), "bearer/ann");
    rejected(one.post(SESSIONS, login(NEW_PASSWORD, &next)), "already used");

    accept(&one, &text(&one.post(&identity_reset("bearer", "ann"), json!({}))?["secret"]))?;
    open(&two, login(PASSWORD, "")).map(drop)
}

#[test]
fn a_recovery_code_works_once_and_only_with_the_password_of_its_identity() -> Outcome {
    let [one, two] = cluster()?;
    let own = ann(&one)?;
    let codes = recovery(&set_totp(&own, SECRET, &code(0))?);
    let bob = accept(&one, &invite(&one, "bob", "viewer", "")?)?;
    let foreign = recovery(&set_totp(&bob, SECRET, &code(0))?);
    set_password(&own, PASSWORD, NEW_PASSWORD)?;

    assert_eq!(failure(one.post(SESSIONS, login(PASSWORD, &codes[0]))), WRONG);
    assert_eq!(failure(one.post(SESSIONS, login(NEW_PASSWORD, &foreign[0]))), "403 Wrong code");

    let typed = codes[0].to_uppercase().replace('-', " ");
    let session = open(&two, login(NEW_PASSWORD, &typed))?;
    assert_eq!(failure(one.post(SESSIONS, login(NEW_PASSWORD, &codes[0]))), "403 Wrong code");
    assert_eq!(session.get(CURRENT_IDENTITY)?["recovery_codes"], 9);
    Ok(())
}

#[test]
fn recovery_codes_end_with_new_ones_with_the_one_time_codes_and_with_a_reset() -> Outcome {
    let [one] = cluster()?;
    let own = ann(&one)?;
    let renew = |code: &str| own.post(RECOVERY_CODES, json!({"password": PASSWORD, "code": code}));
    let stored = || sql(&one, "SELECT 1 FROM recovery_codes");
    rejected(renew(""), "switch them on first");

    let former = recovery(&set_totp(&own, SECRET, &code(0))?);
    rejected(renew(""), "Enter the code");
    rejected(own.post(RECOVERY_CODES, json!({"code": former[0]})), "Wrong password");
    let new = recovery(&renew(&former[0])?);
    assert_eq!(failure(one.post(SESSIONS, login(PASSWORD, &former[1]))), "403 Wrong code");
    assert_eq!(stored(), 10);

    set_totp(&own, "", &new[0])?;
    assert_eq!(stored(), 0);

    set_totp(&own, SECRET, &code(0))?;
    one.post(&identity_reset("bearer", "ann"), json!({}))?;
    assert_eq!(stored(), 0);
    Ok(())
}

#[test]
fn wrong_codes_delay_the_identity_at_all_members() -> Outcome {
    let [one, two] = cluster()?;
    let codes = recovery(&set_totp(&ann(&one)?, SECRET, &code(0))?);

    // The unix socket has no address that could be delayed.
    for _ in 0..=WRONG_CODES_FREE {
        assert_eq!(failure(one.post(SESSIONS, login(PASSWORD, &code(10)))), "403 Wrong code");
    }
    assert!(failure(open(&two, login(PASSWORD, &code(1)))).starts_with("429 Too many wrong codes"));
    rejected(one.post(SESSIONS, login(PASSWORD, &codes[0])), "Too many wrong codes");

    sql(&one, "UPDATE passwords SET wrong_at = wrong_at - 60000000");
    open(&two, login(PASSWORD, &code(1)))?;
    assert_eq!(sql(&one, "SELECT 1 FROM passwords WHERE wrong_codes = 0"), 1);
    Ok(())
}

#[test]
fn the_database_and_the_history_contain_no_secrets() -> Outcome {
    let [one, _two] = cluster()?;
    let invitation = invite(&one.with_header("idempotency-key", "invite"), "ann", "viewer", "")?;
    let unused = invite(&one, "bob", "viewer", "")?;
    let own = accept(&one, &invitation)?;
    let enabled = set_totp(&own.with_header("idempotency-key", "totp"), SECRET, &code(0))?;
    set_password(&own.with_header("idempotency-key", "password"), PASSWORD, NEW_PASSWORD)?;
    rejected(one.remote(None).post(SESSIONS, json!({"name": PASSWORD})), "Wrong name");

    let rows = "SELECT * FROM auth_tokens; SELECT * FROM requests; SELECT * FROM requests_steps;
        SELECT * FROM recovery_codes; SELECT hash, hex(totp) FROM passwords";
    let rows = one.block_on(one.ctx().db.execute(rows)).unwrap();
    let stored = format!("{rows:?} {:?}", entries(&one, ""));
    assert!(stored.contains("$argon2id$") && stored.contains("identity-totp-enabled"));

    let secret_in_hex = "3132333435363738393031323334353637383930";
    for secret in [&invitation, &unused, PASSWORD, NEW_PASSWORD, SECRET, secret_in_hex] {
        assert!(!stored.contains(secret), "{secret}");
    }
    for code in recovery(&enabled) {
        assert!(!stored.contains(&code) && !stored.contains(&code.replace('-', "")), "{code}");
    }
    Ok(())
}

#[test]
fn a_restore_of_the_database_revives_neither_passwords_nor_invitations() -> Outcome {
    let [one] = cluster()?;
    set_totp(&ann(&one)?, SECRET, &code(0))?;
    let invitation = invite(&one, "bob", "viewer", "")?;

    one.block_on(one.ctx().db.write_idempotent(backup::discard_outdated)).unwrap();
    assert_eq!(failure(open(&one, login(PASSWORD, &code(1)))), WRONG);
    rejected(accept(&one, &invitation).map(drop), "already used");
    assert_eq!(one.get(&identity("bearer", "ann"))?["login"], "invited");
    assert_eq!(sql(&one, "SELECT 1 FROM recovery_codes"), 0);
    Ok(())
}
