//! The guest API, which programs in instances use through `/dev/lxd/sock`. Its responses have no envelope.

use axum::Json;
use axum::body::Body;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{Extension, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::stream::unfold;

use super::images;
use crate::http::extract::{Path, Query};
use crate::http::routing::get;
use crate::http::websocket;
use lxd_member::context::Context;
use lxd_member::error::Error;
use lxd_member::listen::json;
use lxd_workloads::instances::{Changes, Guest};
use serde_json::{Value, json};

type Result<T> = std::result::Result<T, PlainError>;

/// An error that is sent as plain text.
struct PlainError(Error);

impl From<Error> for PlainError {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl IntoResponse for PlainError {
    fn into_response(self) -> Response {
        (self.0.kind.status(), format!("{}\n", self.0.message)).into_response()
    }
}

/// Returns the router of the guest API.
pub fn router(ctx: Context) -> axum::Router {
    axum::Router::new()
        .route("/", get(async || Json(["/1.0"])).for_guests())
        .route("/1.0", get(show).patch(show).for_guests())
        .route("/1.0/config", get(list_config).for_guests())
        .route("/1.0/config/{key}", get(config).for_guests())
        .route("/1.0/devices", get(devices).for_guests())
        .route("/1.0/events", get(events).for_guests())
        .route("/1.0/images/{fingerprint}/export", get(image).for_guests())
        .route("/1.0/meta-data", get(metadata).for_guests())
        .fallback(async || (StatusCode::NOT_FOUND, "404 page not found\n"))
        .with_state(ctx)
}

async fn show(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
) -> Result<Json<Value>> {
    let kind = guest.kind(&ctx).await?;
    let location = ctx.events.location();
    Ok(Json(json!({
        "state": "", "api_version": "1.0", "instance_type": kind, "location": location,
    })))
}

async fn list_config(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
) -> Result<Json<Vec<String>>> {
    let config = guest.config(&ctx).await?;
    Ok(Json(config.keys().map(|key| format!("/1.0/config/{key}")).collect()))
}

async fn config(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
    Path(key): Path<String>,
) -> Result<Response> {
    let value = guest.config_key(&ctx, &key).await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], value).into_response())
}

async fn metadata(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
) -> Result<Response> {
    let text = guest.metadata(&ctx).await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], text).into_response())
}

async fn devices(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
) -> Result<Response> {
    Ok(Json(guest.devices(&ctx).await?).into_response())
}

async fn image(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
    Path(fingerprint): Path<String>,
) -> Result<Response> {
    let image = guest.image(&ctx, &fingerprint).await?;
    Ok(images::send(&ctx, &image).await?)
}

/// Streams changes as WebSocket messages, or as lines of the response if the client requests no WebSocket.
async fn events(
    Extension(guest): Extension<Guest>,
    State(ctx): State<Context>,
    query: Query,
    upgrade: std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    let kinds = query.get("type").map(|kinds| kinds.split(',').map(str::to_owned).collect());
    let changes = guest.changes(&ctx, kinds).await?;
    if let Ok(upgrade) = upgrade {
        return Ok(websocket::for_listener(upgrade).on_upgrade(|socket| send(changes, socket)));
    }
    let lines = unfold(changes, async |mut changes| {
        let change = changes.next().await?;
        Some((Ok::<_, Error>(json::line(&change)), changes))
    });
    Ok(([(header::CONTENT_TYPE, "application/json")], Body::from_stream(lines)).into_response())
}

async fn send(mut changes: Changes, mut socket: WebSocket) {
    loop {
        let change = tokio::select! {
            Some(change) = changes.next() => change,
            Some(Ok(_)) = socket.recv() => continue,
            else => return,
        };
        let line = String::from_utf8_lossy(&json::line(&change)).into_owned();
        if socket.send(Message::text(line)).await.is_err() {
            return;
        }
    }
}
