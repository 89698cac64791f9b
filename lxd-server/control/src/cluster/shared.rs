//! The state in memory for the membership and the trust store.

use super::trust::credentials::Attempts;
use lxd_member::context::{Context, FeatureState};

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(super) struct State {
    /// The attempts of untrusted clients to authenticate.
    pub attempts: Attempts,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}
