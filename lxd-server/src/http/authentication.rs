//! Identifies the caller of a request by its token, by its connection, or by the headers of the member that forwards it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, Method, header};
use axum::middleware::Next;
use axum::response::Response;
use shared_api::events::Requestor;

use super::bearer::{self, SESSION_COOKIE};
use super::routing::{Rule, Rules};
use super::{audit, authorization};
use base::limits;
use lxd_control::auth::oidc::{self, Settings};
use lxd_control::auth::principals::{self, Freshness, trust_list_age};
use lxd_control::auth::secrets;
use lxd_control::cluster::trust::unknown_certificates::UnknownCertificates;
use lxd_member::access::{Action, Caller, ClientCaller, MemberCaller, Proof, not_authorized};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::certificates::{self, Certificate, Kind};
use lxd_member::db::tables::{identities, tokens};
use lxd_member::error::{self, Error, Result};
use lxd_member::listen::{Admission, Peer};
use lxd_member::variables;

/// The `User-Agent` of requests that only concern the receiving member's part of an object.
pub(crate) const NOTIFIER: &str = "lxd-cluster-notifier";
/// The address of the client for which a member forwards a request.
pub(crate) const FORWARDED_ADDRESS: &str = "x-lxd-forwarded-address";
/// The SHA-256 of that client's certificate, the id of its token, or `root` for a process on the member's host.
pub(crate) const FORWARDED_USERNAME: &str = "x-lxd-forwarded-username";
/// The kind of the client's proof: `unix`, `tls` or [`TOKEN_PROTOCOL`].
pub(crate) const FORWARDED_PROTOCOL: &str = "x-lxd-forwarded-protocol";
/// The name of a user other than root at the unix socket, which only the history shows.
pub(crate) const FORWARDED_IDENTITY: &str = "x-lxd-forwarded-identity";
/// Present if the request comes from a read-only session, which the other headers name by its creator.
pub(crate) const FORWARDED_READ_ONLY: &str = "x-lxd-forwarded-read-only";
/// The protocol of forwarded clients that have presented a token.
const TOKEN_PROTOCOL: &str = "token";

/// The state of [`identify`].
pub(crate) struct Authenticator {
    ctx: Context,
    rules: Rules,
    unknown: UnknownCertificates,
    /// Whether another web interface replaces the console, which needs no cookies.
    accepts_cookies: bool,
}

impl Authenticator {
    /// Creates the state for a router with these rules.
    pub(crate) fn new(ctx: Context, rules: Rules) -> Self {
        let accepts_cookies = variables::web_interface().is_some();
        Self { ctx, rules, unknown: UnknownCertificates::default(), accepts_cookies }
    }
}

/// Middleware: adds the [`Caller`] and the [`Rule`] to a request, unless the rule does not admit the caller.
pub(crate) async fn identify(
    State(state): State<Arc<Authenticator>>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let (mut parts, body) = request.into_parts();
    let peer = parts.extensions.get::<Peer>().ok_or_else(not_authorized)?;
    let path = parts.extensions.get::<MatchedPath>();
    let rule = path.and_then(|path| state.rules.find(path.as_str(), &parts.method));
    let age_max = trust_list_age_max(&parts.method, rule);
    let caller = match caller(&state, peer, age_max, &parts.headers).await {
        Err(error) if error.kind == error::Kind::Unauthenticated => {
            if let Peer::Tls { address, .. } = peer {
                state.ctx.events.record_failed_login(Some(*address), "bearer token", &error);
            }
            return Ok(bearer::challenge(error, Settings::current(&state.ctx).await?));
        }
        caller => caller?,
    };

    if let Some(admission) = parts.extensions.get::<Arc<Admission>>() {
        count_connection(admission, peer, &caller)?;
    }
    if let Some(rule) = rule {
        let admitted = authorization::admit(&state.ctx, &caller, rule, &mut parts).await;
        admitted.inspect_err(|error| {
            audit::record_rejection(&state.ctx, &caller, rule, &parts, error);
        })?;
        parts.extensions.insert(rule);
    }
    parts.extensions.insert(caller);
    Ok(next.run(Request::from_parts(parts, body)).await)
}

