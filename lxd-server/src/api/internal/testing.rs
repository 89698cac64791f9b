//! `/internal/test`: endpoints for tests of forwarding. They are missing in release builds.

use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use axum::extract::State;
use axum::extract::ws::{Message, WebSocketUpgrade};
use axum::response::Response;
use base::id::InstanceId;
use jiff::{Timestamp, ToSpan};
use serde_json::{Value, json};

use crate::http::extract::{Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Accepted, Empty, Sync};
use crate::http::routing::{Router, Scope, get, post};
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::operations::{NewOperation, Progress};
use lxd_resources::images;
use lxd_workloads::{instances, replicas};

/// The number of requests that are waiting at this member.
static WAITING: AtomicUsize = AtomicUsize::new(0);

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    Router::new(Scope::Server)
        .at(Owner::Target)
        .route("/internal/test/caller", get(caller).needs(Action::View))
        .route("/internal/test/echo", post(echo).needs(Action::View))
        .route("/internal/test/images", post(maintain_images).needs(Action::Administer))
        .route("/internal/test/minute", post(minute).needs(Action::Administer))
        .route("/internal/test/operation", post(operation).needs(Action::Administer))
        .route("/internal/test/rounds/{id}", post(run_rounds).needs(Action::Administer))
        .route("/internal/test/tasks/{name}", post(run_task).needs(Action::Administer))
        .route("/internal/test/wait", get(wait).post(wait).needs(Action::View))
        .route("/internal/test/websocket", get(websocket).needs(Action::View))
}

/// Returns the caller as identified by this member.
async fn caller(caller: Caller, State(ctx): State<Context>, query: Query) -> Sync<Value> {
    Sync(json!({
        "location": ctx.events.location(),
        "requestor": caller.requestor(),
        "is_admin": caller.is_admin(),
        "may_use_project": caller.may(Action::View, Entity::Project(query.project())),
        "waiting": WAITING.load(Ordering::Relaxed),
    }))
}

/// Streams the request body back.
async fn echo(body: Body) -> Body {
    body
}

/// Updates images, and deletes those that have not been used for too long at `?time=`.
async fn maintain_images(State(ctx): State<Context>, query: Query) -> Result<Empty> {
    let time: Timestamp = query.get("time").unwrap_or_default().parse().map_err(Error::invalid)?;
    images::maintain_once(&ctx, time).await.map(|()| Empty)
}

/// Takes the snapshots that are due in the minute of `?time=`, and deletes those that have expired then.
async fn minute(State(ctx): State<Context>, query: Query) -> Result<Empty> {
    let time: Timestamp = query.get("time").unwrap_or_default().parse().map_err(Error::invalid)?;
    let last = time.checked_sub(1.minute()).map_err(Error::invalid)?;
    instances::follow_schedule(&ctx, last, time).await.map(|()| Empty)
}

/// Updates the replicas of an instance of this member, and waits for the end of the rounds.
async fn run_rounds(State(ctx): State<Context>, Path(id): Path<String>) -> Result<Empty> {
    let id: InstanceId = id.parse().map_err(Error::invalid)?;
    replicas::replicate_now(&ctx, |other| other == id).await.map(|()| Empty)
}

/// Runs a background task once, and waits for its end.
async fn run_task(State(ctx): State<Context>, Path(name): Path<String>) -> Result<Empty> {
    ctx.tasks.run_once(&name).await.map(|()| Empty)
}

/// Starts an operation in `?project=` that runs until it is cancelled.
async fn operation(State(ctx): State<Context>, query: Query) -> Result<Accepted> {
    let task = NewOperation {
        description: "Waiting".to_owned(),
        project: Some(query.project().to_owned()),
        may_cancel: true,
        ..NewOperation::default()
    };
    let wait = async |progress: Progress| {
        progress.cancelled().await;
        progress.check_cancelled()
    };
    ctx.operations.spawn(task, wait).map(Accepted)
}

/// Waits until the request is dropped. That never happens for POST requests, because changes are completed without
/// their client.
async fn wait() -> Empty {
    struct Waiting;
    impl Drop for Waiting {
        fn drop(&mut self) {
            WAITING.fetch_sub(1, Ordering::Relaxed);
        }
    }
    WAITING.fetch_add(1, Ordering::Relaxed);
    let _waiting = Waiting;
    pending().await
}

/// Sends each message of a WebSocket back.
async fn websocket(upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(async |mut socket| {
        while let Some(Ok(message)) = socket.recv().await {
            // The next call of recv replies to a close message.
            if !matches!(message, Message::Close(_)) && socket.send(message).await.is_err() {
                return;
            }
        }
    })
}
