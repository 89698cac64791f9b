//! A SQLite database that a group of members shares. Raft orders the changes of its transactions.
//!
//! Every member holds the whole database. The application runs sqlx queries in closures, on any member:
//!
//! ```no_run
//! # use replicated_sqlite::{Db, Error};
//! # async fn example(db: Db, name: String) -> Result<(), Error> {
//! db.write(|tx| {
//!     tx.execute(sqlx::query("INSERT INTO people (name) VALUES (?)").bind(&name))?;
//!     Ok::<_, Error>(())
//! }).await?;
//! # Ok(())
//! # }
//! ```
//!
//! `examples/counter.rs` runs a whole group in one process. The README explains why the database works this way.
//!
//! # Layers
//!
//! Each folder uses only the ones below it.
//!
//! | folder | content |
//! | --- | --- |
//! | `db` | [`Db`], the interface: opening, reads, writes, [`leases`], changes of the group, and serving other members |
//! | `transaction` | the writer, which runs waiting transactions in batches |
//! | `group` | leader, quorum and elections as this member sees them, and the tasks that keep the group working |
//! | `transport` | the protocol between members, on streams that the application provides ([`Network`]) |
//! | `state` | the replica: applying log entries, their history, snapshots, schema steps, repair |
//! | `log` | the Raft log |
//! | `sqlite` | connections that run sqlx's queries in place, and changesets |
//!
//! # A write
//!
//! 1. [`Db::write`] (`db/write.rs`) hands the closure to the member's writer (`transaction/writer.rs`).
//! 2. The leader's writer runs all waiting closures on top of each other in a single SQLite transaction, records their
//!    changes as a changeset, and rolls back.
//! 3. It proposes the changeset with the data version that it was computed on. Every member, including the leader,
//!    applies the same bytes (`state/apply.rs`).
//! 4. On any other member, the writer runs the closures on the local replica and records every statement with a digest
//!    of its result (`transaction/forward.rs`). The leader replays these transcripts and compares the digests. If one
//!    differs, the closure runs again on newer data.
//!
//! The id of each transaction is a row of the same changeset, so a repeated transaction takes effect only once.
//!
//! # A read
//!
//! [`Db::read`] asks the leader for the index of the last committed entry, waits until this member has applied it, and
//! reads the local replica.
//!
//! # Following changes
//!
//! A reader takes [`Db::cursor`] before it reads, and learns its tables from [`Tx::record_tables`].
//! [`Db::wait_for_change`] then waits for these tables, and [`Db::changed_since`] returns the keys of their changed rows.
//!
//! # Files
//!
//! | file | content |
//! | --- | --- |
//! | `raft.db` | the log; an entry counts once it is durable here |
//! | `raft.mark` | the furthest state of the log, which reveals a log that was restored from a copy |
//! | `state-<n>.db` | the replica and its position in the log |
//! | `snapshot.db` | the last snapshot of the replica |
#![warn(missing_docs)]

mod codec;
mod db;
mod error;
mod files;
mod group;
mod log;
mod metrics;
mod options;
#[cfg(test)]
mod simulation;
mod sqlite;
mod state;
mod status;
#[cfg(test)]
mod tests;
mod transaction;
mod transport;
mod types;

pub use db::{Db, leases};
pub use error::{Error, Reason};
pub use files::create;
pub use metrics::{Distribution, Histogram, Metrics};
pub use options::Options;
pub use sqlite::connection::{Connection, OpenOptions};
pub use sqlite::driver::{
    Sqlite, SqliteColumn, SqliteQueryResult, SqliteRow, SqliteType, SqliteValue,
};
pub use sqlite::expected::{ExpectedSchema, MissingStep};
pub use sqlite::tables::Tables;
pub use sqlite::tx::{Effort, Select, Table, Tx};
pub use sqlx;
pub use state::history::{Changed, Cursor, Rows};
pub use status::{PeerStatus, Status};
pub use transport::Network;
pub use types::{LogEnd, MemberIdentity, NodeId, Value};
