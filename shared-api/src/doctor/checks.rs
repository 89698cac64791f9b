//! The checks. Each returns a problem in the words of operators, with the commands that solve it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Facts, Observed, Unobserved, protection};
use crate::cluster::Member;
use crate::config::project::{NETWORKS, has};
use crate::finding::Finding;
use crate::health::{self, DISK_MAX, LAG_MAX, percent};
use crate::instances::identity;
use crate::paths;
use crate::projects::DEFAULT;
use crate::upgrades::version_numbers;
use crate::warnings::{Severity, Status, Warning};

/// Number of characters of a fingerprint that identify an image.
const FINGERPRINT_SHOWN: usize = 12;

/// Returns all problems, the most important ones first.
pub fn check(facts: &Facts, now: Timestamp) -> Vec<Finding> {
    let mut findings = Vec::from_iter(majority(facts));
    findings.extend(facts.members.iter().filter_map(|member| availability(facts, member)));
    findings.extend(facts.members.iter().filter_map(evacuated));
    findings.extend(connections(facts));
    findings.extend_from_slice(&facts.tunnels.findings);
    findings.extend(replication(facts));
    findings.extend(clocks(facts));
    findings.extend(versions(facts));
    findings.extend(facts.certificate_end.and_then(|end| expiry(end, now)));
    findings.extend(facts.members.iter().flat_map(|member| tasks(facts, &member.server_name)));
    findings.extend(duplicates(facts));
    findings.extend(protection::check(facts, now));
    findings.extend(facts.warnings.iter().filter_map(|one| warning(facts, one)));
    findings
}

/// Reports the tunnels that were not measured although all members respond. A silent member has its own finding.
pub fn unchecked(facts: &Facts) -> Vec<Finding> {
    if facts.states.values().any(Result::is_err) {
        return Vec::new();
    }

    let finding = |subject: &String| {
        Finding::new(
            format!("Not checked: {subject}"),
            "Remove the cause, and measure again: lxc cluster doctor",
        )
    };
    facts.tunnels.unchecked.iter().map(finding).collect()
}

/// Reports a cluster without a majority of its voters.
fn majority(facts: &Facts) -> Option<Finding> {
    let has_role = |member: &Member, role: &str| member.roles.iter().any(|one| one == role);
    let voters = facts.members.iter().filter(|member| has_role(member, "database"));
    let voters: Vec<&str> = voters.map(|member| member.server_name.as_str()).collect();
    let responds = |name: &str| facts.observed(name).is_some() || has_no_state(facts, name);
    let responding = voters.iter().filter(|name| responds(name)).count();
    if facts.members.is_empty() || 2 * responding > voters.len() {
        return None;
    }
    let mut finding = Finding::new(
        format!("The cluster has no majority: {responding} of {} voters respond", voters.len()),
        "Start lxd on the members below, or repair their network.\n\
         Only if most voters are lost for good, on a member that remains: \
         systemctl stop lxd && lxd cluster recover-from-quorum-loss && systemctl start lxd",
    );
    if facts.protection.iter().any(|one| one.guarded) {
        finding.solution += "\nInstances with automatic failover stop without a majority. \
                             Only if the other hosts are off: lxc protect keep-running";
    }
    Some(finding)
}

/// Returns whether a member responds, but runs the first release, which does not report its state.
fn has_no_state(facts: &Facts, name: &str) -> bool {
    matches!(facts.states.get(name), Some(Err(Unobserved::FirstRelease)))
}

/// Reports a member that is down, or that cannot use the database.
fn availability(facts: &Facts, member: &Member) -> Option<Finding> {
    let Member { server_name: name, message, .. } = member;
    if member.is_unreachable() {
        let address = address(member);
        return Some(Finding::new(
            format!("{name} runs, but the other members cannot connect to {address}"),
            format!(
                "On {name}, check that lxd still runs, that the host has this address, and that no firewall blocks the \
                 port:\n\
                 systemctl status lxd; ip -brief address; nft list ruleset"
            ),
        ));
    }
    let is_offline = member.status == "Offline";
    let disk = match &facts.states[name] {
        Err(Unobserved::FirstRelease) => {
            return Some(Finding::new(
                format!("{name} runs an earlier release, which cannot be checked"),
                format!("On {name}, install the new release, then: systemctl restart lxd"),
            ));
        }
        Err(Unobserved::Failed(reason)) => {
            let reason = if is_offline { message } else { reason };
            return Some(Finding::new(
                format!("{name} does not respond: {reason}{}", instances(facts, name)),
                format!("On {name}: systemctl start lxd{}", protection::advice(facts, name)),
            ));
        }
        Ok(observed) => observed.state.health.disk,
    };
    let percent = percent(disk);
    if percent >= DISK_MAX {
        return Some(Finding::new(
            format!("The disk with the database of {name} is {percent} % full"),
            format!("On {name}, find what to delete: du -xh --max-depth=3 /var | sort -h | tail"),
        ));
    }
    is_offline.then(|| {
        let solution = format!("On {name}: journalctl -u lxd --since -1h");
        Finding::new(format!("{name} cannot use the database: {message}"), solution)
    })
}

