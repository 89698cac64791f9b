//! `/1.0/events`: the events of all members, over a WebSocket.

use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use shared_api::auth::SOCKET_PROTOCOL;
use shared_api::events::Kind;
use shared_api::paths;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::http::extract::Query;
use crate::http::revocation::Permitted;
use crate::http::routing::{Router, Scope, get};
use crate::http::slots::Slot;
use crate::http::websocket;
use base::limits;
use lxd_member::access::{Action, Caller, Entity, EntityType, Object, Permit, authorize};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::events::Filter;
use lxd_member::listen::json;
use lxd_resources::events::{self, Listener};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server).route(paths::EVENTS, get(listen).needs(Action::View))
}

async fn listen(
    caller: Caller,
    State(ctx): State<Context>,
    query: Query,
    slot: Slot,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    let filter = filter(&query, &caller)?;
    let project = filter.project.as_ref().map(|name| Object::global(EntityType::Project, name));
    let object = project.unwrap_or_else(Object::server);
    authorize(&caller, Action::View, &object)?;

    let Ok(upgrade) = upgrade else { return Ok(no_upgrade()) };
    let upgrade = websocket::for_listener(upgrade).protocols([SOCKET_PROTOCOL]);
    // Subscribe before responding, so that the client does not miss the events of its next request.
    let events = events::listen(&ctx, filter).await;
    let permit = Permit { who: caller, action: Action::View, object };
    Ok(upgrade.on_upgrade(|socket| slot.hold(serve(ctx, socket, permit, events))))
}

/// Returns the requested kinds and project, if the caller may see them.
fn filter(query: &Query, caller: &Caller) -> Result<Filter> {
    let admin = caller.is_admin();
    let kinds = match query.get("type") {
        Some(kinds) => kinds.split(',').map(kind).collect::<Result<Vec<_>>>()?,
        None if admin => vec![Kind::Operation, Kind::Lifecycle, Kind::Logging],
        None => vec![Kind::Operation, Kind::Lifecycle],
    };
    let all = query.is_set("all-projects");
    if all && query.get("project").is_some() {
        let text = "Cannot specify a project when requesting all projects";
        return Err(Error::invalid(text));
    }
    if kinds.contains(&Kind::Logging) {
        authorize(caller, Action::Administer, Entity::Server)?;
    }
    let project = query.listed_project();
    Ok(Filter { kinds, project: project.map(str::to_owned) })
}

fn kind(name: &str) -> Result<Kind> {
    match name {
        "operation" => Ok(Kind::Operation),
        "lifecycle" => Ok(Kind::Lifecycle),
        "logging" => Ok(Kind::Logging),
        _ => Err(Error::invalid(format_args!("{name:?} isn't a supported event type"))),
    }
}

/// Returns the response to requests without a WebSocket handshake, as Go's library sends it.
fn no_upgrade() -> Response {
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8")),
        (header::SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13")),
        (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    ];
    (StatusCode::BAD_REQUEST, headers, "Bad Request\n").into_response()
}

/// Sends events until the client disconnects, falls behind, stops reading or loses its access, or the daemon stops.
async fn serve(ctx: Context, mut socket: WebSocket, permit: Permit, mut events: Listener) {
    let mut holder = Permitted::follow(&ctx, permit);
    let mut pings = interval(limits::PING_INTERVAL);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let message = tokio::select! {
            event = events.next() => match event {
                Some(event) => match holder.caller().view_of_event(&event) {
                    Some(event) => text(&json::line(&event)),
                    None => continue,
                },
                None => return close(&mut socket, "The listener is too slow").await,
            },
            () = holder.revoked() => return close(&mut socket, "The access was revoked").await,
            _ = pings.tick() => Message::Ping("keepalive".into()),
            received = socket.recv() => match received {
                Some(Err(_)) | None => return,
                // After a close frame, the next read sends the confirmation and ends.
                Some(Ok(_)) => continue,
            },
            () = ctx.stop.cancelled() => return close(&mut socket, "The server is stopping").await,
        };
        if !matches!(timeout(limits::PING_INTERVAL, socket.send(message)).await, Ok(Ok(()))) {
            return;
        }
    }
}

fn text(line: &[u8]) -> Message {
    Message::text(String::from_utf8_lossy(line).into_owned())
}

async fn close(socket: &mut WebSocket, reason: &'static str) {
    let frame = CloseFrame { code: close_code::AWAY, reason: reason.into() };
    // The client may have disconnected already.
    let _ = timeout(Duration::from_secs(1), socket.send(Message::Close(Some(frame)))).await;
}
