//! Notification targets, and the messages that they receive. LXD has neither.

use std::str::FromStr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::config::{self, Map};
use crate::health::{Affected, Code, Finding};
use crate::warnings::Severity;

/// The value that stands for a secret. In a request, it keeps the stored secret.
pub const HIDDEN: &str = "(hidden)";

/// The type of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Smtp,
    Webhook,
    Alertmanager,
    /// A URL that is requested while the cluster has a quorum. It receives no messages.
    Heartbeat,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Smtp, Self::Webhook, Self::Alertmanager, Self::Heartbeat];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Smtp => "smtp",
            Self::Webhook => "webhook",
            Self::Alertmanager => "alertmanager",
            Self::Heartbeat => "heartbeat",
        }
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|kind| kind.name() == text).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("The type of a notification target must be one of {names}")
        })
    }
}

/// A receiver of notifications.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Target {
    pub name: String,
    /// See [`Kind`].
    #[serde(rename = "type")]
    pub kind: String,
    pub description: String,
    /// Secrets have the value [`HIDDEN`].
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// The recipients, or the server of the URL.
    pub destination: String,
    pub status: Status,
    /// The reason why the target fails, or empty.
    pub error: String,
    /// The number of messages that wait for their delivery.
    pub queued: u64,
}

/// The result of the latest delivery to a target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Nothing was sent with the present configuration.
    #[default]
    Untested,
    Working,
    Failing,
}

/// A request to create a target.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TargetsPost {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

/// The parts of a target that can change.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TargetPut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

impl From<Target> for TargetPut {
    fn from(Target { description, config, .. }: Target) -> Self {
        Self { description, config }
    }
}

/// Changes of alerts that are sent together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Message {
    /// A UUID, which stays the same if the delivery is repeated.
    pub id: String,
    pub cluster_id: String,
    pub date: Timestamp,
    /// The most important alert comes first.
    pub alerts: Vec<Alert>,
    /// The number of further alerts that did not fit into the message.
    pub omitted: usize,
    /// The number of messages right before this one that were never delivered.
    pub dropped: u64,
}

/// A warning, or the loss of a member or of the quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Alert {
    pub change: Change,
    #[serde(rename = "type")]
    pub kind: String,
    pub severity: Severity,
    pub project: String,
    /// The URL of the object, or empty.
    pub entity_url: String,
    /// The member that has the problem. It is empty for problems of the whole cluster.
    pub member: String,
    pub since: Timestamp,
    /// One line that names the problem and its object.
    pub summary: String,
    pub message: String,
    /// The instances of a lost member.
    pub instances: Vec<Affected>,
    /// The steps that the operator should take.
    pub advice: Vec<String>,
    pub code: Code,
}

impl Alert {
    /// Returns whether it has a code. The alerts that an earlier release has stored only have their type.
    pub fn is(&self, code: Code) -> bool {
        self.kind == code.title()
    }
}

impl From<Finding> for Alert {
    fn from(finding: Finding) -> Self {
        Self {
            kind: finding.code.title().to_owned(),
            code: finding.code,
            severity: finding.severity,
            advice: finding.advice(),
            entity_url: finding.entity_url,
            message: finding.problem,
            instances: finding.instances,
            ..Self::default()
        }
    }
}

/// The reason why a message contains an alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    #[default]
    Opened,
    Worsened,
    Resolved,
}
