//! The state in memory for sessions and single sign-on.

use super::memory::Memory;
use super::oidc::ProviderCache;
use lxd_member::context::{Context, FeatureState};

/// The values that the requests of this feature share.
#[derive(Default)]
pub(super) struct State {
    pub memory: Memory,
    pub provider: ProviderCache,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}
