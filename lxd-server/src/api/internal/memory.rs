//! `/internal/memory`: the free memory of members, for the placement of instances.

use axum::extract::State;

use crate::http::respond::Sync;
use lxd_member::context::Context;
use lxd_resources::owned::{self, MemoryReport};

pub(super) async fn get(State(ctx): State<Context>) -> Sync<MemoryReport> {
    Sync(owned::memory_report(&ctx).await)
}