/// Returns the caller as the headers of a forwarded request name it.
pub(super) fn forwarded_as(ctx: &Context, who: &Caller) -> Requestor {
    let Some(proof) = who.proof() else { return who.author() };
    let (protocol, username) = match principals::shared_proof(ctx, proof) {
        Some(Proof::Certificate(fingerprint)) => ("tls", fingerprint),
        Some(Proof::Token(id)) => (TOKEN_PROTOCOL, id.to_string()),
        None => ("unix", "root".to_owned()),
    };
    Requestor {
        protocol: protocol.to_owned(),
        username,
        identity: String::new(),
        ..who.requestor()
    }
}

/// Applies the limit of a caller to its connection. That of a member has none, whichever requests it forwards.
fn count_connection(admission: &Admission, peer: &Peer, caller: &Caller) -> Result<()> {
    let limited = match (caller, peer) {
        (Caller::Client(client), _) if !client.forwarded => caller.restricted_id(),
        (Caller::Metrics { fingerprint, .. }, Peer::Tls { certificate: Some(presented), .. })
            if presented.fingerprint == *fingerprint =>
        {
            Some(fingerprint.as_str())
        }
        _ => None,
    };

    match limited {
        Some(client) => admission.trust_as(client)?,
        None if caller.is_authenticated() => admission.trust(),
        None => {}
    }
    Ok(())
}

async fn caller(
    state: &Authenticator,
    peer: &Peer,
    age_max: Duration,
    headers: &HeaderMap,
) -> Result<Caller> {
    let (address, certificate) = match peer {
        Peer::Unix { uid } => return Ok(Caller::Socket { uid: *uid }),
        Peer::Tls { address, certificate } => (*address, certificate),
    };

    // The caller of a forwarded request is the one that the member names.
    let is_forwarded = headers.contains_key(FORWARDED_ADDRESS);
    let token = bearer::token(headers).filter(|_| !is_forwarded);
    let log_in = |token| Box::pin(token_holder(state, token, address, age_max, headers));
    if let Some(token) = token
        && is_for_this_server(&state.ctx, token).await?
    {
        return log_in(token).await;
    }

    let connected = match certificate {
        Some(certificate) => holder(state, &certificate.fingerprint, address, age_max).await?,
        None => Caller::Untrusted { address, fingerprint: None },
    };
    let cookie = bearer::cookie(headers, SESSION_COOKIE).filter(|_| state.accepts_cookies);
    match (connected, token, cookie) {
        (Caller::Member(member), ..) => {
            let sender = sender(state, member, age_max, headers).await?;
            Ok(if headers.contains_key(FORWARDED_READ_ONLY) { sender.read_only() } else { sender })
        }
        (Caller::Untrusted { .. }, Some(token), _) => log_in(token).await,
        // The login page has to load in spite of an expired cookie.
        (untrusted @ Caller::Untrusted { .. }, None, Some(cookie)) => {
            Ok(stored_token(state, cookie, address, age_max).await?.unwrap_or(untrusted))
        }
        (caller, ..) => Ok(caller),
    }
}

/// Returns whether a token takes precedence over a trusted certificate. Other tokens may be meant for a proxy.
async fn is_for_this_server(ctx: &Context, token: &str) -> Result<bool> {
    Ok(secrets::is_native(token)
        || Settings::current(ctx).await?.is_some_and(|oidc| oidc.is_named_by(token)))
}

