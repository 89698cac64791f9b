//! Forwards requests to another member. Bodies are streamed in both directions, and upgraded connections are copied
//! byte by byte. That member looks up the caller itself, see `authentication.rs`.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::uri::PathAndQuery;
use axum::http::{self, HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::upgrade::{self, OnUpgrade};
use hyper_util::rt::TokioIo;
use shared_api::events::Requestor;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::sync::OwnedSemaphorePermit;

use super::authentication::{
    FORWARDED_ADDRESS, FORWARDED_IDENTITY, FORWARDED_PROTOCOL, FORWARDED_READ_ONLY,
    FORWARDED_USERNAME, forwarded_as,
};
use super::bearer;
use super::slots::Slot;
use lxd_member::access::{Caller, not_authorized};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::peers::{ConnectError, Remote};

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
/// Time for which a member may be silent before its upgraded connections are closed.
const UPGRADE_SILENCE_MAX: Duration = Duration::from_secs(30);

/// Sends a request to a member and streams its response.
pub(super) async fn forward(
    ctx: &Context,
    who: &Caller,
    member: &OtherMember,
    mut request: Request,
) -> Result<Response> {
    if who.is_read_only() {
        if !request.method().is_safe() {
            return Err(not_authorized());
        }
        request.headers_mut().insert(FORWARDED_READ_ONLY, HeaderValue::from_static("true"));
    }

    let slot = member.remote.reserve()?;
    let client_slot = Slot::of(request.extensions());
    let client = upgrade::on(&mut request);
    let is_change = request.method() != Method::GET;
    let sent = tokio::select! {
        sent = send(&member.remote, forwarded_as(ctx, who), request) => sent?,
        () = lookup::silent(ctx, member.id) => Err(ConnectError::Late),
    };
    let response = sent.map_err(|reason| unreachable(member, reason, is_change))?;
    let mut response = http::Response::<reqwest::Body>::from(response);
    *response.headers_mut() = end_to_end(std::mem::take(response.headers_mut()));
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let copied = copy(client, upgrade::on(&mut response), slot);
        let ctx = ctx.clone();
        let id = member.id;
        tokio::spawn(client_slot.hold(async move {
            tokio::select! {
                () = copied => {}
                () = lookup::silent_for(&ctx, id, UPGRADE_SILENCE_MAX) => {}
            }
        }));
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
    caller: Requestor,
    request: Request,
) -> Result<Result<reqwest::Response, ConnectError>> {
    let (parts, body) = request.into_parts();
    let mut headers = end_to_end(parts.headers);
    bearer::strip(&mut headers);
    for (name, value) in [
        (FORWARDED_ADDRESS, caller.address),
        (FORWARDED_USERNAME, caller.username),
        (FORWARDED_PROTOCOL, caller.protocol),
        (FORWARDED_IDENTITY, caller.identity),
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
    let mut client = TokioIo::new(client);
    let mut member = TokioIo::new(member);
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
