//! Authentication and authorization of requests.
//!
//! A middleware identifies the caller and rejects untrusted clients, except at a few public paths. The extractors of
//! a handler then require the permissions that it needs.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, MatchedPath, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use shared_api::events::Requestor;
use shared_api::paths;
use shared_api::projects::DEFAULT;

use super::extract::{Path, Query};
use crate::access::{Caller, ClientCaller, MemberCaller};
use crate::app::model::member;
use crate::app::model::policy::Policy;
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

/// Requests that untrusted clients may send.
const OPEN: &[(&Method, &str)] = &[
    (&Method::GET, paths::ROOT),
    (&Method::GET, paths::API),
    (&Method::POST, paths::CERTIFICATES),
    // Untrusted clients only see public images.
    (&Method::GET, paths::IMAGES),
    (&Method::GET, paths::IMAGE),
    (&Method::GET, paths::IMAGE_ALIAS),
    (&Method::GET, paths::IMAGE_EXPORT),
    // The secret in the request is required. pylxd sends no certificate here.
    (&Method::GET, paths::OPERATION_WEBSOCKET),
    // The use cases of these paths check the caller.
    (&Method::GET, paths::METRICS),
    (&Method::GET, paths::INTERNAL_CLUSTER_REMOVAL),
];
/// Additional requests that joining servers may send.
const JOINERS: &[(&Method, &str)] = &[
    (&Method::GET, paths::CLUSTER),
    (&Method::GET, paths::STORAGE_POOLS),
    (&Method::GET, paths::NETWORKS),
    (&Method::GET, paths::PROJECTS),
    (&Method::GET, paths::PROFILES),
    (&Method::POST, paths::INTERNAL_CLUSTER_ACCEPT),
    (&Method::POST, paths::INTERNAL_CLUSTER_ACTIVATE),
    (&Method::DELETE, paths::INTERNAL_CLUSTER_JOIN),
    (&Method::POST, paths::INTERNAL_CLUSTER_JOIN),
    (&Method::POST, paths::INTERNAL_CLUSTER_PREFLIGHT),
];

/// Paths of objects in projects. Restricted clients must name one of their projects.
const OF_PROJECTS: &[&str] = &[
    paths::IMAGES,
    paths::IMAGE,
    paths::IMAGE_ALIASES,
    paths::IMAGE_ALIAS,
    paths::IMAGE_EXPORT,
    paths::IMAGE_REFRESH,
    paths::IMAGE_SECRET,
    paths::INSTANCES,
    paths::INSTANCE,
    paths::INSTANCE_BACKUP,
    paths::INSTANCE_BACKUP_EXPORT,
    paths::INSTANCE_BACKUPS,
    paths::INSTANCE_CONSOLE,
    paths::INSTANCE_EXEC,
    paths::INSTANCE_FILES,
    paths::INSTANCE_SFTP,
    paths::INSTANCE_LOG,
    paths::INSTANCE_LOGS,
    paths::INSTANCE_METADATA,
    paths::INSTANCE_METADATA_TEMPLATES,
    paths::INSTANCE_SNAPSHOT,
    paths::INSTANCE_SNAPSHOTS,
    paths::INSTANCE_STATE,
    paths::NETWORK_ACLS,
    paths::NETWORK_ACL,
    paths::NETWORK_ZONES,
    paths::NETWORK_ZONE,
    paths::NETWORK_ZONE_RECORDS,
    paths::NETWORK_ZONE_RECORD,
    paths::NETWORKS,
    paths::NETWORK,
    paths::NETWORK_FORWARDS,
    paths::NETWORK_FORWARD,
    paths::NETWORK_LEASES,
    paths::NETWORK_LOAD_BALANCERS,
    paths::NETWORK_LOAD_BALANCER,
    paths::NETWORK_LOAD_BALANCER_STATE,
    paths::NETWORK_STATE,
    paths::OPERATIONS,
    paths::PROFILES,
    paths::PROFILE,
];

