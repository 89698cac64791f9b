//! Forwards requests to the member that has to serve them. Bodies are streamed in both directions, and upgraded
//! connections are copied byte by byte. That member looks up the caller itself, see `authentication.rs`.

use axum::body::{Body, HttpBody};
use axum::extract::{FromRequestParts, MatchedPath, Request, State};
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use axum::http::{self, HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use hyper::upgrade::{self, OnUpgrade};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use shared_api::images::{ImagesPost, ImagesPostSource};
use shared_api::instances::{InstanceSource, InstancesPost};
use shared_api::paths;
use shared_api::volumes::VolumePost;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::sync::OwnedSemaphorePermit;

use super::authentication::{FORWARDED_ADDRESS, FORWARDED_PROTOCOL, FORWARDED_USERNAME};
use super::extract::{self, Path, Query};
use crate::access::Caller;
use crate::app::model::member;
use crate::app::model::projects::Place;
use crate::app::volumes::Subject;
use crate::app::{metrics, owned, volumes};
use crate::context::Context;
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::peers::lookup::{self, OtherMember};
use crate::peers::{ConnectError, Remote};

/// Headers that only apply to one connection and are not forwarded.
const HOP_BY_HOP: [HeaderName; 10] = [
    header::CONNECTION,
    header::EXPECT,
    header::HOST,
    HeaderName::from_static("keep-alive"),
    header::PROXY_AUTHENTICATE,
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];
/// Buffer size in bytes for each direction of an upgraded connection.
const COPY_BYTES: usize = 64 << 10;

/// Middleware: forwards a request to the member that has to serve it, unless this is the one.
pub(crate) async fn to_owner(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let (mut parts, mut body) = request.into_parts();
    let destination = destination(&ctx, &mut parts, &mut body).await;
    let request = Request::from_parts(parts, body);
    match destination {
        Ok(None) => next.run(request).await,
        Ok(Some(member)) => {
            let forwarded = forward(&ctx, &member, request).await;
            forwarded.unwrap_or_else(IntoResponse::into_response)
        }
        Err(error) => error.into_response(),
    }
}

/// Middleware: on a witness, rejects changes of objects that it does not have. Their use cases would change its host.
pub(crate) async fn reject_on_witness(
    State(ctx): State<Context>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let is_change = !request.method().is_safe() && path.is_some_and(is_hosted);
    if is_change && let Err(error) = member::reject_witness(&ctx).await {
        return error.into_response();
    }
    next.run(request).await
}

/// Returns the other member that has to serve a request, if there is one.
async fn destination(
    ctx: &Context,
    parts: &mut Parts,
    body: &mut Body,
) -> Result<Option<OtherMember>> {
    let Some(path) = forwardable_path(ctx, parts).await else { return Ok(None) };
    match path.as_str() {
        // A member is removed by one that remains.
        paths::CLUSTER_MEMBER if parts.method == Method::DELETE => {
            let Path(name) = Path::<String>::from_request_parts(parts, &()).await?;
            let own = member::is_clustered(ctx) && member::own(ctx).await?.name == name;
            if own { lookup::any(ctx).await } else { Ok(None) }
        }
        path if is_for_member(path, &parts.method) => {
            // The handler rejects all others.
            if !parts.extensions.get::<Caller>().is_some_and(Caller::is_admin) {
                return Ok(None);
            }
            let Path(name) = Path::<String>::from_request_parts(parts, &()).await?;
            lookup::by_name(ctx, &name).await
        }
        paths::CLUSTER_MEMBER_STATE if parts.method == Method::GET => {
            let Path(name) = Path::<String>::from_request_parts(parts, &()).await?;
            lookup::by_name(ctx, &name).await
        }
        // Only the leader knows which replicas are up to date.
        paths::CLUSTER_ROLES => lookup::leader(ctx).await,
        paths::INSTANCES if parts.method == Method::POST => creator(ctx, parts, body).await,
        // Everything else is the file of an image.
        paths::IMAGES if parts.method == Method::POST && is_json(parts) => {
            let Ok(query) = Query::from_request_parts(parts, &()).await;
            let request = peek::<ImagesPost>(parts, body).await?.unwrap_or_default();
            let ImagesPostSource { kind, name, project, .. } = request.source;
            if !["instance", "container", "snapshot"].contains(&kind.as_str()) {
                return Ok(None);
            }
            let project = if project.is_empty() { query.project() } else { &project };
            // The handler rejects the request. The owner would reveal whether the instance exists.
            if !caller(parts)?.may_use(project) {
                return Ok(None);
            }
            owned::instance_owner(ctx, project, name.split('/').next().unwrap_or_default()).await
        }
        path if path.starts_with(paths::STORAGE_VOLUMES) => volume_member(ctx, parts, body).await,
        path if path.starts_with(paths::INSTANCE) => {
            let Ok(query) = Query::from_request_parts(parts, &()).await;
            // Some paths have further parameters.
            let path = Path::<Vec<(String, String)>>::from_request_parts(parts, &()).await?.0;
            let (_, name) = path.first().context("find the name of the instance")?;
            owned::instance_owner(ctx, query.project(), name).await
        }
        paths::OPERATION | paths::OPERATION_WAIT | paths::OPERATION_WEBSOCKET => {
            let Path(id) = Path::<String>::from_request_parts(parts, &()).await?;
            // The handler rejects invalid ids.
            let Ok(id) = id.parse() else { return Ok(None) };
            owned::operation_owner(ctx, id).await
        }
        path if has_target(path) => {
            let Ok(query) = Query::from_request_parts(parts, &()).await;
            let Some(name) = query.target() else { return Ok(None) };
            match is_hosted(path) {
                true => lookup::by_target(ctx, name).await,
                false => lookup::by_name(ctx, name).await,
            }
        }
        _ => Ok(None),
    }
}

/// Returns the route of a request, if its caller may have it forwarded.
async fn forwardable_path(ctx: &Context, parts: &Parts) -> Option<MatchedPath> {
    let (path, caller) =
        (parts.extensions.get::<MatchedPath>()?, parts.extensions.get::<Caller>()?);
    let is_allowed = match (path.as_str(), caller) {
        // Untrusted clients may use an operation's WebSockets, and only its own member serves them.
        (paths::OPERATION_WEBSOCKET, _) => true,
        (paths::METRICS, Caller::Metrics { .. } | Caller::Untrusted { .. }) => {
            !parts.headers.contains_key(FORWARDED_ADDRESS)
                && metrics::check_reader(ctx, caller).await.is_ok()
        }
        _ => caller.is_direct_client(),
    };
    is_allowed.then(|| path.clone())
}

/// Returns the other member that has to create an instance: the owner of the source, or the one that is chosen.
async fn creator(ctx: &Context, parts: &mut Parts, body: &mut Body) -> Result<Option<OtherMember>> {
    let Ok(query) = Query::from_request_parts(parts, &()).await;
    let request = match member::is_clustered(ctx) {
        true => peek::<InstancesPost>(parts, body).await?,
        false => None,
    };
    let InstancesPost { name, source, .. } = request.unwrap_or_default();
    if source.refresh && owned::instance_exists(ctx, query.project(), &name).await? {
        return owned::instance_owner(ctx, query.project(), &name).await;
    }
    let place = Place { project: query.project(), who: caller(parts)? };
    match Some(source).filter(|source| source.kind == "copy" && query.target().is_none()) {
        Some(InstanceSource { project, source, .. }) => {
            let project = if project.is_empty() { query.project() } else { &project };
            let name = source.split('/').next().unwrap_or_default();
            // The handler rejects the request. The owner would reveal whether the instance exists.
            if !place.who.may_use(project) {
                return Ok(None);
            }
            owned::place_copy(ctx, place, project, name).await
        }
        None => owned::place_instance(ctx, place, query.target()).await,
    }
}

/// Returns the other member that has to serve a request about volumes: the one that the request names, or the one with the
/// volume.
async fn volume_member(
    ctx: &Context,
    parts: &mut Parts,
    body: &mut Body,
) -> Result<Option<OtherMember>> {
    let Ok(query) = Query::from_request_parts(parts, &()).await;
    let who = caller(parts)?.clone();
    // The handler rejects the request.
    if !who.may_use(query.project()) {
        return Ok(None);
    }
    let names = Path::<Vec<(String, String)>>::from_request_parts(parts, &()).await?.0;
    let names = Vec::from_iter(names.iter().map(|(_, name)| name.as_str()));
    let is_change = parts.method == Method::POST;
    let moving = match names[..] {
        // The target of a move is the new member.
        [_, _, _] if is_change => peek::<VolumePost>(parts, body).await?.unwrap_or_default(),
        _ => VolumePost::default(),
    };
    let location = Some(moving.source.location).filter(|location| !location.is_empty());
    match (location.as_deref().or(query.target()), &names[..]) {
        // Clients send the location of the source, which is this on a standalone server.
        (Some("none"), _) if !member::is_clustered(ctx) => Ok(None),
        (Some(member), [_, _, _, ..]) => lookup::by_target(ctx, member).await,
        (Some(member), _) if is_change => lookup::by_target(ctx, member).await,
        (None, [pool, kind, name, ..]) => {
            let subject = Subject { who: &who, project: query.project(), pool, kind, name };
            volumes::volume_owner(ctx, subject).await
        }
        _ => Ok(None),
    }
}

fn caller(parts: &Parts) -> Result<&Caller> {
    parts.extensions.get::<Caller>().context("find the caller")
}

fn is_json(parts: &Parts) -> bool {
    let kind = parts.headers.get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/json"))
}

/// Returns a JSON document that is the body of a request, without consuming it.
async fn peek<T: DeserializeOwned>(parts: &Parts, body: &mut Body) -> Result<Option<T>> {
    let kind = parts.headers.get(header::CONTENT_TYPE);
    // A backup can be large.
    if kind.is_some_and(|kind| kind == "application/octet-stream") {
        return Ok(None);
    }
    let bytes = extract::bytes(Request::new(std::mem::take(body))).await?;
    *body = Body::from(bytes.clone());
    // The handler rejects invalid requests.
    Ok(extract::parse(&bytes).ok())
}

/// Returns whether administrators send a request to the member that its path names.
fn is_for_member(path: &str, method: &Method) -> bool {
    match path {
        paths::CLUSTER_MEMBER | paths::CLUSTER_MEMBER_STATE => method == Method::POST,
        paths::CLUSTER_MEMBER_EVACUATION => method == Method::GET,
        _ => false,
    }
}

/// Returns whether a path belongs to objects that witnesses do not have.
fn is_hosted(path: &str) -> bool {
    let hosted = [
        paths::IMAGES,
        paths::INSTANCES,
        paths::NETWORK_ACLS,
        paths::NETWORKS,
        paths::STORAGE_POOLS,
    ];
    hosted.iter().any(|prefix| path.starts_with(prefix))
}

/// Returns whether `?target=` selects the member that serves requests for a path.
fn has_target(path: &str) -> bool {
    let states = [
        paths::API,
        paths::METRICS,
        paths::NETWORK_LOAD_BALANCER_STATE,
        paths::NETWORK_STATE,
        paths::RESOURCES,
        paths::STORAGE_POOL_RESOURCES,
    ];
    states.contains(&path) || cfg!(debug_assertions) && path.starts_with("/internal/test/")
}

/// Sends a request to a member and streams its response.
async fn forward(ctx: &Context, member: &OtherMember, mut request: Request) -> Result<Response> {
    let slot = member.remote.reserve()?;
    let client = upgrade::on(&mut request);
    let is_change = request.method() != Method::GET;
    let sent = tokio::select! {
        sent = send(&member.remote, request) => sent?,
        () = lookup::silent(ctx, member.id) => Err(ConnectError::Late),
    };
    let response = sent.map_err(|reason| unreachable(member, reason, is_change))?;
    let mut response = http::Response::<reqwest::Body>::from(response);
    *response.headers_mut() = end_to_end(std::mem::take(response.headers_mut()));
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        tokio::spawn(copy(client, upgrade::on(&mut response), slot));
        return Ok(response.map(|_| Body::empty()));
    }
    // The slot is occupied until the end of the body.
    let body = |body: reqwest::Body| {
        Body::new(body.map_frame(move |frame| {
            let _held = &slot;
            frame
        }))
    };
    Ok(response.map(body))
}

