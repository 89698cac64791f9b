//! The state in memory for cluster links and their rounds.

use super::answers::Session;
use super::parking::Parked;
use super::sender::Base;
use base::id::{TemporaryId, VolumeId};
use base::limits::{FIRST_ROUNDS_MAX, ROUNDS_MAX};
use lxd_member::context::{Context, FeatureState};
use lxd_member::peers::bandwidth::Budget;
use parking_lot::Mutex;
use std::collections::HashMap;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(super) struct State {
    /// The address at which each link has last answered, by the id of the link.
    pub addresses: Mutex<HashMap<i64, String>>,
    /// The sockets on which this member can call the sites that it cannot reach.
    pub parked: Parked,
    /// The calls that this member serves.
    pub sessions: Mutex<HashMap<TemporaryId, Session>>,
    /// The points that the standbys have of this member's volumes.
    pub bases: Mutex<HashMap<VolumeId, Base>>,
    /// The parts that all rounds of a project share on this member.
    pub outflows: Mutex<HashMap<String, Outflow>>,
    pub turns: Turns,
}

/// The limit and the end of the rounds that a project sends.
#[derive(Clone)]
pub(super) struct Outflow {
    pub budget: Budget,
    pub cancel: CancellationToken,
}

/// The limits for concurrent rounds. They are separate from those of replicas, which a slow link must not delay.
pub(super) struct Turns {
    /// For rounds that may send all data.
    pub first: Semaphore,
    pub later: Semaphore,
    /// For the search for changes.
    pub checks: Semaphore,
}

impl FeatureState for State {}

impl Default for Turns {
    fn default() -> Self {
        Self {
            first: Semaphore::new(FIRST_ROUNDS_MAX),
            later: Semaphore::new(ROUNDS_MAX),
            checks: Semaphore::new(ROUNDS_MAX),
        }
    }
}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}

/// Returns the outflow of a project.
pub(super) fn outflow(ctx: &Context, project: &str) -> Outflow {
    let new = || Outflow { budget: Budget::default(), cancel: ctx.stop.child_token() };
    state(ctx).outflows.lock().entry(project.to_owned()).or_insert_with(new).clone()
}

/// Ends the rounds that this member is sending of a project.
pub(super) fn cancel_outflow(ctx: &Context, project: &str) {
    if let Some(outflow) = state(ctx).outflows.lock().remove(project) {
        outflow.cancel.cancel();
    }
}
