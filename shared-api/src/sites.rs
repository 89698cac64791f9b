//! A standby at a second site: `/1.0/cluster/links…`, `/1.0/replicators…`, and the replica modes of projects.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::config::{self, Map};
use crate::protection::Moment;
use crate::{null, token};

/// The only type of link.
pub const BIDIRECTIONAL: &str = "bidirectional";
/// The replica mode of a project that runs its instances.
pub const LEADER: &str = "leader";
/// The replica mode of a project that receives copies.
pub const STANDBY: &str = "standby";
/// The action that sends the changes of a project at once.
pub const START: &str = "start";
/// The key of a promotion's metadata with the host names whose DNS records have to change.
pub const HOSTS: &str = "hosts";

/// A connection to another cluster or server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterLink {
    pub name: String,
    pub description: String,
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// Whether the other site has yet to use the token. LXD does not have this field.
    pub pending: bool,
    /// The URLs of the projects and replicators that name it.
    #[serde(deserialize_with = "null::as_default")]
    pub used_by: Vec<String>,
}

/// A request to create a link. Without a token, the response is the token for the other site.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterLinksPost {
    pub name: String,
    pub description: String,
    /// Empty or `bidirectional`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// The token of the other site.
    pub trust_token: String,
    /// Has no effect, because a link has no access to the API.
    #[serde(deserialize_with = "null::as_default")]
    pub auth_groups: Vec<String>,
}

/// The parts of a link or a replicator that can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsPut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

/// A request to rename a link or a replicator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NamePost {
    pub name: String,
}

/// The token with which the other site completes a link.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkToken {
    /// The name of the link.
    pub client_name: String,
    /// The SHA-256 of the certificate of the site that has issued the token.
    pub fingerprint: String,
    pub addresses: Vec<String>,
    pub secret: String,
    pub expires_at: Timestamp,
    /// Always `Cluster link`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// The members at the other end of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterLinkState {
    pub cluster_link_members: Vec<ClusterLinkMember>,
}

/// A member at the other end of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterLinkMember {
    pub server_name: String,
    pub address: String,
    /// `Active` or `Unreachable`, as its own cluster sees it.
    pub status: String,
}

/// The order to send a project to the other end of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replicator {
    pub name: String,
    pub description: String,
    pub project: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub last_run_at: Option<Timestamp>,
    /// `Pending`, `Completed` or `Failed`.
    pub last_run_status: String,
}

/// A request to create a replicator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicatorsPost {
    pub name: String,
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

/// The state of a replicator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicatorState {
    /// `Pending`, `Completed` or `Failed`.
    pub status: String,
}

/// A request to run a replicator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicatorStatePut {
    /// Always `start`.
    pub action: String,
}

/// A request to change the replica mode of a project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProjectStatePut {
    /// `leader`, `standby`, or empty to end the replication.
    pub replica_mode: String,
    /// The time to which a forced promotion returns the data. LXD does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

/// The replication of a project, as one of its two sites knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Replication {
    /// `leader` or `standby`.
    pub mode: String,
    /// A number that each promotion increases.
    pub generation: u32,
    /// The name of the link to the other site.
    pub link: String,
    pub copies: Vec<StandbyCopy>,
    /// The problems that concern no single copy.
    pub problems: Vec<String>,
    /// The objects that a promotion of this standby would lack.
    pub obstacles: Vec<String>,
    pub last_drill: Option<Drill>,
}

/// The copy of an instance or a volume at the standby.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct StandbyCopy {
    pub name: String,
    pub is_volume: bool,
    /// The time up to which it has all data, unless it is incomplete.
    pub current: Option<Moment>,
    /// Whether a promotion starts it.
    pub starts: bool,
    /// Whether the leader no longer has the original.
    pub deleted: bool,
    pub problem: String,
}

/// The result of a drill.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Drill {
    pub date: Timestamp,
    /// Empty if it has passed.
    pub error: String,
}

impl LinkToken {
    /// The value of [`Self::kind`].
    pub const KIND: &str = "Cluster link";

    pub fn encode(&self) -> String {
        token::encode(self)
    }

    pub fn decode(text: &str) -> Result<Self, token::Error> {
        token::decode(text)
    }
}

impl Replication {
    /// Returns the problems of the project and of all its copies.
    pub fn all_problems(&self) -> Vec<String> {
        let failing = self.copies.iter().filter(|copy| !copy.problem.is_empty());
        let of_copies = failing.map(|copy| format!("{}: {}", copy.label(), copy.problem));
        self.problems.iter().chain(&self.obstacles).cloned().chain(of_copies).collect()
    }
}

impl StandbyCopy {
    /// Returns the name with its kind, such as `Volume "data"`.
    pub fn label(&self) -> String {
        format!("{} \"{}\"", if self.is_volume { "Volume" } else { "Instance" }, self.name)
    }
}

impl From<ClusterLink> for SettingsPut {
    fn from(ClusterLink { description, config, .. }: ClusterLink) -> Self {
        Self { description, config }
    }
}

impl From<Replicator> for SettingsPut {
    fn from(Replicator { description, config, .. }: Replicator) -> Self {
        Self { description, config }
    }
}
