//! Single sign-on.

use super::*;
use crate::provider::{Provider, Signer};
use lxd_server::http::extract::Query;
use shared_api::paths::{OIDC_IDENTITIES, OIDC_SESSIONS, escape, unescape};

const OPS: &str = "oidc/ops@example.org";

/// Starts a provider whose group `staff` maps to administrators.
fn configure(root: &Client) -> Outcome<Provider> {
    let provider = root.block_on(Provider::start());
    let keys = json!({"oidc.issuer": provider.issuer, "oidc.client.id": "lxd", "oidc.groups.claim": "groups"});
    root.patch("/1.0", json!({"config": keys}))?;
    root.post(AUTH_GROUPS, group("ops", &[ADMIN]))?;
    root.post(PROVIDER_GROUPS, json!({"name": "staff", "groups": ["ops"]}))?;
    Ok(provider)
}

fn location(browser: &Client, url: &str) -> String {
    unescape(browser.headers(url)["location"].to_str().unwrap())
}

#[test]
fn each_login_updates_the_groups_of_the_same_account() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;
    let open = |id: Value, access: Value| {
        let tokens = json!({"id_token": provider.jwt(id), "access_token": provider.opaque(access)});
        one.remote(None).post(SESSIONS, tokens).map(|session| one.bearer(&text(&session["token"])))
    };

    let first = open(json!({}), json!({"groups": ["staff"]}))?;
    assert_eq!(first.get(CURRENT_IDENTITY)?["effective_groups"], json!(["ops"]));
    rejected(open(json!({"sub": "2"}), json!({})).map(drop), "another user");
    rejected(open(json!({"sub": "2"}), json!({"sub": "2"})).map(drop), "another account");

    *provider.signer.lock() = Signer::default();
    let second = open(json!({}), json!({}))?;
    assert_eq!(first.get(CURRENT_IDENTITY)?["effective_groups"], json!([]));

    let oldest = text(&second.get(OIDC_SESSIONS)?[0]);
    rejected(one.tenant("default")?.delete(&oldest), "not found");
    second.delete(&oldest)?;
    assert_eq!([&first, &second].map(whoami), ["401", OPS]);

    one.patch("/1.0", config("oidc.issuer", ""))?;
    assert_eq!(whoami(&second), "401");
    Ok(())
}

#[test]
fn groups_are_found_in_the_claims_of_common_providers() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;

    for (path, claims) in [
        ("realm_access.roles", json!({"realm_access": {"roles": ["staff"]}})),
        (
            "resource_access.a.b.roles",
            json!({"resource_access": {"a": {}, "a.b": {"roles": ["staff"]}}}),
        ),
        ("https://example.org/roles", json!({"https://example.org/roles": "staff"})),
        (
            "urn:zitadel:iam:org:project:roles",
            json!({"urn:zitadel:iam:org:project:roles": {"staff": {"1": "example.org"}}}),
        ),
        ("flags", json!({"flags": {"staff": true, "board": false}})),
    ] {
        one.patch("/1.0", config("oidc.groups.claim", path))?;

        let current = one.bearer(&provider.jwt(claims)).get(CURRENT_IDENTITY)?;
        assert_eq!(current["identity_provider_groups"], json!(["staff"]), "{path}");
        assert_eq!(current["effective_groups"], json!(["ops"]), "{path}");
    }
    Ok(())
}

#[test]
fn only_a_valid_access_token_of_the_same_user_adds_groups() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;

    for (mut access, groups) in [
        (json!({"aud": "account", "azp": "lxd"}), json!(["ops"])),
        (json!({"aud": "wiki"}), json!([])),
        (json!({"sub": "2"}), json!([])),
    ] {
        access["groups"] = json!(["staff"]);
        let tokens =
            json!({"id_token": provider.jwt(json!({})), "access_token": provider.jwt(access)});

        let session = one.bearer(&text(&one.remote(None).post(SESSIONS, tokens)?["token"]));
        assert_eq!(session.get(CURRENT_IDENTITY)?["effective_groups"], groups);
    }
    Ok(())
}

#[test]
fn withheld_groups_are_explained_unless_the_identity_has_others() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;
    let user = one.bearer(&provider.jwt(json!({"_claim_names": {"groups": "src1"}})));
    rejected(user.get(CURRENT_IDENTITY), "200 groups");
    assert_eq!(one.get(OIDC_SESSIONS)?, json!([]));

    one.patch(&identity("oidc", "ops@example.org"), json!({"groups": ["ops"]}))?;
    assert_eq!(user.get(CURRENT_IDENTITY)?["identity_provider_groups"], json!([]));
    Ok(())
}

