//! Networks whose changes have not been applied to the running instances yet. A task does that, because the caller that
//! changes a network may have locked an instance.

use crate::context::Context;
use crate::tasks;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Default)]
struct Changed(Mutex<BTreeSet<String>>);

/// Removes and returns the name of a changed network.
pub fn next(ctx: &Context) -> Option<String> {
    names(ctx).pop_first()
}

/// Records the change of a network, and wakes the task.
pub(super) fn add(ctx: &Context, name: &str) {
    names(ctx).insert(name.to_owned());
    ctx.tasks.wake(tasks::NETWORK_USERS);
}

fn names(ctx: &Context) -> MutexGuard<'_, BTreeSet<String>> {
    ctx.state::<Changed>().0.lock().unwrap_or_else(PoisonError::into_inner)
}