/// Returns the holder of a token of this server or of the identity provider.
async fn token_holder(
    state: &Authenticator,
    token: &str,
    address: SocketAddr,
    age_max: Duration,
    headers: &HeaderMap,
) -> Result<Caller> {
    if token.is_empty() {
        return Err(Error::new(error::Kind::Unauthenticated, "The bearer token is missing"));
    }
    if let Some(caller) = stored_token(state, token, address, age_max).await? {
        return Ok(caller);
    }

    let settings = Settings::current(&state.ctx).await?.filter(|_| !secrets::is_native(token));
    let settings = settings.ok_or_else(invalid_token)?;
    let visitor = bearer::visitor(Some(address), headers);
    match oidc::accept_access_token(&state.ctx, &settings, &visitor, token).await {
        Ok(()) => stored_token(state, token, address, age_max).await?.ok_or_else(invalid_token),
        Err(error) if error.kind == error::Kind::Forbidden => {
            Err(Error::new(error::Kind::Unauthenticated, error))
        }
        Err(error) => Err(error),
    }
}

/// Returns the holder of a valid token that the cluster knows. The lookups of unknown tokens are limited.
async fn stored_token(
    state: &Authenticator,
    token: &str,
    address: SocketAddr,
    age_max: Duration,
) -> Result<Option<Caller>> {
    let ctx = &state.ctx;
    let mut proof = principals::proof_of(ctx, token, Freshness::Local).await?;
    if proof.is_none() {
        state.unknown.delay(address.ip()).await?;
        proof = principals::proof_of(ctx, token, Freshness::Confirmed { age_max }).await?;
    }

    let Some(proof) = proof else { return Ok(None) };
    confirmed(ctx, proof, address, age_max).await
}

/// Returns the holder of a valid proof, with the rights that it has at this moment.
async fn confirmed(
    ctx: &Context,
    proof: Proof,
    address: SocketAddr,
    age_max: Duration,
) -> Result<Option<Caller>> {
    let principal =
        Box::pin(principals::look_up(ctx, &proof, Freshness::Confirmed { age_max })).await?;
    Ok(principal.map(|principal| Caller::client(proof, principal, address)))
}

fn invalid_token() -> Error {
    Error::new(error::Kind::Unauthenticated, "The token is invalid, was revoked or has expired")
}

/// Returns the holder of a certificate. If the local trust list is older than `age_max`, a client is confirmed first.
async fn holder(
    state: &Authenticator,
    fingerprint: &str,
    address: SocketAddr,
    age_max: Duration,
) -> Result<Caller> {
    let ctx = &state.ctx;
    let mut known = ctx.db.read_local(|tx| known(tx, fingerprint)).await?;
    if known.is_none() {
        known = find_unknown(state, fingerprint, address).await?;
    } else if matches!(known, Some(Known::Listed(Certificate { kind: Kind::Client, .. })))
        && trust_list_age(ctx) > age_max
    {
        // The certificate may have been revoked since this member lost contact with the others.
        known = ctx.db.read(|tx| self::known(tx, fingerprint)).await?;
    }

    let untrusted = || Caller::Untrusted { address, fingerprint: Some(fingerprint.to_owned()) };
    Ok(match known {
        Some(Known::Identity) => {
            let proof = Proof::Certificate(fingerprint.to_owned());
            confirmed(ctx, proof, address, age_max).await?.unwrap_or_else(untrusted)
        }
        Some(Known::Listed(listed)) => trusted(listed, address),
        Some(Known::Joining(name)) => {
            Caller::Joiner { fingerprint: fingerprint.to_owned(), name, address }
        }
        None => untrusted(),
    })
}

/// Looks up a certificate that the local database replica does not contain. Another member may have just added it to the trust
/// list, so this is a confirmed read.
async fn find_unknown(
    state: &Authenticator,
    fingerprint: &str,
    address: SocketAddr,
) -> Result<Option<Known>> {
    if state.unknown.is_unknown(fingerprint) {
        return Ok(None);
    }
    state.unknown.delay(address.ip()).await?;
    let known = match state.ctx.db.read(|tx| known(tx, fingerprint)).await {
        Err(error) if error.kind == error::Kind::Unavailable => return Ok(None),
        known => known?,
    };
    if known.is_none() {
        state.unknown.insert(fingerprint);
    }
    Ok(known)
}

