//! Protection policies, the protection of instances and volumes, and failovers. LXD has none of them.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::backups::Kind;
pub use crate::config::replicas::Mode;
use crate::config::{self, Devices, Map};
use crate::health::Assessment;
use crate::paths;
use crate::projects::DEFAULT;
use crate::volumes::CUSTOM;

/// The data that a synchronous replica may lack, as the end of a sentence.
pub const UNMIRRORED: &str =
    "snapshots and changes of the TPM and the UEFI variables since the last round";

/// The condition of `loss_if_off`. A host that is only cut off can keep writing.
const IF_OFF: &str = "if the host stopped when it went silent";

/// Time for which a failover is reported, unless its former member still has newer data.
const FAILOVER_REPORTED: SignedDuration = SignedDuration::from_hours(24);

/// A named set of keys for snapshots, replicas and backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Policy {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// The URLs of the projects, profiles, instances and volumes that set `protect.policy` to its name.
    pub used_by: Vec<String>,
}

/// A request to create a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PoliciesPost {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

/// The parts of a policy that can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyPut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

impl From<Policy> for PolicyPut {
    fn from(Policy { description, config, .. }: Policy) -> Self {
        Self { description, config }
    }
}

/// A proposed change of an instance, a profile, a project or a policy. Each given field replaces the stored one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PreviewPost {
    /// The URL of the object, with its project.
    pub url: String,
    pub config: Option<Map>,
    pub devices: Option<Devices>,
    pub profiles: Option<Vec<String>>,
}

/// The protection that an instance or a custom volume would lose in a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ProtectionLoss {
    #[serde(rename = "type")]
    pub kind: Kind,
    pub project: String,
    pub name: String,
    /// A sentence for each loss.
    pub losses: Vec<String>,
}

/// The protection of an instance, of a custom volume, or of the database by one target. Fields that do not apply are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Protection {
    #[serde(rename = "type")]
    pub kind: Kind,
    pub project: String,
    /// The storage pool of a volume.
    pub pool: String,
    pub name: String,
    /// The name of its member.
    pub location: String,
    /// The name of its policy.
    pub policy: String,
    /// The name of the target of its scheduled backups.
    pub target: String,
    /// Whether it is an instance without scheduled snapshots, replicas and scheduled backups, or before its first backup.
    pub unprotected: bool,
    pub last_snapshot: Option<Moment>,
    /// The start of its newest backup in any target.
    pub last_backup: Option<Moment>,
    /// The start of its latest successful restore test.
    pub last_test: Option<Moment>,
    /// Failed and late backups, tests and prunes, and keys that cannot take effect.
    pub backup_problems: Vec<String>,
    /// Its copy at the standby site, if its project is replicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<Moment>,
    /// The problems of that copy, and of the replication of its project.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standby_problems: Vec<String>,
    /// The paths of the host that its disks use. Snapshots, replicas and backups do not contain them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_paths: Vec<String>,
    /// The value of `replicas.count`.
    pub count: usize,
    /// The value of `replicas.interval` in seconds.
    pub interval: u64,
    /// The value of `replicas.failover`.
    pub failover: Mode,
    /// Whether its writes wait for the replicas that are current.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub synchronous: bool,
    /// Whether the cluster would try an automatic failover. The instance then stops when its member loses the quorum.
    pub guarded: bool,
    /// The end of the suspension through which a guarded instance keeps running, and does not fail over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspended_until: Option<Timestamp>,
    /// The reason why the instance cannot fail over, or empty. It follows from the configuration, not from an outage.
    pub obstacle: String,
    /// The result of a dry run. It is missing if the instance has an obstacle or is not meant to fail over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Readiness>,
    /// The reason why the instance does not run although it should, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub outage: String,
    /// The reasons why it is not ready, and conditions such as a late round. They do not include the obstacle.
    pub problems: Vec<String>,
    /// Sentences that name the settings which could prevent its start on another member, and were not checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
    /// The reasons why its forwards, floating addresses and ingresses would not survive the loss of their member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forward_problems: Vec<String>,
    pub replicas: Vec<Replica>,
    pub last_failover: Option<Failover>,
    /// The conclusions from the other fields.
    pub assessment: Assessment,
}

impl Protection {
    /// Returns the name of an instance, or a description of another object.
    pub fn label(&self) -> String {
        let Self { pool, name, target, .. } = self;
        match self.kind {
            Kind::Instance => name.clone(),
            Kind::Volume => format!("{pool}/{name} (volume)"),
            Kind::Database => format!("Database ({target})"),
        }
    }

    /// Returns the URL of the instance or volume, or that of the target for the database.
    pub fn url(&self) -> String {
        let Self { project, pool, name, location, target, .. } = self;
        let (path, member) = match self.kind {
            Kind::Instance => (paths::instance(name), None),
            Kind::Volume => (paths::storage_volume(pool, CUSTOM, name), Some(location.as_str())),
            Kind::Database => return paths::of_target(paths::BACKUP_TARGET, target),
        };
        let project = (project != DEFAULT).then_some(("project", project.as_str()));
        let member = member.filter(|name| *name != "none").map(|name| ("target", name));
        paths::with_query(&path, &Vec::from_iter(project.into_iter().chain(member)))
    }
}

