//! The judgement of an instance's, a volume's or the database's protection. Clients only present it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::remedy::in_project;
use super::{Code, Finding, Method, Remedy};
use crate::backups::Kind;
use crate::cluster::STANDALONE;
use crate::paths;
use crate::protection::{Mode, Protection, Readiness};
use crate::terminal::shell_word;

/// The conclusions from the protection of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Assessment {
    pub level: Level,
    /// The state of an instance's failover.
    pub failover: Option<FailoverState>,
    /// The events that an instance survives.
    pub survives: Option<Survival>,
    /// The problems. Their texts do not name the object.
    pub findings: Vec<Finding>,
}

/// The summary of an assessment, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Level {
    Protected,
    /// The object has no problem, but no snapshot, replica or backup yet.
    NoCopy,
    Unprotected,
    /// The configuration excludes a part of the protection.
    Limited,
    #[default]
    #[serde(other)]
    Critical,
}

/// The way in which an instance would fail over now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum FailoverState {
    Automatic,
    Suspended,
    Manual,
    /// Its member is down, and the cluster is failing it over.
    InProgress,
    /// Its member is down, and an operator has to start the failover.
    Waiting,
    NotReady,
    Impossible,
    Off,
    #[serde(other)]
    NotChecked,
}

/// The events that an instance survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Survival {
    /// Whether a snapshot or a backup can undo a wrong change of its files.
    pub mistake: Answer,
    /// Whether it would run on another member, and be reachable at its forwards and routes.
    pub loss_of_host: Answer,
    /// Whether it has a backup or a standby outside of the cluster.
    pub loss_of_cluster: Answer,
}

/// The answer to a question that the server may be unable to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Answer {
    Yes,
    No,
    #[serde(other)]
    NotChecked,
}

/// The facts about an object that only the server knows.
#[derive(Clone, Debug, Default)]
pub struct Circumstances {
    /// Whether its member does not respond.
    pub is_down: bool,
    /// Whether any member can take over its volumes, because they are in remote pools.
    pub is_remote: bool,
    /// Whether the cluster has too few members for its failover or its replicas.
    pub lacks_members: bool,
    /// Whether the lease of its member outlasts the usual one, as in a suspension.
    pub has_long_lease: bool,
    /// Whether all members with its data are outside the cluster groups of its project.
    pub is_misplaced: bool,
    /// Whether one of its backups is on a server. A directory may or may not be outside of the cluster.
    pub has_backup_on_server: bool,
    /// Whether one of its volumes is in none of its newest backups.
    pub has_volume_without_backup: bool,
    /// Whether one of its volumes has no snapshot.
    pub has_volume_without_snapshot: bool,
    /// Whether one of its forwards is on several members, between which the operator's routers choose.
    pub has_external_route: bool,
    /// The member whose outage explains a problem, by the text of the problem.
    pub causes: BTreeMap<String, String>,
}

impl Assessment {
    pub fn new(object: &Protection, known: &Circumstances) -> Self {
        let is_instance = object.kind == Kind::Instance;
        let prospect = (is_instance && known.is_down).then(|| prospect(object, known));
        let failover = is_instance.then(|| failover_state(object, prospect.as_ref()));

        // The prospect of an instance that is down replaces the reasons why it is not ready.
        let mut findings = prospect.map_or_else(|| of_failover(object, known), |only| vec![only]);
        findings.extend(of_backups(object, known));
        findings.extend(of_standby(object));
        findings.extend(of_forwards(object));
        for finding in &mut findings {
            finding.entity_url = object.url();
        }

        Self {
            level: level(object, failover, &findings),
            failover,
            survives: failover.map(|state| survival(object, known, state)),
            findings,
        }
    }

    /// Returns the finding about an instance whose member is down.
    pub fn prospect(&self) -> Option<&Finding> {
        let codes = [Code::InstanceUnavailable, Code::FailoverPending, Code::FailoverWaiting];
        self.findings.iter().find(|finding| codes.contains(&finding.code))
    }
}

