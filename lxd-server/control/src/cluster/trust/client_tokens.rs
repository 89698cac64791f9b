//! Tokens with which clients add their own certificates: creating, listing and redeeming them. A token either adds an
//! entry to the trust list, or completes a pending identity.

use crate::environment::environment;
use base::clock;
use jiff::Timestamp;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::auth_tokens::{self, Grantee};
use lxd_member::db::tables::certificates::{self, Certificate};
use lxd_member::db::tables::client_tokens::{self, Token};
use lxd_member::db::tables::identities::{self, Identity};
use lxd_member::db::tables::{config, members};
use lxd_member::error::{Error, Result};
use lxd_member::history::Detailed;
use lxd_resources::model::{member, projects, tokens};
use serde::{Deserialize, Serialize};
use shared_api::auth::AuthMethod;
use shared_api::certificates::{AddToken, AddTokenMetadata, CertificatesPost};
use shared_api::config::{Effective, setting};
use shared_api::expiry::Expiry;
use shared_api::operations::{Operation, StatusCode};
use shared_api::paths;
use subtle::ConstantTimeEq;
use uuid::Uuid;

/// The origin of a token that was used.
#[derive(Serialize, Deserialize)]
enum Redeemed {
    /// The operation with this id. The certificate is in the trust list now.
    Operation(Uuid),
    /// A pending identity, which has the certificate now.
    Identity,
}

/// Creates a token for one client, with the name, restriction and projects of the request.
pub async fn create(ctx: &Context, request: &CertificatesPost) -> Result<Operation> {
    if request.kind != "client" {
        return Err(Error::invalid("Tokens can only be issued for client certificates"));
    }
    if request.name.is_empty() {
        return Err(Error::invalid("The name of the client is missing"));
    }
    let addresses = addresses(ctx).await?;
    let id = Uuid::new_v4();
    let secret = tokens::secret();
    let now = clock::now();
    let write = ctx.db.write("create token", |tx| {
        let token = Token {
            id,
            name: request.name.clone(),
            secret: secret.clone(),
            addresses: addresses.clone(),
            restricted: request.restricted,
            projects: request.projects.clone(),
            created_at: now,
            expires_at: Some(expiry(tx, now)?),
        };
        client_tokens::insert(tx, &token)?;
        Ok(token)
    });
    let mut token = write.await?;
    if token.secret.is_empty() {
        // A repeated request: recorded results do not contain secrets, so the token is read from its row.
        let stored = ctx.db.read(client_tokens::list).await?;
        let stored = stored.into_iter().find(|stored| stored.id == token.id);
        token = stored.ok_or_else(|| {
            Error::not_found("The token of this request was used, revoked or has expired")
        })?;
    }
    let operation = operation(ctx, token);
    tokens::publish(ctx, &operation);
    Ok(operation)
}

/// Returns the valid tokens, each as a running operation like LXD.
pub async fn operations(ctx: &Context) -> Result<Vec<Operation>> {
    let now = clock::now();
    let tokens = ctx.db.read(client_tokens::list).await?;
    let valid = tokens.into_iter().filter(|token| !is_expired(token, now));
    Ok(valid.map(|token| operation(ctx, token)).collect())
}

/// Adds a certificate with a token, which is used up and determines the name and permissions. Returns the client's URL.
///
/// # Errors
/// Forbidden if the token is unknown or no longer valid. Such attempts are counted for the caller's address. Busy after
/// too many of them. Invalid if the certificate is already trusted. The token is not used up then.
pub async fn redeem(
    ctx: &Context,
    presented: &AddToken,
    new: &Certificate,
    caller: &Caller,
) -> Result<String> {
    let row = lxd_member::db::new_id();
    let now = clock::now();
    let write = ctx.db.write("redeem", |tx| {
        if let Some(pending) = find_pending(tx, presented, now)? {
            let Certificate { fingerprint: identifier, certificate, .. } = new.clone();
            let detail = format!("tls/{}; token used", pending.name);
            auth_tokens::delete_of_identity(tx, pending.id)?;
            identities::store(tx, &Identity { identifier, certificate, ..pending })?;
            return Ok(Detailed { value: Redeemed::Identity, detail });
        }

        let Token { id, name, restricted, projects, .. } = find(tx, presented, now)?;
        let detail = super::certificates::describe(&name, restricted, &projects);
        let new = Certificate { name, restricted, projects, ..new.clone() };
        certificates::insert(tx, row, &new)?;
        client_tokens::delete(tx, id)?;
        Ok(Detailed { value: Redeemed::Operation(id), detail })
    });

    let attempts = super::attempts(ctx);
    let source = caller.address().map(|address| address.ip());
    let redeemed = attempts.guard(source, "client token", write).await.inspect_err(|error| {
        ctx.events.record_failed_login(caller.address(), "client token", error);
    })?;

    let (action, url) = match redeemed.value {
        Redeemed::Identity => {
            ("identity-updated", paths::identity(AuthMethod::Tls.name(), &new.fingerprint))
        }
        Redeemed::Operation(id) => {
            attempts.succeeded(source);
            let used = Operation { may_cancel: false, ..tokens::operation(ctx, id, now, &()) };
            tokens::publish_end(ctx, used, StatusCode::Success);
            ("certificate-created", paths::certificate(&new.fingerprint))
        }
    };
    ctx.events.lifecycle_with(projects::DEFAULT, action, &url, caller, redeemed.detail);
    Ok(url)
}

