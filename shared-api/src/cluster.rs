//! The cluster and its members: `/1.0/cluster…`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::config::{self, Map, network, pool};
use crate::fingerprint::Fingerprint;
use crate::storage::{PoolResources, Usage};
use crate::tasks::TaskStatus;
use crate::{null, token};

/// The name of a standalone server as a member and as a location.
pub const STANDALONE: &str = "none";

/// A part of the message of a member that runs, but that others cannot connect to.
pub const UNREACHABLE: &str = "other members cannot reach it at";

/// The beginning of the message of an evacuated member that still runs instances.
pub const PARTLY_EVACUATED: &str = "Partly evacuated";

/// The role of members that vote, but have no storage pools, networks, images and instances. LXD does not have it.
pub const WITNESS: &str = "witness";

/// The output of `lxc cluster selftest --format json`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SelftestOutput {
    /// The test could not begin.
    Failure {
        error: String,
    },
    Report(serde_json::Value),
}

/// The options of `lxc cluster selftest`, for a run on a member. Empty fields have the defaults of the command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SelftestPost {
    pub image: String,
    /// Whether to test with virtual machines instead of containers.
    pub vm: bool,
    pub network: String,
    pub backup_target: String,
    pub floating_address: Option<IpAddr>,
}

/// One member's view of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Cluster {
    /// Name of the member that sent the response.
    pub server_name: String,
    pub enabled: bool,
    /// The member-specific keys that a new member has to choose.
    #[serde(deserialize_with = "null::as_default")]
    pub member_config: Vec<MemberConfigKey>,
}

/// A request to bootstrap a cluster, or to join one if `cluster_address` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterPut {
    pub server_name: String,
    pub enabled: bool,
    #[serde(deserialize_with = "null::as_default")]
    pub member_config: Vec<MemberConfigKey>,
    /// `host:port` of an existing member.
    pub cluster_address: String,
    /// The cluster's certificate in PEM.
    pub cluster_certificate: String,
    /// `host:port` of this server.
    pub server_address: String,
    /// The trust password, or a join token.
    pub cluster_password: String,
    /// A join token, which takes precedence over `cluster_password`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cluster_token: String,
}

/// A request to replace the certificate that all members share. Not `Debug`, because it contains a
/// private key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterCertificatePut {
    /// The certificate in PEM.
    pub cluster_certificate: String,
    /// Its private key in PEM.
    pub cluster_certificate_key: String,
}

/// The tokens that became invalid with the old certificate or keys. LXD's response is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VoidTokens {
    /// The names of the members and clients that the tokens were for.
    pub void_tokens: Vec<String>,
}

/// The value that a member-specific key of a pool or network has on one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct MemberConfigKey {
    /// `storage-pool` or `network`.
    pub entity: String,
    pub name: String,
    pub key: String,
    pub value: String,
    /// The question to ask, such as `"source" property for storage pool "local"`.
    pub description: String,
}

impl MemberConfigKey {
    /// Returns `ENTITY.NAME.KEY`, the form on command lines and in tokens.
    pub fn path(&self) -> String {
        format!("{}.{}.{}", self.entity, self.name, self.key)
    }

    /// Parses a [`Self::path`]. Names and keys may both contain dots, so the end of the path is
    /// compared with the known keys first. Returns `None` if the entity is unknown or a part is
    /// missing.
    pub fn from_path(path: &str, value: &str) -> Option<Self> {
        let (entity, rest) = path.split_once('.')?;
        let split = |key| Some((rest.strip_suffix(key)?.strip_suffix('.')?, key));
        let known = match entity {
            "storage-pool" => pool::member_keys().find_map(split),
            "network" => network::member_keys().find_map(split),
            _ => return None,
        };
        let (name, key) = known.or_else(|| rest.split_once('.'))?;
        let present = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        Some(Self {
            entity: entity.to_owned(),
            name: present(name)?,
            key: present(key)?,
            value: value.to_owned(),
            description: String::new(),
        })
    }
}

