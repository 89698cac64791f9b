//! The requests that wait for a member's writer.

use crate::transaction::lease::ConnectionLease;
use crate::types::{Submission, TxId, Verdict};
use tokio::sync::oneshot;

/// A request to the writer.
pub(crate) enum WriterRequest {
    /// Transactions that ran on top of each other, or a single one.
    Transactions(Vec<Transaction>),
    SchemaStep(SchemaStep),
}

/// A transaction that waits for its verdict.
pub(crate) struct Transaction {
    pub(crate) task: Task,
    pub(crate) reply: oneshot::Sender<Verdict>,
}

/// The work of a transaction.
pub(crate) enum Task {
    /// Replaying what a closure did on another member.
    Replay(Submission),
    /// Running a closure of this member.
    Closure(Call),
}

/// A closure that waits for its turn.
pub(crate) struct Call {
    pub(crate) id: TxId,
    /// This member's oldest transaction in progress.
    pub(crate) oldest: u64,
    pub(crate) attempt: u32,
    pub(crate) conflicts: u32,
    /// The task that will run the closure; `None` after it has run.
    pub(crate) borrower: Option<oneshot::Sender<ConnectionLease>>,
}

/// The schema steps after number `from`, up to number `to`.
pub(crate) struct SchemaStep {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) sql: String,
    /// Whether the leader tries the SQL before it proposes it.
    pub(crate) needs_trial: bool,
    pub(crate) reply: oneshot::Sender<Verdict>,
}

impl Task {
    pub(crate) fn id(&self) -> TxId {
        match self {
            Self::Replay(submission) => submission.id,
            Self::Closure(call) => call.id,
        }
    }

    pub(crate) fn attempt(&self) -> u32 {
        match self {
            Self::Replay(submission) => submission.attempt,
            Self::Closure(call) => call.attempt,
        }
    }

    pub(crate) fn oldest(&self) -> u64 {
        match self {
            Self::Replay(submission) => submission.oldest,
            Self::Closure(call) => call.oldest,
        }
    }
}
