//! The facts about a cluster that the doctor checks.

use std::collections::BTreeMap;

use jiff::Timestamp;

use shared_api::cluster::{Member, MemberState};
use shared_api::config::{Devices, Effective, Map, setting};
use shared_api::health::TunnelReport;
use shared_api::projects::Project;
use shared_api::protection::Protection;
use shared_api::warnings::Warning;

/// The facts that are checked.
pub(super) struct Facts {
    /// The members, of which a standalone server has none.
    pub members: Vec<Member>,
    /// The state of each member by name, or the error of the request.
    pub states: BTreeMap<String, Result<Observed, String>>,
    /// The end of the certificate of the cluster.
    pub certificate_end: Option<Timestamp>,
    pub warnings: Vec<Warning>,
    pub instances: Vec<Instance>,
    pub projects: Vec<Project>,
    pub protection: Vec<Protection>,
    /// The value of `backups.expected`.
    pub expects_backups: bool,
    pub tunnels: TunnelReport,
}

/// The part of an instance that is needed.
#[derive(Default)]
pub(super) struct Instance {
    pub name: String,
    pub project: String,
    pub location: String,
    pub expanded_config: Map,
    pub expanded_devices: Devices,
}

/// The answer of a member.
pub(super) struct Observed {
    pub state: MemberState,
    /// Seconds by which the member's clock is ahead of that of this one.
    pub ahead: i64,
}

impl Observed {
    /// Returns the observation of a state that has arrived at the time `now`.
    pub(super) fn new(state: MemberState, now: Timestamp) -> Self {
        let ahead = state.health.time.as_second() - now.as_second();
        Self { state, ahead }
    }
}

/// Returns whether the keys of a server leave the lack of backups to be reported.
pub(super) fn expects_backups(server: &Map) -> bool {
    Effective::server(server).is_on(setting::server::BACKUPS_EXPECTED)
}

impl Facts {
    /// Returns the state of a member, if it responds.
    pub(super) fn observed(&self, name: &str) -> Option<&Observed> {
        self.states.get(name)?.as_ref().ok()
    }
}
