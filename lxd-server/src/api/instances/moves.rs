//! The requests that the two members of a move exchange.

use axum::body::Body as HttpBody;
use axum::extract::State;
use base::id::{InstanceId, MoveId};
use shared_api::paths;
use tokio_util::io::ReaderStream;

use crate::http::extract::{Body, Path};
use crate::http::respond::{Accepted, Sync};
use crate::http::routing::{Router, Scope, get, post};
use lxd_member::access::Action;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::peers::streams::CHUNK_BYTES;
use lxd_workloads::instances::relocate::{self, Blueprint, Move};

/// Returns the routes of this module.
pub(super) fn routes() -> Router {
    let memory = get(confirm_memory).post(send_memory);
    Router::new(Scope::Server)
        .route(paths::INTERNAL_ARRIVAL, post(check_arrival).needs(Action::Coordinate))
        .route(paths::INTERNAL_INSTANCE_MEMORY, memory.needs(Action::Coordinate))
        .route(paths::INTERNAL_INSTANCE_MOVE, post(receive_instance).needs(Action::Coordinate))
}

async fn check_arrival(
    State(ctx): State<Context>,
    Body(blueprint): Body<Blueprint>,
) -> Sync<Option<String>> {
    Sync(relocate::check_arrival(&ctx, &blueprint).await)
}

async fn receive_instance(
    State(ctx): State<Context>,
    Path(id): Path<InstanceId>,
    Body(request): Body<Move>,
) -> Result<Accepted> {
    relocate::receive_instance(&ctx, id, request).map(Accepted)
}

async fn send_memory(
    State(ctx): State<Context>,
    Path(id): Path<InstanceId>,
    Body(transfer): Body<MoveId>,
) -> Result<HttpBody> {
    let memory = relocate::send_memory(&ctx, id, transfer).await?;
    Ok(HttpBody::from_stream(ReaderStream::with_capacity(memory, CHUNK_BYTES)))
}

async fn confirm_memory(
    State(ctx): State<Context>,
    Path(id): Path<InstanceId>,
) -> Result<Sync<()>> {
    relocate::confirm_memory(&ctx, id).await.map(Sync)
}
