//! The alert about an offline member: the outcome for each of its instances, and the next steps.

use jiff::{SignedDuration, Timestamp};
use lxd_member::db::Tx;
use lxd_member::db::tables::members::{Member, State};
use lxd_member::db::tables::{evacuations, failovers, instances};
use lxd_member::error::Result;
use lxd_workloads::replicas::scope::{self, Scope};
use shared_api::notifications::{Affected, Alert};
use shared_api::warnings::Severity;
use shared_api::{health, paths};
use std::collections::BTreeMap;

/// The time by which the effects of a loss can precede its recorded time, because of elections and different clocks.
pub(super) const TOLERANCE: SignedDuration = SignedDuration::from_secs(60);

/// An offline member.
pub(super) struct Loss {
    pub alert: Alert,
    /// Whether the cluster is expected to fail over more of its instances.
    pub awaits_failover: bool,
    /// Whether an evacuation has ended before the loss, and left nothing to fail over.
    pub is_planned: bool,
}

/// The prospect of an instance that is still on its offline member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Prospect<'a> {
    Automatic,
    Manual,
    /// The instance cannot fail over, for this reason.
    Stranded(&'a str),
}

impl Loss {
    pub(super) fn read(tx: &mut Tx<'_>, member: &Member, members: &[Member]) -> Result<Self> {
        let name = &member.name;
        let since = member.heartbeat.unwrap_or_default();
        let moved = failed_over(tx, member, since - TOLERANCE)?;
        let is_planned = member.state == State::Evacuated
            && evacuations::mode(tx, member.id)?.is_none()
            && moved.is_empty();

        let mut rows = instances::on_member(tx, member.id)?;
        rows.retain(|row| row.state == instances::State::Ready);
        let scopes = scope::of(tx, rows)?;
        let has = |wanted| scopes.iter().any(|scope| prospect(scope, members) == wanted);
        let stranded = scopes.iter().map(|scope| unavailable(scope, prospect(scope, members)));

        let mut advice =
            vec![format!("Check the power and network of {name}, and start lxd on it.")];
        if failovers::pending(tx)?.iter().any(|one| one.node == member.id) {
            advice.push(format!(
                "When {name} returns, look for its newer data in snapshots named lost-*."
            ));
        }
        if has(Prospect::Manual) || has(Prospect::Automatic) {
            advice.push(format!("If the host is off: lxc protect failover --member {name}"));
        }
        advice.push(
            "See which instances are unprotected now: lxc protect status --all-projects".to_owned(),
        );
        advice
            .push(format!("If the host and its data are gone: lxc cluster remove --force {name}"));

        let event = if member.shut_down { "was shut down" } else { "stopped responding" };
        let alert = Alert {
            kind: health::OFFLINE.to_owned(),
            severity: Severity::High,
            entity_url: paths::cluster_member(name),
            member: name.clone(),
            since,
            summary: format!("Member {name} is offline"),
            message: format!("{name} ({}) {event}.", member.address),
            instances: stranded.chain(moved).collect(),
            advice,
            ..Alert::default()
        };
        Ok(Self { alert, is_planned, awaits_failover: has(Prospect::Automatic) })
    }
}

/// Returns the instances that others have taken over in this outage of a member.
fn failed_over(tx: &mut Tx<'_>, member: &Member, since: Timestamp) -> Result<Vec<Affected>> {
    let mut by_name = BTreeMap::new();
    for failovers::Failover { instance, summary, .. } in failovers::from_member(tx, member.id)? {
        if !summary.pending && summary.date < since {
            continue;
        }
        let Some(row) = instances::by_id(tx, instance)?.filter(|row| row.node != member.id) else {
            continue;
        };

        let affected = Affected {
            project: row.project.clone(),
            name: row.name.clone(),
            outcome: format!("failed over to {}; {}", summary.to, summary.consequences()),
            failed_over_to: Some(summary.to),
        };
        by_name.insert([row.project, row.name], affected);
    }
    Ok(by_name.into_values().collect())
}

fn prospect<'a>(scope: &'a Scope, members: &[Member]) -> Prospect<'a> {
    let is_online = |node| members.iter().any(|member| member.id == node && member.online);
    let has_data = scope.is_remote
        || scope.replicas.iter().any(|one| scope.usable(one).is_some() && is_online(one.node));

    match &scope.obstacle {
        _ if !scope.is_protected() => Prospect::Stranded("It has no replicas"),
        Some(obstacle) => Prospect::Stranded(obstacle),
        None if !has_data => Prospect::Stranded("No online member has a complete replica"),
        None if scope.report.is_some_and(|report| report.is_guarded) => Prospect::Automatic,
        None => Prospect::Manual,
    }
}

fn unavailable(scope: &Scope, prospect: Prospect<'_>) -> Affected {
    let reason = match prospect {
        Prospect::Automatic => "Its automatic failover has not taken place yet",
        Prospect::Manual => "It waits for a manual failover",
        Prospect::Stranded(reason) => reason,
    };

    let row = &scope.instance.row;
    Affected {
        project: row.project.clone(),
        name: row.name.clone(),
        failed_over_to: None,
        outcome: format!("unavailable. {reason}"),
    }
}
