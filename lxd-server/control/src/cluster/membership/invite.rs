//! Join tokens: creating, listing and revoking them, and admitting servers that present one.

use super::edit::check_failure_domain;
use super::{accept, groups};
use crate::cluster::shared;
use base::clock;
use base::failpoint::reached;
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::tokens::{self, End, FAILURE_DOMAIN, Join, Token};
use lxd_member::db::tables::{config, members};
use lxd_member::error::{Error, Kind, Result};
use lxd_resources::everywhere::ObjectKind;
use lxd_resources::model::member;
use lxd_resources::model::tokens as token_view;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use serde_json::Map;
use shared_api::cluster::{JoinToken, JoinTokenMetadata, MembersPost};
use shared_api::config::{Effective, setting};
use shared_api::expiry::Expiry;
use shared_api::name::MemberName;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::reason::Reason;
use std::collections::BTreeMap;
use std::time::Duration;
use subtle::ConstantTimeEq;
use uuid::Uuid;

/// LXD's error for all invalid tokens. Details are reported only to clients with the correct secret.
const UNKNOWN: Reason = Reason::UnknownToken;

/// The credential of a joining server.
pub enum Credential {
    /// A join token.
    Token(JoinToken),
    /// The trust password, which the caller has verified.
    Password,
}

/// Creates a token that admits one member with this name. It replaces any earlier token for the name.
pub async fn invite(ctx: &Context, who: &Caller, request: &MembersPost) -> Result<Operation> {
    member::require_clustered(ctx)?;
    let name: MemberName = request.server_name.parse().map_err(Error::invalid)?;
    let config = token_config(request)?;

    let id = Uuid::new_v4();
    let secret = token_view::secret();
    let now = clock::now();
    let write = ctx.db.write("invite", |tx| {
        Pools::RULES.check_member_config(tx, &request.member_config)?;
        Networks::RULES.check_member_config(tx, &request.member_config)?;
        let mut config = config.clone();
        config.extend(groups::ids(tx, &request.groups)?.into_iter().map(tokens::group_setting));

        let name = name.as_str();
        let members = members::list(tx)?;
        if members.iter().any(|member| member.name == name) {
            let taken = format!("The cluster already has a member with name: {name}");
            return Err(Error::invalid(taken));
        }

        let online =
            members.iter().filter(|member| member.online && member.state == members::State::Member);
        let addresses = online.map(|member| member.address.clone()).collect();
        let expires_at = expiry(tx, request, now)?;
        let token = Token {
            id,
            name: name.to_owned(),
            secret: secret.clone(),
            addresses,
            created_at: now,
            expires_at,
            config,
        };

        if let Some(previous) = tokens::by_name(tx, name)? {
            revoke(tx, previous.id, now)?;
        }
        tokens::insert(tx, &token)?;
        Ok(token)
    });
    let mut token = write.await?;

    if token.secret.is_empty() {
        // A repeated request: recorded results do not contain secrets, so the token is read from its row.
        let stored = ctx.db.read(|tx| tokens::by_name(tx, &token.name)).await?;
        let stored = stored.filter(|stored| stored.id == token.id);
        token = stored.ok_or_else(|| {
            Error::not_found("The token of this request was used, revoked or replaced")
        })?;
    }

    let operation = operation(ctx, token);
    token_view::publish(ctx, &operation);
    ctx.events.lifecycle("cluster-token-created", paths::cluster_member(name), who, None);
    Ok(operation)
}

/// Returns the time at which a new token expires: as requested, or else as the server is configured.
fn expiry(tx: &mut Tx<'_>, request: &MembersPost, now: Timestamp) -> Result<Timestamp> {
    if let Some(seconds) = request.expires_in {
        return now.checked_add(Duration::from_secs(seconds.into())).map_err(Error::invalid);
    }

    let expiry: Expiry =
        Effective::server(&config::all(tx)?).parsed(setting::server::CLUSTER_JOIN_TOKEN_EXPIRY);
    Ok(expiry.after(now))
}

/// Returns the configuration that a token provides, as it is stored.
fn token_config(request: &MembersPost) -> Result<BTreeMap<String, String>> {
    let mut config = BTreeMap::new();
    if !request.failure_domain.is_empty() {
        check_failure_domain(&request.failure_domain)?;
        config.insert(FAILURE_DOMAIN.to_owned(), request.failure_domain.clone());
    }

    if request.witness {
        if !request.member_config.is_empty() {
            return Err(Error::invalid("A witness has no storage pools and networks to configure"));
        }
        config.insert(tokens::WITNESS.to_owned(), String::new());
    }

    for given in &request.member_config {
        let entity = &given.entity;
        if !matches!(entity.as_str(), "storage-pool" | "network") {
            return Err(Error::invalid(format_args!(
                "Invalid entity {entity:?} of a member's key"
            )));
        }
        config.insert(given.path(), given.value.clone());
    }
    Ok(config)
}

/// Returns the valid tokens, each as a running operation like LXD.
pub async fn token_operations(ctx: &Context) -> Result<Vec<Operation>> {
    let now = clock::now();
    let tokens = ctx.db.read(tokens::list).await?;
    let valid = tokens.into_iter().filter(|token| token.expires_at > now);
    Ok(valid.map(|token| operation(ctx, token)).collect())
}

