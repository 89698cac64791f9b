//! Requests of `lxd recover` to its own daemon.

use axum::extract::State;
use shared_api::storage::PoolsPost;

use crate::http::extract::Body;
use crate::http::respond::Sync;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_workloads::instances::{self, Recovery, RecoveryReport};

/// Returns the storage pools of this member.
pub(super) async fn get(State(ctx): State<Context>) -> Result<Sync<Vec<PoolsPost>>> {
    instances::known_pools(&ctx).await.map(Sync)
}

/// Scans the storage pools, and adopts their unknown volumes if that is requested.
pub(super) async fn post(
    who: Caller,
    State(ctx): State<Context>,
    Body(request): Body<Recovery>,
) -> Result<Sync<RecoveryReport>> {
    Box::pin(instances::recover(&ctx, &who, request)).await.map(Sync)
}
