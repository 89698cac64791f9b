//! Messages between members about joining and leaving. Clients never see them.

use base::id::MemberId;
use jiff::Timestamp;
use lxd_member::jobs::SharedUndo;
use serde::{Deserialize, Serialize};
use shared_api::cluster::MemberConfigKey;
use shared_api::config::Map;
use std::collections::BTreeMap;

/// The kind of member that a joiner wants to become.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinAs {
    /// A member with storage pools, networks, images and instances.
    #[default]
    Member,
    /// A member that only votes.
    Witness,
}

/// The description of a joiner, sent before the joiner changes anything.
#[derive(Debug, Serialize, Deserialize)]
pub struct Preflight {
    /// The name for the new member.
    pub name: String,
    /// `host:port` of its API.
    pub address: String,
    /// Its version of the database schema.
    pub schema: u64,
    /// Its number of API extensions.
    pub api: usize,
    /// LXD's number of its architecture, or 0 if LXD has none.
    pub architecture: i64,
    /// Its current time, to detect clock differences.
    pub now: Timestamp,
    /// The kind of member, which must match its token.
    #[serde(default)]
    pub kind: JoinAs,
}

/// The cluster's response to a [`Preflight`].
#[derive(Debug, Serialize, Deserialize)]
pub struct PreflightReport {
    /// The reasons why it cannot join, for users.
    pub problems: Vec<String>,
    /// The member-specific keys from its token.
    pub member_config: Vec<MemberConfigKey>,
}

/// A request to check whether a member can connect to a joiner.
#[derive(Debug, Serialize, Deserialize)]
pub struct Reach {
    /// `host:port`.
    pub address: String,
    /// The SHA-256 of the joiner's certificate in hex.
    pub fingerprint: String,
}

/// The request of a joiner for a node id.
#[derive(Debug, Serialize, Deserialize)]
pub struct Accept {
    /// The name for the new member.
    pub name: String,
    /// `host:port` of its API.
    pub address: String,
    /// LXD's number of its architecture.
    pub architecture: i64,
    /// Its version of the database schema.
    pub schema: u64,
    /// Its number of API extensions.
    pub api: usize,
    /// SubjectPublicKeyInfo of its replica's key: DER in base64.
    pub public_key: String,
    /// Its member-specific keys of each of the cluster's pools.
    pub storage_pools: BTreeMap<String, Map>,
    /// Its member-specific keys of each of the cluster's networks in the default project.
    pub networks: BTreeMap<String, Map>,
}

/// The request of a member that lost its replica for a new node id.
#[derive(Debug, Serialize, Deserialize)]
pub struct Rejoin {
    /// Its version of the database schema.
    pub schema: u64,
    /// Its number of API extensions.
    pub api: usize,
    /// SubjectPublicKeyInfo of its new replica's key: DER in base64.
    pub public_key: String,
}

/// The node id of an accepted joiner, and everything that its replica needs.
#[derive(Serialize, Deserialize)]
pub struct Accepted {
    /// Its node id.
    pub node: MemberId,
    /// The certificate of its replica in PEM.
    pub certificate: String,
    /// The certificate of the members' authority in PEM.
    pub authority_certificate: String,
    /// The key of the members' authority in PEM.
    pub authority_key: String,
    /// The certificates of further authorities in PEM, during a rotation.
    pub also_trusted: String,
    /// The cluster's public certificate in PEM.
    pub cluster_certificate: String,
    /// The key of the public certificate in PEM.
    pub cluster_key: String,
    /// The members, so that the joiner does not depend on the one that accepted it.
    pub members: Vec<MemberAddress>,
}

/// The removal of a server from the cluster, as members report it to that server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Removal {
    /// Its former node id.
    pub node: MemberId,
    /// Its former name.
    pub name: String,
    /// The time of the removal, if known.
    pub removed_at: Option<Timestamp>,
    /// Whether it was online when it was removed. If so, it leaves the cluster automatically.
    pub attended: bool,
    /// Actions that delete the cluster's pools and networks from its host.
    pub parts: Vec<SharedUndo>,
}

/// The address of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberAddress {
    /// Its name.
    pub name: String,
    /// `host:port`.
    pub address: String,
}
