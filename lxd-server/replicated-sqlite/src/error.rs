//! Errors of the database. Users of the application read their texts, so they name no part of this crate.

use crate::types::NodeId;

/// The error of a read, a write or a change of the group.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Not possible now: try again later. Servers respond with status 503.
    #[error("{reason}{}", if *.may_take_effect { "; the change may still take effect" } else { "" })]
    Unavailable {
        /// The part that was missing.
        reason: Reason,
        /// The write may be in a log already, so a later majority may still commit it.
        may_take_effect: bool,
    },
    /// Only the leader can do this.
    #[error("another member is the leader")]
    NotLeader {
        /// The leader, as far as this member knows.
        leader: Option<NodeId>,
    },
    /// The transaction, or the change of members, kept conflicting with others.
    #[error("others changed the same data at the same time")]
    Contended,
    /// The request can never succeed as it is.
    #[error("{0}")]
    Refused(String),
    /// The log is damaged, missing or older than it was, or the state cannot be rebuilt from it. The member's vote
    /// and acknowledged writes may be lost, so it must not continue under its node id. It can rejoin with a new one.
    #[error("the replica is lost: {0}")]
    Lost(String),
    /// An error of SQLite or sqlx, e.g. of a statement in a closure.
    #[error("database: {0}")]
    Sql(#[from] sqlx::Error),
    /// An error of the disk.
    #[error("storage: {0}")]
    Io(#[from] std::io::Error),
    /// The member has been closed, or has stopped: see [`Status::stopped`](crate::Status).
    #[error("the database on this member has stopped")]
    Stopped,
}

/// The reason why a request could not be completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// This member does not reach a majority of the voters.
    #[error("the majority of the members does not respond")]
    NoMajority,
    /// A majority responds, but this member knows no leader at the deadline.
    #[error("no leader was elected in time")]
    NoLeader,
    /// This member has not joined a group yet.
    #[error("this member has not joined a cluster yet")]
    NoGroup,
    /// The write has not arrived at this member before the deadline.
    #[error("this member lags behind the others")]
    Behind,
    /// The deadline passed.
    #[error("the deadline passed")]
    Late,
    /// The closure ran longer than [`Options::closure_max`](crate::Options::closure_max).
    #[error("the transaction took too long and was rolled back")]
    ClosureTimeout,
    /// This member was closed or stopped while it waited for a response.
    #[error("the database on this member has stopped")]
    Stopped,
}

impl Error {
    /// Returns an error of a call that had no effect.
    pub(crate) const fn unavailable(reason: Reason) -> Self {
        Self::Unavailable { reason, may_take_effect: false }
    }

    /// Returns the error of a member that has stopped, perhaps with the write in a log.
    pub(crate) const fn stopped(may_take_effect: bool) -> Self {
        match may_take_effect {
            true => Self::Unavailable { reason: Reason::Stopped, may_take_effect },
            false => Self::Stopped,
        }
    }
}

/// Returns whether an SQLite error comes from the disk or the system, and says nothing about the file's content.
pub(crate) fn is_system_error(error: &sqlx::Error) -> bool {
    use libsqlite3_sys as c;
    const SYSTEM: [i32; 9] = [
        c::SQLITE_PERM,
        c::SQLITE_BUSY,
        c::SQLITE_LOCKED,
        c::SQLITE_NOMEM,
        c::SQLITE_READONLY,
        c::SQLITE_IOERR,
        c::SQLITE_FULL,
        c::SQLITE_CANTOPEN,
        c::SQLITE_AUTH,
    ];
    match error {
        sqlx::Error::Database(error) => {
            let code = error.code().and_then(|code| code.parse::<i32>().ok());
            code.is_some_and(|code| SYSTEM.contains(&(code & 0xff)))
        }
        sqlx::Error::Io(_) => true,
        _ => false,
    }
}

/// Converts any error to an I/O error, which openraft expects of its stores.
pub(crate) fn io(error: impl std::error::Error + Send + Sync + 'static) -> std::io::Error {
    std::io::Error::other(error)
}
