//! Requests for another start of the networks. The reconciliation otherwise waits until the database or the host changes.

use super::shared;
use lxd_member::context::Context;
use std::sync::atomic::Ordering;

/// Makes the next run of the reconciliation start all networks.
pub(super) fn request(ctx: &Context) {
    shared::state(ctx).repeats.fetch_add(1, Ordering::Relaxed);
}

/// Returns the number of requests.
pub(super) fn count(ctx: &Context) -> u64 {
    shared::state(ctx).repeats.load(Ordering::Relaxed)
}