/// A cluster member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Member {
    #[serde(deserialize_with = "null::as_default")]
    pub roles: Vec<String>,
    pub failure_domain: String,
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
    pub server_name: String,
    pub url: String,
    /// Whether it holds a replica of the database.
    pub database: bool,
    /// `Online`, `Offline` or `Evacuated`.
    pub status: String,
    pub message: String,
    pub architecture: String,
}

impl Member {
    /// Returns whether it has the role [`WITNESS`].
    pub fn is_witness(&self) -> bool {
        self.roles.iter().any(|role| role == WITNESS)
    }

    /// Returns whether the member runs, but others cannot connect to it. Servers report that only in its message.
    pub fn is_unreachable(&self) -> bool {
        self.message.contains(UNREACHABLE)
    }

    /// Returns whether the member still runs instances after its evacuation. Servers report that only in its message.
    pub fn is_partly_evacuated(&self) -> bool {
        self.message.starts_with(PARTLY_EVACUATED)
    }
}

/// The roles of a member with their reasons. LXD does not have this type (extension `cluster_role_reasons`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberRoles {
    pub server_name: String,
    pub roles: Vec<String>,
    pub failure_domain: String,
    /// Sentences for operators.
    pub reasons: Vec<String>,
}

/// The writable part of a [`Member`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberPut {
    #[serde(deserialize_with = "null::as_default")]
    pub roles: Vec<String>,
    pub failure_domain: String,
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    #[serde(deserialize_with = "null::as_default")]
    pub groups: Vec<String>,
}

/// A request to rename a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberPost {
    pub server_name: String,
}

/// The state of a member and its host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct MemberState {
    pub sysinfo: SystemInfo,
    #[serde(deserialize_with = "null::as_default")]
    pub storage_pools: BTreeMap<String, PoolResources>,
    /// LXD does not have this field.
    pub health: Health,
}

/// The load and the memory of a host. Memory is in bytes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct SystemInfo {
    /// Seconds since the host was started.
    pub uptime: i64,
    /// Over 1, 5 and 15 minutes.
    pub load_averages: Vec<f64>,
    pub total_ram: u64,
    pub free_ram: u64,
    pub shared_ram: u64,
    pub buffered_ram: u64,
    pub total_swap: u64,
    pub free_swap: u64,
    pub processes: u16,
}

/// The conditions for a member to work.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Health {
    /// The version of the daemon.
    pub version: String,
    /// The commit from which the daemon was built, if it is known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
    /// The time on the member's clock.
    pub time: Timestamp,
    /// The time at which the daemon was started, on the same clock.
    pub started: Timestamp,
    /// Bytes on the disk with the database.
    pub disk: Usage,
    /// Bytes, without caches.
    pub memory: Usage,
    /// Names of the members to which its database has no connection.
    pub disconnected: Vec<String>,
    /// The number of committed log entries that each member lacks, by name. Only the leader reports it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lag: BTreeMap<String, u64>,
    /// The end of the certificate that the member presents to clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expires_at: Option<Timestamp>,
    /// The background tasks by name. Only administrators receive them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tasks: BTreeMap<String, TaskStatus>,
}

/// A request to evacuate, reboot or restore a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberStatePost {
    /// `evacuate`, `restore`, or `reboot`, which LXD does not have (extension `clustering_reboot`).
    pub action: String,
    /// Replaces the key `cluster.evacuate` of the instances, unless it is empty. With `skip`, a restore neither moves
    /// nor starts instances.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub mode: String,
    /// Whether to evacuate a member that the quorum needs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// An instance of a member, and the action that an evacuation of the member takes for it. LXD does not have this type
/// (extension `clustering_evacuation_plan`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct EvacuationStep {
    pub name: String,
    pub project: String,
    /// `migrate`, `stop`, `none` if the instance stays as it is, or `keep-replica` for an instance of another member.
    pub action: String,
    /// The member to which the instance moves, or empty.
    pub target: String,
    /// Whether it keeps running during its move.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub live: bool,
    /// Bytes of its files without snapshots, or `None` if they could not be measured.
    pub size: Option<u64>,
    /// The reason why the instance does not move, a warning about its move, or empty.
    pub reason: String,
}

