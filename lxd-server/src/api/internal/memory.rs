//! `/internal/memory`: the free memory of members, for the placement of instances.

use axum::extract::State;

use crate::app::owned::{self, MemoryReport};
use crate::context::Context;
use crate::http::respond::Sync;

pub(super) async fn get(State(ctx): State<Context>) -> Sync<MemoryReport> {
    Sync(owned::memory_report(&ctx).await)
}