/// Revokes all tokens, and returns the names of their clients.
pub(crate) fn revoke_all(tx: &mut Tx<'_>) -> Result<Vec<String>> {
    let entries = client_tokens::list(tx)?.into_iter().map(|token| token.name);
    let pending = identities::list(tx)?.into_iter().filter(Identity::is_pending);

    client_tokens::delete_all(tx)?;
    Ok(entries.chain(pending.map(|identity| format!("tls/{}", identity.name))).collect())
}

/// Returns the time at which a new token expires.
pub(crate) fn expiry(tx: &mut Tx<'_>, now: Timestamp) -> Result<Timestamp> {
    let expiry: Expiry =
        Effective::server(&config::all(tx)?).parsed(setting::server::CORE_REMOTE_TOKEN_EXPIRY);
    Ok(expiry.after(now))
}

/// Returns the pending identity to which a token belongs, if there is one.
fn find_pending(tx: &mut Tx<'_>, presented: &AddToken, now: Timestamp) -> Result<Option<Identity>> {
    let token = auth_tokens::find(tx, &presented.secret)?;
    let Some(token) = token.filter(|token| token.kind == auth_tokens::Kind::Trust) else {
        return Ok(None);
    };

    match token.holder {
        Grantee::Identity(id) if token.expires_at > now => identities::get(tx, id),
        _ => Err(Error::forbidden("Token has expired")),
    }
}

/// Returns the stored token if the presented one matches and is valid.
fn find(tx: &mut Tx<'_>, presented: &AddToken, now: Timestamp) -> Result<Token> {
    let all = client_tokens::list(tx)?;
    let is_shown = |token: &Token| {
        token.name == presented.client_name
            && bool::from(token.secret.as_bytes().ct_eq(presented.secret.as_bytes()))
    };
    let unknown = || Error::forbidden("No matching certificate add operation found");
    let token = all.into_iter().find(is_shown).ok_or_else(unknown)?;
    if is_expired(&token, now) {
        return Err(Error::forbidden("Token has expired"));
    }
    Ok(token)
}

fn is_expired(token: &Token, now: Timestamp) -> bool {
    token.expires_at.is_some_and(|date| date <= now)
}

/// Returns the addresses at which clients reach this server or the members of its cluster.
pub async fn addresses(ctx: &Context) -> Result<Vec<String>> {
    let addresses: Vec<String> = if member::is_clustered(ctx) {
        let members = ctx.db.read(members::without_witnesses).await?;
        let online = members
            .iter()
            .filter(|member| member.online && member.state != members::State::Joining);
        online.map(|member| member.address.clone()).collect()
    } else {
        environment(ctx, projects::DEFAULT).await?.addresses
    };
    if addresses.is_empty() {
        return Err(Error::invalid("Can't issue token when server isn't listening on network"));
    }
    Ok(addresses)
}

fn operation(ctx: &Context, token: Token) -> Operation {
    let request = CertificatesPost {
        name: token.name,
        kind: "client".to_owned(),
        restricted: token.restricted,
        projects: token.projects,
        token: true,
        ..CertificatesPost::default()
    };
    let presented = AddTokenMetadata {
        addresses: token.addresses,
        expires_at: token.expires_at,
        fingerprint: tokens::fingerprint(ctx),
        request,
        secret: token.secret,
    };
    tokens::operation(ctx, token.id, token.created_at, &presented)
}
