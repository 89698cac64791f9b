//! `/internal/requests`: status of a request with an `Idempotency-Key`, for other members that received it again.

use std::sync::Arc;

use axum::extract::Extension;

use crate::http::extract::Path;
use crate::http::respond::Sync;
use crate::idempotency::runs::RunningRequests;

/// Returns whether this member is still processing the request. Waits for its completion for a limited time.
pub(super) async fn get(
    Extension(running): Extension<Arc<RunningRequests>>,
    Path(id): Path<String>,
) -> Sync<bool> {
    Sync(running.contains(&id).await)
}
