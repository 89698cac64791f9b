//! The state in memory for instances.

use super::autorestart::Restart;
use super::health::Checker;
use super::outages::Outage;
use base::id::InstanceId;
use host::network::InstanceFirewall;
use lxd_member::context::{Context, FeatureState};
use lxd_member::error::Result;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::task::JoinHandle;

/// The values that the requests and tasks of this feature share.
#[derive(Default)]
pub(super) struct State {
    /// The firewall rules of the running instances.
    pub firewall: InstanceFirewall,
    /// The running instances with a health check.
    pub health: Mutex<BTreeMap<InstanceId, Checker>>,
    /// The lock with which each change of metadata starts from the result of the previous one.
    pub metadata_turn: tokio::sync::Mutex<()>,
    /// The instances that are down after a failure.
    pub outages: Mutex<BTreeMap<InstanceId, Outage>>,
    /// The commands after the latest start of each instance, unless a request waits for them.
    pub post_starts: Mutex<BTreeMap<InstanceId, JoinHandle<Result<()>>>>,
    /// The instances that were restarted automatically a short time ago.
    pub restarts: Mutex<BTreeMap<InstanceId, Restart>>,
    /// The generations with which the other site leads projects that this one leads, too.
    pub rivals: Mutex<BTreeMap<String, u32>>,
    /// The lock with which each conversion of ports starts from the ACL that the previous one has left.
    pub stack_turn: tokio::sync::Mutex<()>,
    /// The backends and copies that are being stopped, once for each stop in progress.
    pub stopping: Mutex<Vec<InstanceId>>,
    /// The places of the applications in restore tests on their enclosed bridges.
    pub trial_ports: Mutex<BTreeMap<InstanceId, super::trial::Port>>,
    /// The instances that should run, but were not listed as complete.
    pub unlisted: tokio::sync::Mutex<Vec<InstanceId>>,
    /// The lock with which the records of withdrawals are written in the order of their causes.
    pub withdrawal_turn: tokio::sync::Mutex<()>,
}

impl FeatureState for State {}

/// Returns the state of this feature.
pub(super) fn state(ctx: &Context) -> &State {
    ctx.state()
}
