//! Networks whose changes have not been applied to the running instances yet. A task does that, because the caller that
//! changes a network may have locked an instance.

use super::shared;
use crate::everywhere::kind::HostObject;
use lxd_member::context::Context;
use lxd_member::tasks;
use parking_lot::MutexGuard;
use shared_api::config::Map;
use std::collections::{BTreeMap, BTreeSet};

/// Removes and returns the name of a changed network.
pub fn next(ctx: &Context) -> Option<String> {
    names(ctx).pop_first()
}

/// Records the change of a network, and wakes the task.
pub(super) fn add(ctx: &Context, name: &str) {
    names(ctx).insert(name.to_owned());
    ctx.tasks.wake(tasks::NETWORK_USERS);
}

/// Like [`add`], if the keys of a logical network differ from those of the previous call. Its driver cannot tell, because
/// it keeps nothing on the host.
pub(super) fn add_if_different(ctx: &Context, network: &HostObject) {
    if keys(ctx)
        .insert(network.name.clone(), network.config.clone())
        .is_some_and(|former| former != network.config)
    {
        add(ctx, &network.name);
    }
}

/// Forgets the keys of a deleted network.
pub(super) fn forget(ctx: &Context, name: &str) {
    keys(ctx).remove(name);
}

fn keys(ctx: &Context) -> MutexGuard<'_, BTreeMap<String, Map>> {
    shared::state(ctx).keys.lock()
}

fn names(ctx: &Context) -> MutexGuard<'_, BTreeSet<String>> {
    shared::state(ctx).changed.lock()
}
