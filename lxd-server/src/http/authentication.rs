//! Identifies the caller of a request by its connection, or by the headers of the member that forwards it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;
use shared_api::events::Requestor;

use super::authorization;
use super::routing::{Rule, Rules};
use crate::access::{
    Action, Caller, ClientCaller, MemberCaller, Principal, Proof, Rights, not_authorized,
};
use crate::app::cluster::trust::unknown_certificates::UnknownCertificates;
use crate::app::model::member;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::certificates::{self, Certificate, Kind};
use crate::db::tables::tokens;
use crate::error::{self, Error, Result};
use crate::listen::{Admission, Peer};
use base::limits;

/// The `User-Agent` of requests that only concern the receiving member's part of an object.
pub(crate) const NOTIFIER: &str = "lxd-cluster-notifier";
/// The address of the client for which a member forwards a request.
pub(crate) const FORWARDED_ADDRESS: &str = "x-lxd-forwarded-address";
/// The SHA-256 of that client's certificate, or `root` for a process on the member's host.
pub(crate) const FORWARDED_USERNAME: &str = "x-lxd-forwarded-username";
/// The client's connection to the member: `unix` or `tls`.
pub(crate) const FORWARDED_PROTOCOL: &str = "x-lxd-forwarded-protocol";

/// The state of [`identify`].
pub(crate) struct Authenticator {
    ctx: Context,
    rules: Rules,
    unknown: UnknownCertificates,
}

impl Authenticator {
    /// Creates the state for a router with these rules.
    pub(crate) fn new(ctx: Context, rules: Rules) -> Self {
        Self { ctx, rules, unknown: UnknownCertificates::default() }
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
    let caller =
        caller(&state, peer, trust_list_age_max(&parts.method, rule), &parts.headers).await?;
    let admission = parts.extensions.get::<Arc<Admission>>().cloned();
    let trust = || admission.iter().for_each(|admission| admission.trust());
    if caller.is_authenticated() {
        trust();
    }
    if let Some(rule) = rule {
        authorization::admit(&state.ctx, &caller, rule, &mut parts).await?;
        parts.extensions.insert(rule);
    }
    parts.extensions.insert(caller);
    let response = next.run(Request::from_parts(parts, body)).await;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        // An untrusted client has proven that it knows the secret.
        trust();
    }
    Ok(response)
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
    let Some(certificate) = certificate else {
        return Ok(Caller::Untrusted { address, fingerprint: None });
    };
    match holder(state, &certificate.fingerprint, address, age_max).await? {
        Caller::Member(member) => sender(state, member, age_max, headers).await,
        caller => Ok(caller),
    }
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
    Ok(match known {
        Some(Known::Listed(listed)) => trusted(listed, address),
        Some(Known::Joining(name)) => {
            Caller::Joiner { fingerprint: fingerprint.to_owned(), name, address }
        }
        None => Caller::Untrusted { address, fingerprint: Some(fingerprint.to_owned()) },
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

/// Returns the time since the local trust list was known to be complete. After a restart without contact to the other
/// members it counts from the start of the daemon.
fn trust_list_age(ctx: &Context) -> Duration {
    if !member::is_clustered(ctx) {
        return Duration::ZERO;
    }
    ctx.db.replica().current().unwrap_or(ctx.started).elapsed()
}

fn trust_list_age_max(method: &Method, rule: Option<Rule>) -> Duration {
    // A GET request can open a session that changes files.
    let is_change = rule
        .and_then(|rule| rule.action)
        .is_some_and(|action| !action.is_reading() && action != Action::Administer);
    match *method {
        Method::GET | Method::OPTIONS if !is_change => limits::TRUST_LIST_AGE_MAX_READS,
        _ => limits::TRUST_LIST_AGE_MAX_CHANGES,
    }
}

enum Known {
    Listed(Certificate),
    /// The name that it must take, or empty if it may choose.
    Joining(String),
}

fn known(tx: &mut Tx<'_>, fingerprint: &str) -> Result<Option<Known>> {
    if let Some(listed) = certificates::get(tx, fingerprint)? {
        return Ok(Some(Known::Listed(listed)));
    }
    Ok(tokens::join_of(tx, fingerprint)?.map(|join| Known::Joining(join.name)))
}

fn trusted(listed: Certificate, address: SocketAddr) -> Caller {
    let Certificate { fingerprint, kind, name, restricted, projects, .. } = listed;
    match kind {
        Kind::Client => {
            let rights =
                if restricted { Rights::of_operator(&projects) } else { Rights::of_admin() };
            let principal = Principal::of_certificate(&fingerprint, &name, rights);
            Caller::client(Proof::Certificate(fingerprint), principal, address)
        }
        Kind::Server => Caller::Member(MemberCaller {
            name,
            fingerprint,
            address,
            notifies: false,
            sender: None,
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
    match holder(state, &client.username, address, age_max).await? {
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
        identity: String::new(),
    })
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
