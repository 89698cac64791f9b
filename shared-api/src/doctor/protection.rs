//! The checks of replicas, failovers and backups.

use jiff::{SignedDuration, Timestamp};

use super::Facts;
use crate::backups::Kind;
use crate::finding::Finding;
use crate::health::{BACKUP_TARGET, BACKUPS, FAILED_OVER, NOT_PROTECTED};
use crate::protection::{Failover, Protection, describe_loss};
use crate::warnings::{Status, Warning};

/// The types of the warnings that these checks replace.
pub(super) const WARNINGS: [&str; 4] = [NOT_PROTECTED, FAILED_OVER, BACKUPS, BACKUP_TARGET];

/// Time for which a failover is reported, unless its warning is acknowledged or the former member still has newer data.
const RECENT: SignedDuration = SignedDuration::from_hours(24);

/// Returns the problems of all instances and volumes, and of the backups of the database.
pub(super) fn check(facts: &Facts, now: Timestamp) -> Vec<Finding> {
    let mut findings = Vec::new();
    for one in &facts.protection {
        let is_reported = |kind| {
            warning(facts, one, kind).is_none_or(|warning| warning.status != Status::Acknowledged)
        };
        let has_problems = !one.obstacle.is_empty() || !one.problems.is_empty();
        if has_problems && is_reported(NOT_PROTECTED) {
            findings.extend(obstacle(one));
            findings.extend(one.problems.iter().map(|text| problem(one, text)));
        }
        let kind = if one.kind == Kind::Database { BACKUP_TARGET } else { BACKUPS };
        if !one.backup_problems.is_empty() && is_reported(kind) {
            findings.extend(one.backup_problems.iter().map(|text| backup_problem(one, text)));
        }
        if let Some(last) = &one.last_failover
            && (last.pending || now.duration_since(last.date) < RECENT)
            && is_reported(FAILED_OVER)
        {
            findings.push(failover(facts, one, last));
        }
    }
    findings
}

/// Returns a further line for the solution of a member that is down, if its instances can start from replicas.
pub(super) fn advice(facts: &Facts, member: &str) -> String {
    let own = facts.protection.iter().filter(|one| one.location == member);
    let mut replicas = own.filter(|one| one.obstacle.is_empty()).flat_map(|one| &one.replicas);
    match replicas.any(|replica| replica.online && replica.taken_at.is_some()) {
        true => format!(
            "\nIf its host is off, start the replicas: lxc protect failover --member {member}"
        ),
        false => String::new(),
    }
}

fn obstacle(Protection { name, project, obstacle, .. }: &Protection) -> Option<Finding> {
    (!obstacle.is_empty()).then(|| {
        Finding::new(
            format!("{name} cannot fail over: {obstacle}"),
            format!(
                "Remove the cause, or the replicas: lxc config set {name} replicas.count=0 --project {project}"
            ),
        )
    })
}

fn problem(Protection { name, project, .. }: &Protection, text: &str) -> Finding {
    Finding::new(
        format!("{name} is not fully protected: {text}"),
        format!("Check its replicas: lxc protect status {name} --project {project}"),
    )
}

fn backup_problem(one: &Protection, text: &str) -> Finding {
    let Protection { kind, project, target, .. } = one;
    let check =
        (!target.is_empty()).then(|| format!("Check the target: lxc backup target check {target}"));
    let status = (*kind != Kind::Database)
        .then(|| format!("Check its policy and backups: lxc protect status --project {project}"));
    let steps = Vec::from_iter(status.into_iter().chain(check));
    Finding::new(format!("{}: {text}", one.label()), steps.join("\n"))
}

fn failover(facts: &Facts, one: &Protection, last: &Failover) -> Finding {
    let Protection { name, project, .. } = one;
    let Failover { from, to, snapshot, .. } = last;
    let mut steps = vec![match (snapshot.as_str(), last.pending) {
        ("", true) if matches!(facts.states.get(from), Some(Ok(_))) => format!(
            "{from} sends its newer data as a snapshot of {name} when its disks work. Check them: lxc storage list"
        ),
        ("", true) => format!("Start {from} to get its newer data as a snapshot of {name}"),
        ("", false) => format!("Check the instance: lxc info {name} --project {project}"),
        _ => {
            format!("To read the newer data: lxc copy {name}/{snapshot} rescue --project {project}")
        }
    }];
    let clear = |warning: &Warning| {
        format!("To clear this finding: lxc warning acknowledge {}", warning.uuid)
    };
    steps.extend(warning(facts, one, FAILED_OVER).map(clear));
    let date = last.date.strftime("%Y/%m/%d %H:%M UTC");
    let loss = describe_loss(last.loss);
    let problem = format!("{name} failed over from {from} to {to} on {date} (loss: {loss})");
    Finding::new(problem, steps.join("\n"))
}

/// Returns the unresolved warning of this type about an object.
fn warning<'a>(facts: &'a Facts, one: &Protection, kind: &str) -> Option<&'a Warning> {
    let url = one.url();
    let open = facts.warnings.iter().filter(|warning| warning.status != Status::Resolved);
    open.filter(|warning| warning.kind == kind).find(|warning| warning.entity_url == url)
}
