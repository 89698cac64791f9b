//! The state in memory for backups to targets.

use base::id::RunId;
use lxd_member::context::{Context, FeatureState};
use lxd_member::db::tables::backup_records::Key;
use std::collections::HashMap;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(super) struct State {
    /// Cancelled when the daemon waits for its operations in order to stop.
    pub interruption: CancellationToken,
    /// The runs in progress on this member, with their work.
    pub runs: watch::Sender<HashMap<RunId, Key>>,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}