/// Reports a member that is evacuated, as a failed maintenance leaves it.
fn evacuated(member: &Member) -> Option<Finding> {
    let name = &member.server_name;
    (member.status == "Evacuated").then(|| {
        Finding::new(
            format!("{name} is evacuated, so it runs no instances"),
            format!("When its maintenance is complete: lxc cluster restore {name}"),
        )
    })
}

/// Reports pairs of members that cannot connect to each other.
fn connections(facts: &Facts) -> Vec<Finding> {
    let is_available = |member: &&Member| {
        let responds = facts.observed(&member.server_name).is_some();
        responds && member.status != "Offline" && !member.is_unreachable()
    };
    let mut findings = Vec::new();
    for to in facts.members.iter().filter(is_available) {
        for from in facts.members.iter().map(|member| &member.server_name) {
            let state = facts.observed(from).map(|observed| &observed.state.health);
            if state.is_some_and(|state| state.disconnected.contains(&to.server_name)) {
                let name = &to.server_name;
                let address = address(to);
                findings.push(Finding::new(
                    format!("{from} cannot connect to {name}"),
                    format!("On {from}, test the network: curl -k https://{address}"),
                ));
            }
        }
    }
    findings
}

/// Reports members that respond, but whose copy of the database is far behind.
fn replication(facts: &Facts) -> impl Iterator<Item = Finding> {
    let lags = facts.states.values().flatten().flat_map(|observed| &observed.state.health.lag);
    lags.filter(|(name, lag)| **lag > LAG_MAX && facts.observed(name).is_some()).map(|(name, lag)| {
        Finding::new(
            format!("The database of {name} is {lag} log entries behind the leader"),
            format!("Unless {name} has just returned, check its disk and network: journalctl -u lxd --since -1h"),
        )
    })
}

/// Reports clocks that differ from that of most members.
fn clocks(facts: &Facts) -> Vec<Finding> {
    let clocks = facts.members.iter().map(|member| &member.server_name);
    let clocks = clocks.filter_map(|name| Some((facts.observed(name)?.ahead, name)));
    let finding = |(ahead, name): (i64, &String)| {
        let way = if ahead < 0 { "behind" } else { "ahead of" };
        let seconds = ahead.abs();
        Finding::new(
            format!("The clock of {name} is {seconds} seconds {way} the others"),
            format!("On {name}: timedatectl set-ntp true"),
        )
    };
    health::skewed(clocks.collect()).into_iter().map(finding).collect()
}

/// Reports members that run an older version than others.
fn versions(facts: &Facts) -> Vec<Finding> {
    let version = |name: &str| Some(facts.observed(name)?.state.health.version.as_str());
    let number = |version: &&str| version_numbers(version);
    let names = || facts.members.iter().map(|member| member.server_name.as_str());
    let Some(newest) = names().filter_map(version).max_by_key(number) else { return vec![] };
    let finding = |name: &str| {
        let version = version(name).filter(|version| *version != newest)?;
        Some(Finding::new(
            format!("{name} runs version {version}, and others {newest}"),
            format!("On {name}, install the package of version {newest}"),
        ))
    };
    names().filter_map(finding).collect()
}

/// Reports a certificate that has expired or will expire soon.
fn expiry(end: Timestamp, now: Timestamp) -> Option<Finding> {
    Some(Finding::new(
        format!("The certificate of the cluster {}", health::expiry(end, now)?),
        "Create a new one, and accept it on the clients: lxc cluster update-certificate cluster.crt cluster.key",
    ))
}

/// Reports the background tasks of a member that have panicked or keep failing.
fn tasks(facts: &Facts, member: &str) -> Vec<Finding> {
    let Some(observed) = facts.observed(member) else { return Vec::new() };
    let mut findings = Vec::new();
    for (name, task) in &observed.state.health.tasks {
        if task.panics > 0 {
            findings.push(Finding::new(
                format!("The task {name} on {member} was restarted after a panic: {}", task.last_panic),
                format!(
                    "Report this bug with the log of {member}: journalctl -u lxd | grep -A5 panicked\n\
                     To clear this finding, on {member}: systemctl restart lxd"
                ),
            ));
        }
        if task.keeps_failing() {
            findings.push(Finding::new(
                format!("The task {name} on {member} keeps failing: {}", task.last_error),
                format!("Remove the cause; the task continues automatically. On {member}: journalctl -u lxd --since -1h"),
            ));
        }
    }
    findings
}

