//! The state in memory for failovers.

use super::status::dry_runs::Checked;
use base::id::{InstanceId, MemberId};
use lxd_member::context::{Context, FeatureState};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Instant;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(crate) struct State {
    /// The result of the latest dry run for each instance.
    pub checks: Mutex<HashMap<InstanceId, Checked>>,
    /// The renewals of leases that members have reported.
    pub renewals: Mutex<HashMap<MemberId, Instant>>,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(crate) fn state(ctx: &Context) -> &State {
    ctx.state()
}