/// Middleware: identifies the caller and rejects requests that it may not send. Unknown paths are left to the router,
/// which returns 404.
pub(crate) async fn identify(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let Some(peer) = request.extensions().get::<Peer>().cloned() else {
        return not_authorized().into_response();
    };
    // An SFTP session can change files.
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let method = if path == Some(paths::INSTANCE_SFTP) { &Method::POST } else { request.method() };
    let caller = match caller(&ctx, &peer, method, request.headers()).await {
        Ok(caller) => caller,
        Err(error) => return error.into_response(),
    };
    let admission = request.extensions().get::<Arc<Admission>>().cloned();
    let trust = || admission.iter().for_each(|admission| admission.trust());
    if !matches!(caller, Caller::Untrusted { .. }) {
        trust();
    }
    let (mut parts, body) = request.into_parts();
    let Ok(query) = Query::from_request_parts(&mut parts, &()).await;
    let path = parts.extensions.get::<MatchedPath>().map(MatchedPath::as_str);
    if path.is_some_and(|path| !is_allowed(&caller, &parts.method, path, &query)) {
        return not_authorized().into_response();
    }
    if path.is_some_and(|path| path.starts_with(paths::NETWORK))
        && let Err(error) = require_visible(&ctx, &caller, &mut parts, &query).await
    {
        return error.into_response();
    }
    parts.extensions.insert(caller);
    let response = next.run(Request::from_parts(parts, body)).await;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        // An untrusted client has proven that it knows the secret.
        trust();
    }
    response
}

fn is_allowed(caller: &Caller, method: &Method, path: &str, query: &Query) -> bool {
    let is_listed = |list: &[(&Method, &str)]| list.contains(&(method, path));
    match caller {
        Caller::Untrusted { .. } | Caller::Metrics { .. } => {
            method == Method::OPTIONS || is_listed(OPEN)
        }
        Caller::Joiner { .. } => method == Method::OPTIONS || is_listed(OPEN) || is_listed(JOINERS),
        Caller::Client(_) if OF_PROJECTS.contains(&path) => caller.may_use(query.project()),
        Caller::Socket { .. } | Caller::Client(_) | Caller::Member(_) => true,
    }
}

/// Rejects requests for a network that the project may not see, and for everything below its path.
async fn require_visible(
    ctx: &Context,
    who: &Caller,
    parts: &mut Parts,
    query: &Query,
) -> Result<()> {
    let Path(names) = Path::<Vec<(String, String)>>::from_request_parts(parts, &()).await?;
    let policy = Policy::for_networks(&ctx.db, who, query.project()).await?;
    match names.first() {
        Some((_, name)) if !policy.shows_network(name) => {
            Err(Error::not_found("Network not found"))
        }
        _ => Ok(()),
    }
}

/// Returns those users of a server object that are in projects which the caller may use.
pub(crate) fn users_seen_by(who: &Caller, used_by: Option<Vec<String>>) -> Option<Vec<String>> {
    let mut users = used_by?;
    users.retain(|url| who.is_admin() || project(url).is_some_and(|name| who.may_use(&name)));
    Some(users)
}

/// Returns the project of an API URL.
fn project(url: &str) -> Option<String> {
    let query = axum::extract::Query::<HashMap<String, String>>::try_from_uri(&url.parse().ok()?);
    let mut query = query.ok()?.0;
    Some(query.remove("project").unwrap_or_else(|| DEFAULT.to_owned()))
}

fn not_authorized() -> Error {
    Error::forbidden("not authorized")
}

/// Any caller, trusted or not.
pub(crate) struct Anyone(pub(crate) Caller);

/// A caller on the unix socket, a member, or a client in the trust list, even if it is restricted.
pub(crate) struct Trusted(pub(crate) Caller);

/// A caller with all permissions: the Unix socket, a member or an unrestricted certificate.
pub(crate) struct Admin(pub(crate) Caller);

