//! The states of protected instances, which their owners report for the case that they are lost (`instances_reports`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{InstanceId, MemberId};
use serde::{Deserialize, Serialize};
use sqlx::Row;

/// The state of an instance on its owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Whether the instance ends with the lease of its owner, so that it may fail over automatically.
    pub is_guarded: bool,
    /// Whether it has to start after a failover.
    pub is_running: bool,
    /// A new number for each report, so that a delayed write can be recognised.
    pub version: i64,
}

/// Returns the report on an instance.
pub fn get(tx: &mut Tx<'_>, id: InstanceId) -> Result<Option<Report>> {
    let query = "SELECT guarded, running, version FROM instances_reports WHERE instance_id = ?";
    let row = tx.fetch_optional(sqlx::query(query).bind(id)).context("read a report")?;
    Ok(row.map(|row| Report {
        is_guarded: row.get(0),
        is_running: row.get(1),
        version: row.get(2),
    }))
}

/// Replaces the report on an instance.
pub fn store(tx: &mut Tx<'_>, id: InstanceId, report: Report) -> Result<()> {
    let insert = "INSERT INTO instances_reports (instance_id, guarded, running, version) VALUES (?1, ?2, ?3, ?4)
        ON CONFLICT DO UPDATE SET guarded = ?2, running = ?3, version = ?4";
    let insert = sqlx::query(insert).bind(id).bind(report.is_guarded).bind(report.is_running);
    tx.execute(insert.bind(report.version)).context("store a report").map(drop)
}

/// Returns the node ids of the members that have guarded instances.
pub fn guarded_members(tx: &mut Tx<'_>) -> Result<Vec<MemberId>> {
    let query = "SELECT DISTINCT node_id FROM instances_reports JOIN instances ON id = instance_id WHERE guarded";
    tx.fetch_all(sqlx::query_scalar(query)).context("read the reports")
}

/// Records that an instance is not guarded, because it moves to a member that has not begun to guard it.
pub(super) fn unguard(tx: &mut Tx<'_>, id: InstanceId) -> Result<()> {
    let update =
        "UPDATE instances_reports SET guarded = 0, version = version + 1 WHERE instance_id = ?";
    tx.execute(sqlx::query(update).bind(id)).context("update a report").map(drop)
}
