//! The state in memory for the model.

use super::problems::Problems;
use base::id::ProjectId;
use host::allowance::Account;
use lxd_member::context::{Context, FeatureState, Slots};
use parking_lot::Mutex;
use std::collections::HashMap;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(super) struct State {
    /// The files that projects with `limits.disk` have outside of storage pools.
    pub accounts: Mutex<HashMap<ProjectId, Account>>,
    /// The cached lists and views, each of which has its own type.
    pub caches: Slots,
    /// The objects of this host that could not be started.
    pub problems: Problems,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}