/// Reports addresses and other identities that several instances have.
fn duplicates(facts: &Facts) -> Vec<Finding> {
    let mut first = BTreeMap::new();
    let mut findings = Vec::new();
    for instance in &facts.instances {
        let name = format!("{} --project {}", instance.name, instance.project);
        let config = &instance.expanded_config;
        let devices = &instance.expanded_devices;
        let project = facts.projects.iter().find(|project| project.name == instance.project);
        let owner = project.filter(|project| has(&project.config, NETWORKS));
        let owner = owner.map_or(DEFAULT, |project| &project.name);
        for one in identity::all(config, devices, &instance.location, owner) {
            let key = (one.kind, one.scope.clone(), one.value.clone());
            let other = *first.entry(key).or_insert(instance);
            if !std::ptr::eq(other, instance) {
                findings.push(Finding::new(
                    format!("{one} belongs to both {} and {}", other.name, instance.name),
                    format!("Give one of them another: {}", one.remedy(&name)),
                ));
            }
        }
    }
    findings
}

/// Reports a condition that a member has recorded. Some types were checked already.
fn warning(facts: &Facts, warning: &Warning) -> Option<Finding> {
    let Warning { kind, location, project, last_message: message, .. } = warning;
    let checked = ["Offline cluster member", health::CERTIFICATE, health::CLOCK, health::DISK];
    // A standalone server has no state of members, so only its warnings name a full disk.
    let is_standalone = facts.members.is_empty();
    let is_checked = checked.contains(&kind.as_str()) && !(is_standalone && kind == health::DISK);
    let is_known = warning.severity == Severity::Low
        || is_checked
        || protection::WARNINGS.contains(&kind.as_str());
    let (location, target) = match is_standalone {
        true => ("this server", String::new()),
        false => (location.as_str(), format!(" --target {location}")),
    };
    if warning.status != Status::New || is_known {
        return None;
    }
    if let Some((problem, commands)) = message.split_once(health::REMEDY)
        && [health::FIREWALL, health::DIRECTORY].contains(&kind.as_str())
    {
        let solution = format!("On {location}: {commands}");
        return Some(Finding::new(format!("{kind} on {location}: {problem}"), solution));
    }
    let path = warning.entity_url.split('?').next().unwrap_or_default();
    let mut name = path.rsplit('/').next().unwrap_or_default();
    if path.starts_with(paths::IMAGES) {
        name = name.get(..FINGERPRINT_SHOWN).unwrap_or(name);
    }
    if [health::UNKNOWN_DATA, health::UNKNOWN_CONTAINERS].contains(&kind.as_str()) {
        let solution = format!("On {location}: lxd recover");
        return Some(Finding::new(format!("{kind} on {location}: {message}"), solution));
    }
    let solution = match kind.as_str() {
        "Storage pool unavailable" => {
            format!(
                "Restore its source, or replace a local disk: lxc storage replace-disk {name}{target}"
            )
        }
        "Storage pool almost full" => {
            format!("Find what to delete: lxc storage volume list {name}")
        }
        "Image unavailable" => {
            format!("Start the offline members. If they are lost for good: lxc image delete {name}")
        }
        health::SUSPENDED => "When the work is done: lxc protect resume".to_owned(),
        health::FAILED_START | health::CRASHED => format!("lxc start {name} --project {project}"),
        _ => format!("See also: lxc warning show {}", warning.uuid),
    };
    let is_server = path.starts_with(paths::CLUSTER_MEMBERS) || name.is_empty();
    let name = if is_server { String::new() } else { format!("{name}: ") };
    Some(Finding::new(format!("{kind} on {location}: {name}{message}"), solution))
}

/// Names the instances of a member.
fn instances(facts: &Facts, member: &str) -> String {
    let names = facts.instances.iter().filter(|instance| instance.location == member);
    let names: Vec<&str> = names.map(|instance| instance.name.as_str()).collect();
    if names.is_empty() { String::new() } else { format!(". Its instances: {}", names.join(", ")) }
}

fn address(member: &Member) -> &str {
    member.url.trim_start_matches("https://")
}

impl Facts {
    /// Returns the state of a member, if it responds.
    fn observed(&self, name: &str) -> Option<&Observed> {
        self.states.get(name)?.as_ref().ok()
    }
}