/// Revokes a token. Returns whether it existed.
pub fn revoke(tx: &mut Tx<'_>, id: Uuid, now: Timestamp) -> Result<bool> {
    // Incomplete joins with this token are cancelled.
    let joins = tokens::joins(tx)?;
    for join in joins.iter().filter(|join| join.token == Some(id)) {
        accept::delete_join(tx, join)?;
    }
    tokens::end_token(tx, id, &End { name: String::new(), address: String::new(), at: now })
}

/// Admits a certificate for [`base::limits::JOIN_TIMEOUT`], and only for joining.
///
/// # Errors
/// Forbidden if the token is unknown or no longer valid. Attempts with unknown secrets are counted for the
/// caller's address. Busy after too many of them.
pub async fn admit(
    ctx: &Context,
    fingerprint: &str,
    certificate: &str,
    credential: &Credential,
    caller: &Caller,
) -> Result<()> {
    member::require_clustered(ctx)?;
    ctx.db.require_own_schema()?;

    let source = caller.address().map(|address| address.ip());
    if matches!(credential, Credential::Token(_)) {
        shared::state(ctx).attempts.delay(source).await?;
    }

    let now = clock::now();
    let expires_at = accept::expiry(now)?;

    // One write verifies the token and records the join, so two servers cannot both be admitted with it.
    let write = ctx.db.write("admit", |tx| {
        let token = match credential {
            Credential::Password => None,
            Credential::Token(presented) => Some(verify(tx, presented, fingerprint, now)?),
        };
        let join = Join {
            fingerprint: fingerprint.to_owned(),
            certificate: certificate.to_owned(),
            name: token.as_ref().map(|token| token.name.clone()).unwrap_or_default(),
            token: token.map(|token| token.id),
            node: None,
            expires_at,
        };
        tokens::admit(tx, &join)
    });
    let admitted = write.await;

    if let Credential::Token(presented) = credential {
        let rejection = admitted.as_ref().err();
        report_token_use(ctx, &presented.server_name, rejection, caller);
        match rejection {
            None => shared::state(ctx).attempts.succeeded(source),
            // Only secrets that never belonged to a token count as guesses.
            Some(rejection) if rejection.reason == Some(UNKNOWN) => {
                shared::state(ctx).attempts.failed(source, "join token");
            }
            Some(_) => {}
        }
    }

    admitted?;
    reached("member: admitted");
    Ok(())
}

/// Returns the stored token if the secret matches and no other server is joining with it.
fn verify(tx: &mut Tx<'_>, presented: &JoinToken, bearer: &str, now: Timestamp) -> Result<Token> {
    let stored = tokens::by_name(tx, &presented.server_name)?;
    let same =
        |stored: &Token| bool::from(stored.secret.as_bytes().ct_eq(presented.secret.as_bytes()));
    let Some(stored) = stored.filter(same) else {
        return Err(Error::forbidden(match tokens::end_of(tx, &presented.secret)? {
            None => return Err(Error::because(Kind::Forbidden, UNKNOWN)),
            Some(End { name, at, .. }) if name.is_empty() => {
                format!("{UNKNOWN}: the token was revoked or replaced by a newer one on {at:.0}")
            }
            Some(End { name, address, at }) => {
                format!("{UNKNOWN}: the token was used by {name} at {address} on {at:.0}")
            }
        }));
    };

    if stored.expires_at <= now {
        return Err(Error::forbidden("Token has expired"));
    }

    let joins = tokens::joins(tx)?;
    let other =
        joins.iter().any(|join| join.token == Some(stored.id) && join.fingerprint != bearer);
    if other {
        let text = format!("{UNKNOWN}: another server is joining with this token");
        return Err(Error::forbidden(text));
    }
    Ok(stored)
}

/// Logs the use of a token and its outcome, and publishes it as a lifecycle event.
fn report_token_use(ctx: &Context, name: &str, rejection: Option<&Error>, caller: &Caller) {
    let action = if rejection.is_some() { "cluster-token-refused" } else { "cluster-token-used" };
    let text = rejection.map(|error| error.message.as_str());
    let address = caller.requestor().address;
    match text {
        Some(text) => tracing::warn!(name, address, "A join token was rejected: {text}"),
        None => tracing::info!(name, address, "A server was admitted with a join token"),
    }

    if let Some(error) = rejection {
        ctx.events.record_failed_login(caller.address(), "join token", error);
    }

    let context = text.map(|text| Map::from_iter([("reason".to_owned(), text.into())]));
    ctx.events.lifecycle(action, paths::cluster_member(name), caller, context);
}

/// Returns a token as the running operation that clients expect.
fn operation(ctx: &Context, token: Token) -> Operation {
    let presented = JoinTokenMetadata {
        addresses: token.addresses,
        expires_at: token.expires_at,
        fingerprint: token_view::fingerprint(ctx),
        secret: token.secret,
        server_name: token.name,
    };
    Operation {
        resources: Some(BTreeMap::from([("cluster".to_owned(), None)])),
        ..token_view::operation(ctx, token.id, token.created_at, &presented)
    }
}