/// A caller on the unix socket of this host.
pub(crate) struct Local;

/// A member of the cluster that does not forward a client's request.
pub(crate) struct Member;

/// A joiner, or a member that has completed its join.
pub(crate) struct Joiner {
    /// The SHA-256 of its certificate in hex.
    pub(crate) fingerprint: String,
}

/// Implements an extractor from a function that accepts or rejects the caller.
macro_rules! extractor {
    ($name:ident, $admit:expr) => {
        impl<S: Sync> FromRequestParts<S> for $name {
            type Rejection = Error;

            async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self> {
                let caller =
                    parts.extensions.get::<Caller>().cloned().ok_or_else(not_authorized)?;
                let admit: fn(Caller) -> Option<Self> = $admit;
                admit(caller).ok_or_else(not_authorized)
            }
        }
    };
}

extractor!(Anyone, |caller| Some(Self(caller)));
extractor!(Trusted, |caller| caller.is_trusted().then_some(Self(caller)));
extractor!(Admin, |caller| caller.is_admin().then_some(Self(caller)));
extractor!(Local, |caller| matches!(caller, Caller::Socket { .. }).then_some(Self));
extractor!(Member, |caller| match caller {
    Caller::Member(member) => member.sender.is_none().then_some(Self),
    _ => None,
});
extractor!(Joiner, |caller| match caller {
    Caller::Joiner { fingerprint, .. } => Some(Self { fingerprint }),
    Caller::Member(member) => Some(Self { fingerprint: member.fingerprint }),
    _ => None,
});

async fn caller(
    ctx: &Context,
    peer: &Peer,
    method: &Method,
    headers: &HeaderMap,
) -> Result<Caller> {
    let (address, certificate) = match peer {
        Peer::Unix { uid } => return Ok(Caller::Socket { uid: *uid }),
        Peer::Tls { address, certificate } => (*address, certificate),
    };
    let Some(certificate) = certificate else {
        return Ok(Caller::Untrusted { address, fingerprint: None });
    };
    match holder(ctx, &certificate.fingerprint, address, method).await? {
        Caller::Member(member) => sender(ctx, member, method, headers).await,
        caller => Ok(caller),
    }
}

/// Returns the holder of a certificate.
async fn holder(
    ctx: &Context,
    fingerprint: &str,
    address: SocketAddr,
    method: &Method,
) -> Result<Caller> {
    let mut known = ctx.db.read_local(|tx| known(tx, fingerprint)).await?;
    if known.is_none() {
        known = find_unknown(ctx, fingerprint, address).await?;
    } else if matches!(known, Some(Known::Listed(Certificate { kind: Kind::Client, .. })))
        && trust_list_age(ctx) > trust_list_age_max(method)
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

/// Looks up a certificate that the local replica does not contain. Another member may have just added it to the trust
/// list, so this is a confirmed read.
async fn find_unknown(
    ctx: &Context,
    fingerprint: &str,
    address: SocketAddr,
) -> Result<Option<Known>> {
    if ctx.unknown_certificates.is_unknown(fingerprint) {
        return Ok(None);
    }
    ctx.unknown_certificates.delay(address.ip()).await?;
    let known = match ctx.db.read(|tx| known(tx, fingerprint)).await {
        Err(error) if error.kind == error::Kind::Unavailable => return Ok(None),
        known => known?,
    };
    if known.is_none() {
        ctx.unknown_certificates.insert(fingerprint);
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

fn trust_list_age_max(method: &Method) -> Duration {
    match *method {
        Method::GET | Method::OPTIONS => limits::TRUST_LIST_AGE_MAX_READS,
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
            let projects = restricted.then_some(projects);
            Caller::Client(ClientCaller { fingerprint, address, projects, forwarded: false })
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
    ctx: &Context,
    member: MemberCaller,
    method: &Method,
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
    match holder(ctx, &client.username, address, method).await? {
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
    })
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