fn trust_list_age_max(method: &Method, rule: Option<Rule>) -> Duration {
    // A GET request can open a session that changes files.
    let is_change = rule.is_some_and(|rule| rule.action == Some(Action::ConnectSftp));
    match *method {
        Method::GET | Method::OPTIONS if !is_change => limits::TRUST_LIST_AGE_MAX_READS,
        _ if rule.is_some_and(|rule| rule.is_for_sessions) => limits::TRUST_LIST_AGE_MAX_READS,
        _ => limits::TRUST_LIST_AGE_MAX_CHANGES,
    }
}

enum Known {
    Listed(Certificate),
    Identity,
    /// The name that it must take, or empty if it may choose.
    Joining(String),
}

fn known(tx: &mut Tx<'_>, fingerprint: &str) -> Result<Option<Known>> {
    if let Some(listed) = certificates::get(tx, fingerprint)? {
        return Ok(Some(Known::Listed(listed)));
    }
    if identities::of_certificate(tx, fingerprint)?.is_some() {
        return Ok(Some(Known::Identity));
    }
    Ok(tokens::join_of(tx, fingerprint)?.map(|join| Known::Joining(join.name)))
}

fn trusted(listed: Certificate, address: SocketAddr) -> Caller {
    let fingerprint = listed.fingerprint.clone();
    match listed.kind {
        Kind::Client => {
            Caller::client(Proof::Certificate(fingerprint), principals::of_entry(&listed), address)
        }
        Kind::Server => Caller::Member(MemberCaller {
            name: listed.name,
            fingerprint,
            address,
            notifies: false,
            sender: None,
            is_read_only: false,
        }),
        Kind::Metrics => Caller::Metrics { fingerprint, address },
    }
}

/// Returns the original sender of a member's request, which is the member itself or the client whose request it
/// forwards.
///
/// Only the identity of that client is taken from the member. Its permissions are looked up here.
async fn sender(
    state: &Authenticator,
    member: MemberCaller,
    age_max: Duration,
    headers: &HeaderMap,
) -> Result<Caller> {
    let Some(client) = forwarded_client(headers) else {
        let notifies = header(headers, header::USER_AGENT.as_str()) == Some(NOTIFIER);
        return Ok(Caller::Member(MemberCaller { notifies, ..member }));
    };
    if client.protocol == "unix" {
        return Ok(Caller::Member(MemberCaller { sender: Some(client), ..member }));
    }
    let address = client.address.parse().map_err(Error::invalid)?;
    if client.username.is_empty() {
        return Ok(Caller::Untrusted { address, fingerprint: None });
    }

    let original = if client.protocol == TOKEN_PROTOCOL {
        let proof = Proof::Token(client.username.parse().map_err(Error::invalid)?);
        confirmed(&state.ctx, proof, address, age_max).await?.ok_or_else(invalid_token)?
    } else {
        holder(state, &client.username, address, age_max).await?
    };
    match original {
        Caller::Client(client) => Ok(Caller::Client(ClientCaller { forwarded: true, ..client })),
        other @ (Caller::Metrics { .. } | Caller::Untrusted { .. }) => Ok(other),
        _ => Err(not_authorized()),
    }
}

fn forwarded_client(headers: &HeaderMap) -> Option<Requestor> {
    Some(Requestor {
        username: header(headers, FORWARDED_USERNAME)?.to_owned(),
        protocol: header(headers, FORWARDED_PROTOCOL)?.to_owned(),
        address: header(headers, FORWARDED_ADDRESS)?.to_owned(),
        identity: header(headers, FORWARDED_IDENTITY).unwrap_or_default().to_owned(),
    })
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
