//! Types that most modules share: ids, log entries, and the messages between a writer and the leader.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The id of a member, chosen by the application. It is never 0 and never reused.
pub type NodeId = u64;

/// The identity of a member. Both ends of every stream compare it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberIdentity {
    /// The group's unique name, e.g. a UUID.
    pub cluster: String,
    /// A number that each recovery of the group increases. Members of earlier incarnations are rejected.
    pub incarnation: u64,
    /// The id of the member.
    pub node: NodeId,
}

/// The end of a member's log. Of several members, the one with the highest value has the newest data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The term of the leader that wrote the last entry.
    pub(crate) term: u64,
    pub(crate) index: u64,
}

openraft::declare_raft_types!(
    /// openraft's type parameters.
    pub(crate) Types:
        D = Command,
        R = Applied,
        NodeId = NodeId,
        // A member's address, as the transport understands it.
        Node = String,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = crate::transport::runtime::Runtime,
);

pub(crate) type Term = openraft::type_config::alias::CommittedLeaderIdOf<Types>;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<Types>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<Types>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<Types>;
pub(crate) type Membership = openraft::type_config::alias::StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;
pub(crate) type RaftMetrics = openraft::RaftMetrics<Types>;

/// The content of the log entries that this crate writes. (openraft requires serde here; [`crate::codec`] defines the
/// stored form.)
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    /// The changes of a batch of transactions, computed on data version `base` and the schema with digest
    /// `schema`. The transactions' ids travel inside, as rows of `_tx`.
    Change { base: u64, schema: u64, changeset: Vec<u8> },
    /// One or more schema steps. The session extension does not record DDL.
    Ddl { from: u32, to: u32, sql: String },
    /// The digests of the leader's tables at data version `base`.
    Check { base: u64, hashes: Vec<TableHash> },
    /// An entry written by a later version of this crate. It is stored and passed on, but never applied.
    Unknown { kind: u8, body: Vec<u8> },
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change { base, changeset, .. } => {
                write!(f, "change(base {base}, {} bytes)", changeset.len())
            }
            Self::Ddl { from, to, .. } => write!(f, "ddl({from} -> {to})"),
            Self::Check { base, .. } => write!(f, "check(base {base})"),
            Self::Unknown { kind, .. } => write!(f, "unknown({kind})"),
        }
    }
}

/// The digest of a table's rows in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableHash {
    pub(crate) table: String,
    pub(crate) hash: Digest,
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Applied {
    Done,
    /// The entry was computed on another version of the data, so it changed nothing.
    Stale,
}

/// A transaction's id, kept over all retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct TxId {
    pub(crate) node: NodeId,
    /// The number of times that the member has started.
    pub(crate) boot: u64,
    pub(crate) sequence: u64,
}

/// An SQLite value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// NULL.
    Null,
    /// INTEGER.
    Integer(i64),
    /// REAL.
    Real(f64),
    /// TEXT.
    Text(String),
    /// BLOB.
    Blob(Vec<u8>),
}

/// The record of a closure's run: enough to replay it elsewhere and to notice if it would see something else.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Transcript {
    pub(crate) steps: Vec<Step>,
    /// The closure returned an error. Its changes are rolled back, but its reads still have to match.
    pub(crate) failed: bool,
}

impl Transcript {
    /// Returns the approximate size on the wire, in bytes.
    pub(crate) fn size(&self) -> usize {
        let of_value = |value: &Value| match value {
            Value::Text(text) => text.len() + 8,
            Value::Blob(bytes) => bytes.len() + 8,
            _ => 9,
        };
        let of_step = |step: &Step| {
            step.sql.len() + 24 + step.params.iter().flatten().map(of_value).sum::<usize>()
        };
        self.steps.iter().map(of_step).sum()
    }
}

/// A statement and the digest of its result.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) sql: String,
    /// `None` for plain SQL text, which may hold several statements and has no parameters.
    pub(crate) params: Option<Vec<Value>>,
    pub(crate) seen: Digest,
}

pub(crate) type Digest = [u8; 16];

/// An attempt of a transaction that is sent to the leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Submission {
    pub(crate) id: TxId,
    /// The sender's oldest transaction in progress.
    pub(crate) oldest: u64,
    /// The number of the closure's run. Sending the same run again keeps it, so the member knows which of its
    /// results counts if an early attempt turns out to be the one that was committed.
    pub(crate) attempt: u32,
    /// The data version that it ran on, if no other transaction ran before it in its batch.
    pub(crate) base: Option<u64>,
    /// The number of conflicts that this transaction has had.
    pub(crate) conflicts: u32,
    pub(crate) transcript: Transcript,
}

/// The writer's or leader's response to an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verdict {
    /// The attempt with this number was committed.
    Committed { index: u64, attempt: u32 },
    /// The replay on the leader had different results. Run the closure again on a state of at least `index`.
    Conflict { index: u64 },
    /// The member does not lead, or the outcome is unknown. Try again with the same id.
    Retry,
    /// Nothing was sent, so the attempt had no effect. Try again immediately with the same id.
    RetryNow,
    /// The transaction can never succeed.
    Refused(String),
    /// The closure returned an error on the latest state, so this error is the result.
    Failed,
}
