//! The table `leases`, in which members record the lengths of their leases before they take them.

use super::LEASE;
use crate::error::Error;
use crate::sqlite::tx::Tx;
use crate::types::NodeId;
use std::time::Duration;

/// The lengths of a member's leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lengths {
    /// The length of the leases that the member takes now.
    pub length: Duration,
    /// The most time that can be left of any of its leases, including longer ones from before.
    pub bound: Duration,
    /// A new number for each change of the length, so that a delayed write can be recognised.
    pub(super) number: i64,
}

impl Lengths {
    /// Reads the lengths of a member. Without a row, both are [`LEASE`].
    ///
    /// # Errors
    /// SQLite's error.
    pub fn of(tx: &mut Tx<'_>, node: NodeId) -> Result<Self, Error> {
        let select = sqlx::query_as("SELECT length, bound, number FROM leases WHERE node_id = ?");
        let row: Option<(i64, i64, i64)> = tx.fetch_optional(select.bind(node.cast_signed()))?;

        let duration = |nanos: i64| Duration::from_nanos(nanos.cast_unsigned());
        Ok(match row {
            Some((length, bound, number)) => {
                Self { length: duration(length), bound: duration(bound), number }
            }
            None => Self { length: LEASE, bound: LEASE, number: 0 },
        })
    }

    pub(super) fn store(self, tx: &mut Tx<'_>, node: NodeId) -> Result<(), Error> {
        let nanos = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
        let insert = "INSERT INTO leases (node_id, length, bound, number) VALUES (?1, ?2, ?3, ?4)
            ON CONFLICT DO UPDATE SET length = ?2, bound = ?3, number = ?4";
        let insert = sqlx::query(insert).bind(node.cast_signed()).bind(nanos(self.length));

        tx.execute(insert.bind(nanos(self.bound)).bind(self.number))?;
        Ok(())
    }
}