/// A request for a join token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MembersPost {
    pub server_name: String,
    /// Lifetime of the token in seconds, instead of `cluster.join_token_expiry`. LXD does not have
    /// this field or the next three (extension `clustering_join_token_options`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u32>,
    /// The new member's failure domain.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub failure_domain: String,
    /// Cluster groups of the new member, instead of `default`.
    #[serde(deserialize_with = "null::as_default", skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// Member-specific keys of the new member. The ones in its request to join take precedence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub member_config: Vec<MemberConfigKey>,
    /// Whether the new member is a witness. LXD does not have this field (extension `clustering_witness`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub witness: bool,
}

/// A group of cluster members. Each member is in at least one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ClusterGroup {
    pub description: String,
    /// Names of members, sorted.
    #[serde(deserialize_with = "null::as_default")]
    pub members: Vec<String>,
    pub name: String,
}

/// The writable part of a [`ClusterGroup`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterGroupPut {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub members: Vec<String>,
}

/// A request to rename a cluster group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterGroupPost {
    pub name: String,
}

/// A request to create a cluster group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterGroupsPost {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub members: Vec<String>,
    pub name: String,
}

/// A join token. It admits a single member with this name.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct JoinToken {
    pub server_name: String,
    /// Fingerprint of the cluster's certificate.
    pub fingerprint: Fingerprint,
    /// `host:port` of each member that was online when the token was created.
    pub addresses: Vec<String>,
    pub secret: String,
    pub expires_at: Timestamp,
}

/// A [`JoinToken`] in the metadata of the operation that created it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct JoinTokenMetadata {
    pub addresses: Vec<String>,
    pub expires_at: Timestamp,
    pub fingerprint: Fingerprint,
    pub secret: String,
    pub server_name: String,
}

impl JoinToken {
    /// Returns the text that users copy, which is JSON in base64.
    pub fn encode(&self) -> String {
        token::encode(self)
    }

    /// Parses the text that users copy.
    pub fn decode(text: &str) -> Result<Self, token::Error> {
        token::decode(text)
    }
}

impl From<JoinTokenMetadata> for JoinToken {
    fn from(metadata: JoinTokenMetadata) -> Self {
        let JoinTokenMetadata { addresses, expires_at, fingerprint, secret, server_name } =
            metadata;
        Self { server_name, fingerprint, addresses, secret, expires_at }
    }
}

impl From<JoinToken> for JoinTokenMetadata {
    fn from(token: JoinToken) -> Self {
        let JoinToken { server_name, fingerprint, addresses, secret, expires_at } = token;
        Self { addresses, expires_at, fingerprint, secret, server_name }
    }
}

/// Omits the secret to keep it out of logs.
impl fmt::Debug for JoinToken {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter
            .debug_struct("JoinToken")
            .field("server_name", &self.server_name)
            .field("addresses", &self.addresses)
            .field("expires_at", &self.expires_at)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_parsed_even_if_names_contain_dots() {
        for (path, name, key) in [
            ("storage-pool.local.source", "local", "source"),
            ("storage-pool.a.b.source", "a.b", "source"),
            ("storage-pool.a.volatile.initial_source", "a", "volatile.initial_source"),
            ("network.br0.bridge.external_interfaces", "br0", "bridge.external_interfaces"),
            ("storage-pool.local.what.else", "local", "what.else"),
        ] {
            let read = MemberConfigKey::from_path(path, "v").unwrap();
            assert_eq!((&*read.name, &*read.key, &*read.value), (name, key, "v"));
            assert_eq!(read.path(), path);
        }
        for path in ["storage-pool", "storage-pool.source", "storage-pool..source", "x.y.z"] {
            assert_eq!(MemberConfigKey::from_path(path, "v"), None, "{path}");
        }
    }
}