#[test]
fn another_claim_names_users_but_never_selects_an_identity() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;
    let user = |claims| one.bearer(&provider.jwt(claims));
    let unverified =
        user(json!({"sub": "2", "email_verified": false, "login": "dev", "name": "qa"}));
    let without_email = user(json!({"sub": "3", "email": null, "login": "ci"}));
    assert_eq!(whoami(&user(json!({}))), OPS);
    one.patch(&identity("oidc", "ops@example.org"), json!({"groups": ["ops"]}))?;
    rejected(unverified.get("/1.0"), "oidc.claim");

    one.patch("/1.0", config("oidc.claim", "login"))?;
    assert_eq!(unverified.get(CURRENT_IDENTITY)?["id"], "dev");
    assert_eq!(unverified.get(CURRENT_IDENTITY)?["effective_groups"], json!([]));
    assert_eq!(whoami(&without_email), "oidc/ci");
    rejected(user(json!({"sub": "4", "login": "ops@example.org"})).get("/1.0"), "another account");
    rejected(one.get(&identity("oidc", "qa")), "not found");

    let renamed = user(json!({"login": "ops"})).get(CURRENT_IDENTITY)?;
    assert_eq!([&renamed["id"], &renamed["groups"][0]], ["ops", "ops"]);
    Ok(())
}

#[test]
fn errors_name_the_issuer_and_the_audience_of_foreign_access_tokens() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;

    for (claim, value) in [("iss", "https://sts.example/tenant/"), ("aud", "graph")] {
        rejected(one.bearer(&provider.jwt(json!({claim: value}))).get("/1.0"), value);
    }
    Ok(())
}

#[test]
fn kept_tokens_do_not_undo_the_deletion_of_their_identity() -> Outcome {
    let [one] = cluster()?;
    let provider = configure(&one)?;
    let open = |token: &str| one.remote(None).post(SESSIONS, json!({"id_token": token}));
    let kept = provider.jwt(json!({"iat": base::clock::now().as_second() - 5}));
    open(&kept)?;
    rejected(open(&provider.jwt(json!({"iat": 1}))), "too old");

    one.delete(&identity("oidc", "ops@example.org"))?;
    rejected(open(&kept), "was deleted");
    assert_eq!(whoami(&one.bearer(&kept)), "401");

    let session = one.bearer(&text(&open(&provider.jwt(json!({})))?["token"]));
    one.patch("/1.0", config("oidc.groups.claim", "roles"))?;
    assert_eq!(whoami(&session), "401");
    Ok(())
}

#[test]
fn access_tokens_are_verified_once() -> Outcome {
    let [one] = cluster()?;
    let mut provider = configure(&one)?;
    assert_eq!(one.remote(None).get("/1.0")?["auth_methods"], json!(["tls", "oidc"]));

    let foreign = json!({"aud": "wiki"});
    for token in ["", "guess", &provider.jwt(json!({"exp": 1})), &provider.opaque(foreign)] {
        assert_eq!(whoami(&one.bearer(token)), "401");
        assert_eq!(one.bearer(token).headers("/1.0")["x-lxd-oidc-issuer"], provider.issuer);
    }

    let signed = one.bearer(&provider.jwt(json!({})));
    let opaque = one.bearer(&provider.opaque(json!({})));
    assert_eq!([&signed, &opaque].map(whoami), [OPS, OPS]);

    provider.server.abort();
    assert!(one.block_on(&mut provider.server).unwrap_err().is_cancelled());
    assert_eq!([&signed, &opaque].map(whoami), [OPS, OPS]);
    rejected(one.bearer("new").get("/1.0"), "Cannot reach the identity provider");
    Ok(())
}

#[test]
fn any_member_completes_a_login_for_the_browser_that_began_it() -> Outcome {
    let [one, two] = cluster()?;
    let provider = configure(&one)?;
    let browser = |member: &Client| {
        member
            .remote(None)
            .with_header("host", "lxd.example")
            .with_header("sec-fetch-site", "cross-site")
    };

    let begun = browser(&one).headers("/oidc/login");
    let sent = Query::of(&begun["location"].to_str().unwrap().parse().unwrap());
    assert_eq!(sent.get("redirect_uri"), Some("https://lxd.example/oidc/callback"));
    let callback = |nonce: Option<&str>| {
        let code =
            provider.opaque(json!({"nonce": nonce, "challenge": sent.get("code_challenge")}));
        format!("/oidc/callback?state={}&code={}", sent.get("state").unwrap(), escape(&code))
    };

    let own = browser(&two).with_header("cookie", begun["set-cookie"].to_str().unwrap());
    let other = browser(&two).with_header("cookie", "__Host-lxd-login=other");
    let valid = callback(sent.get("nonce"));
    assert!(location(&other, &valid).contains("another browser"));
    assert_eq!(location(&own, &callback(None)), "/ui/#error=The ID token belongs to another login");
    assert_eq!(one.get(OIDC_IDENTITIES)?, json!([]));

    let secret = location(&own, &valid).replace("/ui/#login=", "");
    let session = one.remote(None).post(SESSIONS, json!({"secret": secret}))?;
    assert_eq!(whoami(&two.bearer(&text(&session["token"]))), OPS);
    Ok(())
}