/// Returns what becomes of an instance whose member is down.
pub(super) fn prospect(object: &Protection, known: &Circumstances) -> Finding {
    let finding = |code, text: &str| Finding {
        caused_by: Some(object.location.clone()),
        ..Finding::new(code, format!("Unavailable. {text}"))
    };
    if let Some(reason) = obstacle_to_takeover(object, known) {
        return finding(Code::InstanceUnavailable, &reason);
    }

    let is_stale =
        object.synchronous && !object.replicas.iter().any(|held| held.online && held.current);
    let reason_to_force = [
        (known.has_long_lease, "failovers were suspended"),
        (is_stale, "no replica has all its writes"),
        (known.is_misplaced, "no replica is in the cluster groups of its project"),
    ];
    let reason_to_force = reason_to_force.into_iter().find(|(applies, _)| *applies);

    let found = match reason_to_force {
        Some((_, why)) => {
            finding(Code::FailoverWaiting, &format!("It waits for you, because {why}"))
        }
        None if object.guarded => {
            finding(Code::FailoverPending, "Its automatic failover has not ended yet")
        }
        None => finding(Code::FailoverWaiting, "It waits for you"),
    };
    found.with([fail_over(object, reason_to_force.is_some())])
}

fn fail_over(object: &Protection, force: bool) -> Remedy {
    let flag = if force { " --force" } else { "" };
    let command =
        format!("lxc protect failover {}{flag}", in_project(&object.name, &object.project));
    let url = paths::with_query(paths::PROTECTION_FAILOVER, &[("project", &object.project)]);
    let body = json!({"instance": object.name, "force": force});
    Remedy::command("If its host is off", command).sends(Method::Post, url, body)
}

/// Returns the reason why no other member can take over an instance.
fn obstacle_to_takeover(object: &Protection, known: &Circumstances) -> Option<String> {
    if object.count == 0 && object.replicas.is_empty() && !known.is_remote {
        return Some(match (object.last_backup, object.last_snapshot) {
            (Some(backup), _) => {
                format!("It has no replicas, but a backup of {}", super::minute(backup.date))
            }
            (None, Some(_)) => "It has only local snapshots".to_owned(),
            (None, None) => "It has no replicas".to_owned(),
        });
    }
    if !object.obstacle.is_empty() {
        return Some(object.obstacle.clone());
    }

    let has_data = object.replicas.iter().any(|held| held.online && held.taken_at.is_some());
    (!has_data && !known.is_remote).then(|| "No online member has a complete replica".to_owned())
}

fn failover_state(object: &Protection, prospect: Option<&Finding>) -> FailoverState {
    match (prospect.map(|finding| finding.code), object.readiness) {
        (Some(Code::FailoverPending), _) => FailoverState::InProgress,
        (Some(Code::FailoverWaiting), _) => FailoverState::Waiting,
        _ if !object.obstacle.is_empty() => FailoverState::Impossible,
        (Some(_), _) if object.count == 0 => FailoverState::Off,
        (Some(_), _) | (_, Some(Readiness::NotReady)) => FailoverState::NotReady,
        (_, Some(Readiness::NotChecked)) => FailoverState::NotChecked,
        _ if object.suspended_until.is_some() => FailoverState::Suspended,
        _ if object.guarded => FailoverState::Automatic,
        _ if object.failover == Mode::Manual => FailoverState::Manual,
        _ if object.count == 0 => FailoverState::Off,
        _ => FailoverState::NotReady,
    }
}

/// Returns the problems of an instance whose member responds.
fn of_failover(object: &Protection, known: &Circumstances) -> Vec<Finding> {
    let Protection { name, project, outage, obstacle, .. } = object;
    let mut findings = Vec::new();
    let growth = || known.lacks_members.then(|| add_member(object));

    if !outage.is_empty() {
        let finding =
            Finding::new(Code::InstanceNotRunning, format!("It should be running: {outage}"));
        findings.push(finding.with([super::warnings::start(name, project)]));
    }
    if !obstacle.is_empty() {
        let finding = Finding::new(Code::FailoverImpossible, obstacle);
        findings.push(finding.with(growth()).with([remove_replicas(object)]));
    }

    for text in &object.problems {
        let finding = Finding::new(Code::InstanceNotProtected, text);
        let finding = Finding { caused_by: known.causes.get(text).cloned(), ..finding };
        findings.push(finding.with([Remedy::check_replicas(name, project)]).with(growth()));
    }

    let test = || Remedy::advice("Test the failover, or check its requirements on the holders");
    let unchecked = |text| Finding::new(Code::NotChecked, text).with([test()]);
    findings.extend(object.unchecked.iter().map(unchecked));
    findings
}

