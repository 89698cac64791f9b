//! `/1.0/operations`: background operations.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::WebSocketUpgrade;
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use shared_api::operations::Operation;
use shared_api::paths;
use uuid::Uuid;

use crate::http::extract::{Path, Query};
use crate::http::owner::Owner;
use crate::http::respond::{Empty, Sync};
use crate::http::revocation;
use crate::http::routing::{Router, Scope, get};
use crate::http::slots::Slot;
use crate::http::websocket;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_reports::operations::{self, ONLY_PROJECT};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    // The use cases check the project of an operation, which the request does not name.
    let one = Router::new(Scope::Server)
        .at(Owner::Operation)
        .route(paths::OPERATION, get(show).delete(delete).needs(Action::View))
        .route(paths::OPERATION_WAIT, get(wait).needs(Action::View))
        .at(Owner::OperationSocket)
        .route(paths::OPERATION_WEBSOCKET, get(connect).needs(Action::Discover));
    Router::new(Scope::Project)
        .route(paths::OPERATIONS, get(list).needs(Action::View).spans_projects())
        .merge(one)
}

async fn list(caller: Caller, State(ctx): State<Context>, query: Query) -> Result<Response> {
    let with_server = !query.is_set(ONLY_PROJECT);
    let scope =
        if with_server { operations::Scope::WithServer } else { operations::Scope::OnlyProject };
    let groups = operations::list(&ctx, query.listed_project(), &caller, scope).await?;
    if query.recursive() {
        return Ok(Sync(groups).into_response());
    }
    let url = |operation: &Operation| paths::operation(operation.id.to_string());
    let urls = groups.iter().map(|(status, list)| (status, list.iter().map(url).collect()));
    Ok(Sync(urls.collect::<BTreeMap<_, Vec<_>>>()).into_response())
}

async fn show(
    caller: Caller,
    State(ctx): State<Context>,
    Path(id): Path<String>,
) -> Result<Sync<Operation>> {
    operations::get(&ctx, parse(&id)?, &caller).await.map(Sync)
}

async fn wait(
    caller: Caller,
    State(ctx): State<Context>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Sync<Operation>> {
    // Without a valid timeout, or with a negative one, the request waits forever.
    let seconds = query.get("timeout").and_then(|seconds| seconds.parse::<u32>().ok());
    let limit = seconds.map(|seconds| Duration::from_secs(seconds.into()));
    operations::wait(&ctx, parse(&id)?, limit, &caller).await.map(Sync)
}

async fn delete(
    caller: Caller,
    State(ctx): State<Context>,
    Path(id): Path<String>,
) -> Result<Empty> {
    operations::cancel(&ctx, parse(&id)?, &caller).await?;
    Ok(Empty)
}

/// Connects a WebSocket to an operation. Knowing the secret of the socket is the only required permission,
/// as long as the client that has started the operation keeps its own.
///
/// pylxd sends no certificate here.
async fn connect(
    State(ctx): State<Context>,
    Path(id): Path<String>,
    query: Query,
    mut slot: Slot,
    upgrade: WebSocketUpgrade,
) -> Result<Response> {
    let secret = query.get("secret").ok_or_else(|| Error::invalid("missing secret"))?;
    let id = parse(&id)?;
    let sender = ctx.operations.socket(id, secret)?;

    let permit = ctx.operations.permit(id);
    if let Some(permit) = &permit {
        revocation::confirm(&ctx, permit).await?;
        slot = slot.on_behalf_of(&permit.who)?;
    }
    let operations = ctx.operations.clone();
    // Both directions of the socket own this future, and with it the slot.
    let revoked = slot.hold(revocation::revoked(&ctx, permit));
    let revoked = revoked.map(move |cause| operations.record_revocation(id, &cause)).boxed();

    Ok(websocket::for_operation(upgrade).on_upgrade(async move |socket| {
        // Fails if the operation no longer waits for the socket.
        let _ = sender.send(websocket::frames(socket, revoked.shared()));
    }))
}

fn parse(id: &str) -> Result<Uuid> {
    id.parse().map_err(|_| Error::not_found("Operation not found"))
}
