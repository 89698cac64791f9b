//! Listing and ending the sessions of the provider's users. The permissions on an identity apply to its sessions.

use crate::access::{Action, Caller, authorize};
use crate::app::auth::directory::{acts_as, object};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::auth_tokens::{self, Holder, Kind, Token};
use crate::db::tables::identities::{self, Identity};
use crate::error::{Error, Result};
use base::clock;
use jiff::Timestamp;
use shared_api::auth::OidcSession;
use shared_api::paths;

/// A session with its user.
struct Open {
    token: Token,
    user: Identity,
}

/// Returns the sessions that the caller may see, of one user or of all.
pub async fn list(ctx: &Context, who: &Caller, email: Option<&str>) -> Result<Vec<OidcSession>> {
    let now = clock::now();
    let mut all = ctx.db.read(|tx| visible(tx, who, now)).await?;
    all.retain(|open| email.is_none_or(|email| email == open.user.identifier));
    Ok(all.into_iter().map(show).collect())
}

/// Returns a session.
pub async fn get(ctx: &Context, who: &Caller, uuid: &str) -> Result<OidcSession> {
    let now = clock::now();
    ctx.db.read(|tx| find(tx, who, uuid, now)).await.map(show)
}

/// Ends a session. All users may end their own.
pub async fn delete(ctx: &Context, who: &Caller, uuid: &str) -> Result<()> {
    let now = clock::now();
    let write = ctx.db.write("delete", |tx| {
        let Open { token, user } = find(tx, who, uuid, now)?;
        if !acts_as(who, &user) {
            authorize(who, Action::Delete, &object(&user))?;
        }
        auth_tokens::delete(tx, token.id)
    });
    write.await?;

    ctx.events.lifecycle("oidc-session-deleted", paths::oidc_session(uuid), who, None);
    Ok(())
}

fn visible(tx: &mut Tx<'_>, who: &Caller, now: Timestamp) -> Result<Vec<Open>> {
    let mut users = identities::list(tx)?;
    users.retain(|user| who.may(Action::View, &object(user)));

    let open = auth_tokens::list(tx, Kind::OidcSession)?.into_iter().filter_map(|token| {
        let user = users.iter().find(|user| token.holder == Holder::Identity(user.id))?;
        (token.expires_at > now).then(|| Open { token, user: user.clone() })
    });
    Ok(open.collect())
}

fn find(tx: &mut Tx<'_>, who: &Caller, uuid: &str, now: Timestamp) -> Result<Open> {
    let found = visible(tx, who, now)?.into_iter().find(|open| open.token.uuid == uuid);
    found.ok_or_else(|| Error::not_found("Session not found"))
}

fn show(Open { token, user }: Open) -> OidcSession {
    OidcSession {
        uuid: token.uuid,
        email: user.identifier,
        username: user.name,
        ip: token.device.address,
        user_agent: token.device.user_agent,
        expires_at: token.expires_at,
        created_at: token.created_at,
    }
}