/// Whether an instance would survive the loss of its member now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Readiness {
    Ready,
    /// No problem is known, but a member has not answered, or a setting cannot be checked.
    NotChecked,
    #[serde(other)]
    NotReady,
}

/// A time in the past.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Moment {
    pub date: Timestamp,
    /// The seconds since then.
    pub age: u64,
}

/// A copy of an instance's data on another member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Replica {
    pub member: String,
    pub online: bool,
    /// Whether it is synchronous, and has every acknowledged write. Any other synchronous replica is stale.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub current: bool,
    /// The latest time at which the instance had the data of the replica. It is `None` until the first round has ended.
    pub taken_at: Option<Timestamp>,
    /// The seconds since then.
    pub age: Option<u64>,
    /// The error of the latest round, or empty.
    pub error: String,
}

/// A past failover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Failover {
    pub date: Timestamp,
    /// The names of the former and the new member.
    pub from: String,
    pub to: String,
    /// The upper bound of the seconds of data that the new member lacks.
    pub loss: u64,
    /// The lower value of `loss` if the former host stopped when it went silent. It is only set after a long silence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_if_off: Option<u64>,
    /// Whether `loss` only covers the disks of a machine. Its other data is that of the last round.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disks_only: bool,
    /// The snapshot with the newer data of the former member. It is empty until such a snapshot exists.
    pub snapshot: String,
    /// Whether the former member has yet to deliver its newer data.
    pub pending: bool,
    /// Whether an operator has acknowledged it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub acknowledged: bool,
    /// Sentences about lost data, a missing address, a member outside its cluster groups or a copied volume, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub problem: String,
    /// The custom volumes that the replica lacked. They were detached, and have stayed on the former member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
}

impl Failover {
    /// Returns whether it still needs the attention of an operator.
    pub fn is_reported(&self, now: Timestamp) -> bool {
        !self.acknowledged && (self.pending || now.duration_since(self.date) < FAILOVER_REPORTED)
    }

    /// Describes the lost data and the other effects, as the end of a sentence.
    pub fn consequences(&self) -> String {
        let mut parts = vec![match self.loss {
            0 if self.disks_only => format!("its disks lost no data, but it may lack {UNMIRRORED}"),
            0 => "no data was lost".to_owned(),
            loss => match self.loss_if_off {
                Some(less) => format!(
                    "at most {less} seconds of data were lost {IF_OFF}, and otherwise {loss}"
                ),
                None => format!("at most {loss} seconds of data were lost"),
            },
        }];
        if !self.problem.is_empty() {
            parts.push(self.problem.clone());
        }
        for volume in &self.lacks {
            parts.push(format!("The replica lacked the volume \"{volume}\", which was detached"));
        }
        parts.join(". ")
    }
}

/// A request to fail over one instance, or all instances of a member. Exactly one name is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailoverPost {
    pub instance: String,
    pub member: String,
    /// Whether replicas are also used if the member responds and has the data, or if the instance cannot start elsewhere.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// The outcome that a failover would have for an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct PlannedFailover {
    pub project: String,
    pub name: String,
    /// The name of the new member. It is empty if the instance stays on its member.
    pub target: String,
    /// Whether the instance starts there. A stopped instance only changes its member.
    pub starts: bool,
    /// The age of the replica in seconds.
    pub loss: u64,
    /// The lower value of `loss` if the host of an offline member stopped when it went silent. It does not grow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_if_off: Option<u64>,
    /// The reason why the instance stays down, or empty. With a target, its start there has failed.
    pub reason: String,
    /// The reason why the instance may not start or work on its new member, or empty. It does not prevent the failover.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub problem: String,
    /// The custom volumes that the replica lacks, and that the failover therefore detaches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
    /// Whether `loss` only covers the disks of a machine. Its other data is that of the last round.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disks_only: bool,
}

/// A request to suspend automatic failovers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SuspendPost {
    /// The seconds from now.
    pub duration: u64,
}

/// The outcome of a request to suspend or resume automatic failovers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Suspension {
    /// The end of the suspension, or `None` if failovers were resumed.
    pub until: Option<Timestamp>,
    /// The members that may still have their former lease, with the reasons.
    pub unconfirmed: Map,
}

/// Describes the loss of a failover. It is an upper bound, so it is not rounded to larger units.
pub fn describe_loss(seconds: u64, if_off: Option<u64>) -> String {
    if let Some(less) = if_off {
        return format!("{} {IF_OFF}, otherwise {seconds}", describe_loss(less, None));
    }

    match seconds {
        0 => "none on the disks".to_owned(),
        1 => "at most 1 second".to_owned(),
        _ => format!("at most {seconds} seconds"),
    }
}
