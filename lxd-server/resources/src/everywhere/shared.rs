//! The state in memory for objects that exist on every member.

use super::gate::Gate;
use lxd_member::context::{Context, FeatureState};
use tokio::sync::RwLock;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(super) struct State {
    /// Whether objects may start on this host.
    pub gate: RwLock<Gate>,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}
