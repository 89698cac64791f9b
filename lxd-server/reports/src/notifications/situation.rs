//! The open alerts of the cluster: its warnings and its offline members.

use super::losses::{Loss, TOLERANCE};
use crate::warnings::is_about_cluster;
use jiff::{SignedDuration, Timestamp};
use lxd_member::db::tables::members::{self, Member, State};
use lxd_member::db::tables::warnings;
use lxd_member::db::{Status, Tx};
use lxd_member::error::Result;
use lxd_resources::model::member::STANDALONE;
use lxd_workloads::replicas::terms::Terms;
use shared_api::notifications::Alert;
use shared_api::projects::DEFAULT;
use shared_api::warnings::{self as api, Warning};
use shared_api::{health, paths};

/// The time after the end of a lease in which the takeovers are expected.
const TAKEOVERS: SignedDuration = SignedDuration::from_mins(2);
/// The time after the loss of a member in which missing protection counts as its effect.
const AFTERMATH: SignedDuration = SignedDuration::from_mins(10);
/// The time that replicas and their checks get to catch up after the return of a member.
const RECOVERY: SignedDuration = SignedDuration::from_mins(2);

/// The facts in the database from which the alerts follow.
pub(super) struct Situation {
    members: Vec<Member>,
    losses: Vec<Loss>,
    warnings: Vec<Warning>,
    terms: Terms,
}

/// An open alert.
pub(super) struct Open {
    pub alert: Alert,
    /// Whether the operator already knows about it. It is then not announced, but does not count as resolved either.
    pub is_muted: bool,
}

impl Situation {
    pub(super) fn read(tx: &mut Tx<'_>) -> Result<Self> {
        let members = members::list(tx)?;
        let offline = members.iter().filter(|one| !one.online && one.state != State::Joining);
        let losses = offline.map(|one| Loss::read(tx, one, &members)).collect::<Result<_>>()?;

        let mut warnings = warnings::list(tx)?;
        warnings.retain(|one| one.status != api::Status::Resolved && one.kind != health::OFFLINE);
        Ok(Self { members, losses, warnings, terms: Terms::read(tx)? })
    }

    pub(super) fn alerts(&self, now: Timestamp) -> Vec<Open> {
        let losses = self
            .losses
            .iter()
            .map(|loss| Open { alert: loss.alert.clone(), is_muted: loss.is_planned });
        let warnings = self.warnings.iter().map(|warning| Open {
            alert: alert(warning),
            is_muted: warning.status == api::Status::Acknowledged
                || self.follows_from_loss(warning, now),
        });
        losses.chain(warnings).collect()
    }

    /// Returns whether a member is being lost: it is silent but not offline yet, or its failovers are still to come.
    pub(super) fn is_changing(&self, status: &Status, now: Timestamp) -> bool {
        let is_silent = |member: &Member| {
            member.online
                && member.state == State::Member
                && status.peers.get(&member.id).is_some_and(|peer| !peer.connected)
        };

        let timing = self.terms.timing;
        let is_failing_over = |loss: &Loss| {
            loss.awaits_failover
                && self.terms.suspended_until(now).is_none()
                && now < loss.alert.since + timing.silence + timing.lease + TAKEOVERS
        };

        self.members.iter().any(is_silent) || self.losses.iter().any(is_failing_over)
    }

    /// Returns whether a warning is an effect of an offline member. Owners only notice it a minute after the loss.
    fn follows_from_loss(&self, warning: &Warning, now: Timestamp) -> bool {
        let explains = |member: &Member| match member.heartbeat {
            Some(returned) if member.online => now < returned + RECOVERY,
            Some(lost) => warning.last_seen_at >= lost - TOLERANCE && now < lost + AFTERMATH,
            None => false,
        };
        warning.kind == health::NOT_PROTECTED && self.members.iter().any(explains)
    }
}

fn alert(warning: &Warning) -> Alert {
    let Warning { kind, project, entity_url, location, .. } = warning;
    // Another leader records the same warning about the cluster under its own name.
    let member = if is_about_cluster(kind) || location == STANDALONE { "" } else { location };

    let mut summary = kind.clone();
    if let Some((_, name)) = entity_url.split('?').next().and_then(|path| path.rsplit_once('/')) {
        summary = format!("{summary}: {}", paths::unescape(name));
    }
    if !["", DEFAULT].contains(&project.as_str()) {
        summary = format!("{summary} (project {project})");
    }
    if !member.is_empty() {
        summary = format!("{summary} on {member}");
    }

    Alert {
        kind: kind.clone(),
        severity: warning.severity,
        project: project.clone(),
        entity_url: entity_url.clone(),
        member: member.to_owned(),
        since: warning.last_seen_at,
        summary,
        message: warning.last_message.clone(),
        ..Alert::default()
    }
}