async fn send(
    remote: &Remote,
    request: Request,
) -> Result<Result<reqwest::Response, ConnectError>> {
    let (parts, body) = request.into_parts();
    let caller = parts.extensions.get::<Caller>().context("find the caller")?.requestor();
    let mut headers = end_to_end(parts.headers);
    for (name, value) in [
        (FORWARDED_ADDRESS, caller.address),
        (FORWARDED_USERNAME, caller.username),
        (FORWARDED_PROTOCOL, caller.protocol),
    ] {
        let value = HeaderValue::try_from(value).context("name the caller")?;
        headers.insert(HeaderName::from_static(name), value);
    }
    let body = match body.is_end_stream() {
        true => reqwest::Body::default(),
        false => reqwest::Body::wrap_stream(body.into_data_stream()),
    };
    let path = parts.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    Ok(remote.forward(parts.method, path, headers, body).await)
}

/// Removes the headers that only apply to one connection, except for those of a protocol upgrade.
fn end_to_end(mut headers: HeaderMap) -> HeaderMap {
    let protocol = headers.get(header::UPGRADE).cloned();
    for name in &HOP_BY_HOP {
        headers.remove(name);
    }
    if let Some(protocol) = protocol {
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(header::UPGRADE, protocol);
    }
    headers
}

/// Copies bytes between a client and a member until both have closed the connection.
async fn copy(client: OnUpgrade, member: OnUpgrade, _slot: OwnedSemaphorePermit) {
    // Fails if one of them has disconnected in the meantime.
    let Ok((client, member)) = tokio::try_join!(client, member) else { return };
    let (mut client, mut member) = (TokioIo::new(client), TokioIo::new(member));
    // A lost connection is a normal end.
    let _ = copy_bidirectional_with_sizes(&mut client, &mut member, COPY_BYTES, COPY_BYTES).await;
}

