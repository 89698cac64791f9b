//! The members that were chosen for new instances of placement groups (`placement_reservations`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use jiff::Timestamp;
use sqlx::Row;

/// The member of an instance that may have no row yet.
#[derive(Clone, Debug)]
pub struct Reserved {
    pub instance: String,
    pub node: MemberId,
}

/// Returns the reservations of the group with this id.
pub fn list(tx: &mut Tx<'_>, group: i64) -> Result<Vec<Reserved>> {
    let query = "SELECT instance, member FROM placement_reservations WHERE group_id = ? ORDER BY expires DESC, id";
    let rows = tx.fetch_all(sqlx::query(query).bind(group)).context("read the reservations")?;
    Ok(rows.iter().map(|row| Reserved { instance: row.get(0), node: row.get(1) }).collect())
}

/// Stores a reservation, or changes the member of the one with this id.
pub fn store(
    tx: &mut Tx<'_>,
    id: i64,
    group: i64,
    reserved: &Reserved,
    expires: Timestamp,
) -> Result<()> {
    let insert = "INSERT INTO placement_reservations (id, group_id, instance, member, expires)
        VALUES (?1, ?2, ?3, ?4, ?5) ON CONFLICT (id) DO UPDATE SET member = ?4";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(group)
        .bind(&reserved.instance)
        .bind(reserved.node)
        .bind(expires.as_second());
    tx.execute(insert).context("store the reservation").map(drop)
}

/// Deletes a reservation. A missing row is ignored.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM placement_reservations WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the reservation").map(drop)
}

/// Deletes the expired reservations of all groups.
pub fn delete_expired(tx: &mut Tx<'_>, now: Timestamp) -> Result<()> {
    let delete = sqlx::query("DELETE FROM placement_reservations WHERE expires <= ?");
    tx.execute(delete.bind(now.as_second())).context("delete expired reservations").map(drop)
}
