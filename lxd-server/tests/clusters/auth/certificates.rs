//! Identities with certificates, beside the trust list.

use super::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use shared_api::paths::{CERTIFICATES, certificate};

/// Returns a request that adds a certificate to the trust list or as an identity.
fn entry(name: &str, key_pair: &KeyPair) -> Value {
    json!({"name": name, "type": "client", "certificate": STANDARD.encode(key_pair.der())})
}

fn invite(root: &Client, name: &str) -> Outcome<String> {
    Ok(shared_api::token::encode(&root.post(TLS_IDENTITIES, json!({"name": name, "token": true}))?))
}

#[test]
fn the_token_of_a_pending_identity_works_once_on_either_route() -> Outcome {
    let [one] = cluster()?;
    for (route, field) in [(TLS_IDENTITIES, "trust_token"), (CERTIFICATES, "password")] {
        let repeating = one.with_header("idempotency-key", field);
        invite(&repeating, field)?;
        let request = json!({"type": "client", field: invite(&repeating, field)?});
        assert_eq!(one.get(&identity("tls", field))?["type"], "Client certificate (pending)");

        let laptop = one.remote(Some(&key_pair()));
        laptop.post(route, request.clone())?;
        assert_eq!(whoami(&laptop), format!("tls/{field}"));
        assert_eq!(laptop.get(CURRENT_IDENTITY)?["effective_permissions"], json!([]));
        rejected(one.remote(Some(&key_pair())).post(route, request), "No matching");
    }
    assert_eq!(sql(&one, "SELECT 1 FROM requests_steps WHERE value LIKE '%secret%'"), 0);

    let late = json!({"trust_token": invite(&one, "late")?});
    sql(&one, "UPDATE auth_tokens SET expires_at = 0");
    rejected(one.remote(Some(&key_pair())).post(TLS_IDENTITIES, late), "has expired");

    invite(&one, "late")?;
    one.put("/1.0/cluster", json!({"enabled": false}))?;
    rejected(one.get(&identity("tls", "late")), "not found");
    one.get(&identity("tls", "password")).map(drop)
}

#[test]
fn a_certificate_has_only_one_holder() -> Outcome {
    let [one] = cluster()?;
    let listed = key_pair();
    let own = key_pair();
    one.post(CERTIFICATES, entry("ops", &listed))?;
    one.post(TLS_IDENTITIES, entry("laptop", &own))?;

    for taken in [&listed, &one.ctx().tls.server()] {
        let renewal = json!({"tls_certificate": taken.certificate});
        rejected(one.post(TLS_IDENTITIES, entry("new", taken)), "already in trust store");
        rejected(one.patch(&identity("tls", "laptop"), renewal), "already in trust store");
    }
    rejected(one.post(CERTIFICATES, entry("new", &own)), "belongs to an identity");
    rejected(
        one.patch(&certificate(&listed.fingerprint), entry("ops", &own)),
        "belongs to an identity",
    );

    assert_eq!(one.get(&identity("tls", "ops"))?["type"], "Client certificate (unrestricted)");
    rejected(one.put(&identity("tls", "ops"), json!({"groups": ["a"]})), "cannot belong to groups");
    rejected(one.delete(&identity("tls", "node1")), "cluster member cannot be deleted");
    Ok(())
}

#[test]
fn only_a_certificate_renews_itself_and_its_sessions_end_with_it() -> Outcome {
    let [one] = cluster()?;
    let url = identity("tls", "laptop");
    one.post(AUTH_GROUPS, group("ops", &[ADMIN]))?;

    for (collection, error) in [(TLS_IDENTITIES, DENIED), (CERTIFICATES, "cannot belong to groups")]
    {
        let old = key_pair();
        let new = key_pair();
        let mut request = entry("laptop", &old);
        request["restricted"] = true.into();
        one.post(collection, request)?;

        let laptop = one.remote(Some(&old));
        let session = one.bearer(&log_in(&laptop, json!({}))?);
        let renewal = json!({"tls_certificate": new.certificate});
        rejected(session.patch(&url, renewal.clone()), DENIED);
        rejected(laptop.patch(&url, json!({"groups": ["ops"]})), error);
        laptop.patch(&url, renewal)?;

        let renewed = one.remote(Some(&new));
        assert_eq!([&laptop, &session, &renewed].map(whoami), ["403", "401", "tls/laptop"]);

        let session = one.bearer(&log_in(&renewed, json!({}))?);
        one.delete(&url)?;
        assert_eq!([&renewed, &session].map(whoami), ["403", "401"]);
    }
    Ok(())
}

#[test]
fn editors_of_the_trust_list_cannot_take_over_its_entries() -> Outcome {
    let [one] = cluster()?;
    let admin = key_pair();
    let url = certificate(&admin.fingerprint);
    one.post(CERTIFICATES, entry("ops", &admin))?;
    let ci = one.bearer(&token(&one, "ci", &[&format!("certificate {url} can_edit")])?);
    assert_eq!(ci.get(CERTIFICATES)?, json!([url]));

    let other = key_pair().certificate;
    rejected(ci.patch(&url, json!({"certificate": other})), "Only the name");
    rejected(ci.patch(&url, json!({"restricted": true})), "Only the name");
    rejected(ci.patch(&identity("tls", "ops"), json!({"tls_certificate": other})), "Only the name");
    rejected(ci.delete(&url), DENIED);
    ci.patch(&url, json!({"name": "former"}))?;

    one.patch(&auth_group("ci"), group("", &[&format!("certificate {url} can_delete")]))?;
    ci.delete(&url).map(drop)
}

#[test]
fn only_tokens_of_this_server_take_precedence_over_a_certificate() -> Outcome {
    let [one] = cluster()?;
    let tenant = one.tenant("default")?;
    let own = whoami(&tenant);
    let valid = format!("Bearer {}", token(&one, "ci", &[])?);

    for (header, expected) in [
        (valid.as_str(), "bearer/ci"),
        (&format!("{valid}A"), "401"),
        ("Bearer for-a-proxy", &own),
        ("Bearer", &own),
        ("Basic YQ==", &own),
    ] {
        assert_eq!(whoami(&tenant.with_header("authorization", header)), expected, "{header}");
    }
    Ok(())
}

#[test]
fn an_identity_shows_the_expiry_of_its_certificate_and_may_delete_itself() -> Outcome {
    let [one] = cluster()?;
    let own = key_pair();
    one.post(TLS_IDENTITIES, entry("laptop", &own))?;
    let laptop = one.remote(Some(&own));
    let url = &identity("tls", "laptop");

    let expiry = json!(own.expires_at().unwrap());
    assert_eq!(one.get(url)?["expires_at"], expiry);
    assert_eq!(laptop.get(CURRENT_IDENTITY)?["expires_at"], expiry);

    rejected(one.identity("viewer", &["server /1.0 viewer"])?.delete(url), "not authorized");
    laptop.delete(url)?;
    assert_eq!(laptop.get("/1.0")?["auth"], "untrusted");
    Ok(())
}