fn add_member(object: &Protection) -> Remedy {
    if object.location == STANDALONE {
        return Remedy::advice("Form a cluster of three members");
    }
    Remedy::command(
        "Add a member; missing replicas are then placed automatically",
        "lxc cluster add NAME",
    )
}

fn remove_replicas(object: &Protection) -> Remedy {
    let name = shell_word(&object.name);
    let project = shell_word(&object.project);
    let command = format!("lxc config set {name} replicas.count=0 --project {project}");

    let body = json!({"config": {"replicas.count": "0"}});
    let remedy = Remedy::command("Remove the cause, or the replicas", command);
    remedy.sends(Method::Patch, object.url(), body)
}

fn of_backups(object: &Protection, known: &Circumstances) -> Vec<Finding> {
    let is_database = object.kind == Kind::Database;
    let code = if is_database { Code::BackupTargetFailing } else { Code::BackupFailing };

    let finding = |text| {
        let status = (!is_database).then(|| Remedy::check_backups(&object.project));
        let check = (!object.target.is_empty()).then(|| Remedy::check_target(&object.target));
        let caused_by = known.is_down.then(|| object.location.clone());
        Finding { caused_by, ..Finding::new(code, text) }.with(status).with(check)
    };
    object.backup_problems.iter().map(finding).collect()
}

fn of_standby(object: &Protection) -> Vec<Finding> {
    let check = || Remedy::check_replication(&object.project);
    let finding = |text| Finding::new(Code::ReplicationFailing, text).with([check()]);
    object.standby_problems.iter().map(finding).collect()
}

fn of_forwards(object: &Protection) -> Vec<Finding> {
    let advice = "Use a floating address on a bridge that spans the members";
    let finding = |text| Finding::new(Code::ForwardFragile, text).with([Remedy::advice(advice)]);
    object.forward_problems.iter().map(finding).collect()
}

fn level(object: &Protection, failover: Option<FailoverState>, findings: &[Finding]) -> Level {
    let limits = [Code::FailoverImpossible, Code::ForwardFragile, Code::NotChecked];
    let is_critical = findings.iter().any(|finding| !limits.contains(&finding.code));

    if is_critical || failover == Some(FailoverState::NotReady) {
        return Level::Critical;
    }
    if !findings.is_empty() || object.suspended_until.is_some() {
        return Level::Limited;
    }
    if object.unprotected {
        return Level::Unprotected;
    }

    let has_copy = object.last_backup.or(object.last_snapshot).or(object.standby).is_some()
        || object.readiness == Some(Readiness::Ready)
        || object.replicas.iter().any(|replica| replica.taken_at.is_some());
    if has_copy { Level::Protected } else { Level::NoCopy }
}

fn survival(object: &Protection, known: &Circumstances, state: FailoverState) -> Survival {
    use FailoverState::*;

    let loss_of_host = match state {
        _ if !object.forward_problems.is_empty() => Answer::No,
        Off if known.is_remote => Answer::NotChecked,
        NotReady | Impossible | Off => Answer::No,
        // The mode `manual` has no effect without replicas.
        Manual if object.readiness.is_none() => Answer::No,
        // The checks of a start need the owner.
        NotChecked | InProgress | Waiting => Answer::NotChecked,
        _ if known.has_external_route => Answer::NotChecked,
        Automatic | Suspended | Manual => Answer::Yes,
    };

    let backup = object.last_backup.filter(|_| !known.has_volume_without_backup);
    let loss_of_cluster = match backup {
        _ if object.standby.is_some() && object.standby_problems.is_empty() => Answer::Yes,
        None => Answer::No,
        Some(_) if known.has_backup_on_server && object.backup_problems.is_empty() => Answer::Yes,
        Some(_) => Answer::NotChecked,
    };

    let has_snapshot =
        object.last_snapshot.is_some() && !known.is_down && !known.has_volume_without_snapshot;
    let mistake = if has_snapshot || backup.is_some() { Answer::Yes } else { Answer::No };
    Survival { mistake, loss_of_host, loss_of_cluster }
}
