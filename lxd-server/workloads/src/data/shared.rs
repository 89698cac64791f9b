//! The state in memory for copies and transfers of volumes.

use super::disks::History;
use super::pause::Pause;
use super::transfer::precopy::Precopies;
use base::id::{InstanceId, PointId, VolumeId};
use lxd_member::context::{Context, FeatureState};
use parking_lot::Mutex;
use std::collections::HashMap;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(crate) struct State {
    /// The instances that jobs have paused.
    pub pauses: Mutex<HashMap<InstanceId, Pause>>,
    /// The disks that running machines have written since a snapshot or backup.
    pub disks: Mutex<HashMap<VolumeId, History>>,
    /// The points of each machine that a standby site has or receives.
    pub standby_points: Mutex<HashMap<InstanceId, Vec<PointId>>>,
    /// The running instances that are leaving their place.
    pub precopies: Precopies,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(crate) fn state(ctx: &Context) -> &State {
    ctx.state()
}