fn unreachable(member: &OtherMember, reason: ConnectError, is_change: bool) -> Error {
    let OtherMember { name, remote, .. } = member;
    let mut text = format!(
        "This request needs cluster member \"{name}\", which cannot be reached at {}: {reason}",
        remote.address
    );
    if is_change && matches!(reason, ConnectError::Late | ConnectError::Lost) {
        text.push_str(". The change may still take effect");
    }
    Error::new(Kind::Unreachable, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_of_one_connection_are_not_forwarded() {
        let headers = |text: &[(&'static str, &str)]| -> HeaderMap {
            let pairs = text.iter().map(|(name, value)| (*name, value.parse().unwrap()));
            pairs.map(|(name, value)| (HeaderName::from_static(name), value)).collect()
        };
        let request = headers(&[
            ("connection", "keep-alive"),
            ("transfer-encoding", "chunked"),
            ("host", "lxd"),
            ("if-match", "abc"),
        ]);
        assert_eq!(end_to_end(request), headers(&[("if-match", "abc")]));
        let upgrade = headers(&[("connection", "Upgrade"), ("upgrade", "websocket")]);
        let expected = headers(&[("connection", "upgrade"), ("upgrade", "websocket")]);
        assert_eq!(end_to_end(upgrade), expected);
    }
}
