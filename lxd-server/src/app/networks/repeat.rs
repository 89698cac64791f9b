//! Requests for another start of the networks. The reconciliation otherwise waits until the database or the host changes.

use crate::context::Context;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
struct Requests(AtomicU64);

/// Makes the next run of the reconciliation start all networks.
pub(super) fn request(ctx: &Context) {
    ctx.state::<Requests>().0.fetch_add(1, Ordering::Relaxed);
}

/// Returns the number of requests.
pub(super) fn count(ctx: &Context) -> u64 {
    ctx.state::<Requests>().0.load(Ordering::Relaxed)
}
