//! Past failovers, and the data that former owners still have (`failovers`).

use super::replicas::Replicated;
use super::snapshots::Snapshot;
use super::volumes::Name;
use super::{json, replicas};
use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};
use base::id::{FailoverId, InstanceId, MemberId, PointId, VolumeId};
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shared_api::protection;
use sqlx::{AssertSqlSafe, Row};

/// The condition for a former owner that can still deliver its data.
const IS_PENDING: &str = "remains != 'null' AND node_id IN (SELECT id FROM nodes)";

/// The takeover of an instance from a lost member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failover {
    pub id: FailoverId,
    pub instance: InstanceId,
    /// The node id of the former owner.
    pub node: MemberId,
    pub summary: protection::Failover,
    /// The volumes on the former owner. The list is empty once that member has delivered them or was removed.
    pub remains: Vec<Remainder>,
}

/// A volume that has stayed on the former owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remainder {
    pub id: VolumeId,
    pub pool: String,
    pub name: Name,
    /// The point from which the new owner has continued, or `None` if it has all data of the volume.
    pub point: Option<PointId>,
    /// The snapshots that the replica lacked.
    pub snapshots: Vec<Snapshot<Value>>,
    /// The snapshot that gets the newer contents of the volume.
    pub lost: Snapshot<Value>,
    /// Whether an operator has deleted the volume since. Its row also disappears if its new owner is lost and removed.
    #[serde(default)]
    pub is_deleted: bool,
    #[serde(default)]
    pub original: Original,
}

/// The value of a former owner's files after their delivery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Original {
    /// The new owner can store all their data.
    #[default]
    Redundant,
    /// The new owner cannot store some of their extended attributes.
    Unique,
    /// They are unique, all volumes were delivered, and an operator decides about their deletion.
    Kept,
}

/// Returns the failovers of an instance, oldest first.
pub fn of_instance(tx: &mut Tx<'_>, id: InstanceId) -> Result<Vec<Failover>> {
    let query = sqlx::query(AssertSqlSafe(select("instance_id = ?"))).bind(id);
    oldest_first(&tx.fetch_all(query).context("read the failovers")?)
}

/// Returns all failovers, oldest first.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Failover>> {
    let query = sqlx::query(AssertSqlSafe(select("true")));
    oldest_first(&tx.fetch_all(query).context("read the failovers")?)
}

/// Returns the failovers whose former owners still have data.
pub fn pending(tx: &mut Tx<'_>) -> Result<Vec<Failover>> {
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(select(IS_PENDING))));
    rows.context("read the failovers")?.iter().map(failover).collect()
}

/// Returns whether a member still has the data of an instance that was taken over from it.
pub fn is_pending(tx: &mut Tx<'_>, id: InstanceId, former: MemberId) -> Result<bool> {
    Ok(of_instance(tx, id)?
        .iter()
        .any(|failover| failover.node == former && failover.summary.pending))
}

/// Returns an error if a volume was taken over from the member `former`, which may not know that yet.
pub fn require_kept(tx: &mut Tx<'_>, id: VolumeId, former: MemberId) -> Result<()> {
    let mut all = pending(tx)?.into_iter().filter(|failover| failover.node == former);
    match all.any(|failover| failover.remains.iter().any(|volume| volume.id == id)) {
        true => Err(Error::conflict("The instance has failed over to another member")),
        false => Ok(()),
    }
}

/// Gives an instance and its volumes to the member `owner`, where these have the pools and names of `arrived`. Records
/// the failover.
///
/// # Errors
/// Conflict: that member has a volume with one of the names.
pub fn take_over(
    tx: &mut Tx<'_>,
    failover: &Failover,
    owner: MemberId,
    arrived: &[Replicated],
) -> Result<()> {
    replicas::reverse(tx, failover.instance, owner)?;
    let update = sqlx::query("UPDATE instances SET node_id = ? WHERE id = ?");
    let update = update.bind(owner).bind(failover.instance);
    tx.execute(update).context("move the instance")?;
    // An interrupted move of the instance may have reserved the same place.
    let cancel = "DELETE FROM storage_volumes WHERE node_id = ? AND id NOT IN (SELECT id FROM instances)
        AND (project_id, type, name) = (SELECT project_id, type, name FROM storage_volumes WHERE id = ?)";
    let cancel = sqlx::query(cancel).bind(owner).bind(failover.instance);
    tx.execute(cancel).context("cancel the move")?;
    for volume in arrived {
        super::sites::outdate(tx, volume.id)?;
        let update = "UPDATE OR IGNORE storage_volumes SET node_id = ?, name = ?,
            storage_pool_id = (SELECT id FROM storage_pools WHERE name = ?) WHERE id = ?";
        let update = sqlx::query(update).bind(owner).bind(&volume.name.name);
        let updated = tx.execute(update.bind(&volume.pool).bind(volume.id));
        if updated.context("move the volume")?.rows_affected() == 0 {
            return Err(Error::conflict("Volume by that name already exists"));
        }
    }
    let delete = format!(
        "DELETE FROM failovers WHERE NOT ({IS_PENDING}) AND instance_id NOT IN (SELECT id FROM instances)"
    );
    tx.execute(sqlx::query(AssertSqlSafe(delete))).context("delete old failovers")?;
    store(tx, failover)
}

/// Stores a new or changed failover.
pub fn store(tx: &mut Tx<'_>, failover: &Failover) -> Result<()> {
    let insert = "INSERT INTO failovers (id, instance_id, node_id, summary, remains) VALUES (?1, ?2, ?3, ?4, ?5)
        ON CONFLICT DO UPDATE SET summary = ?4, remains = ?5";
    let remains = Some(&failover.remains).filter(|remains| !remains.is_empty());
    let insert = sqlx::query(insert)
        .bind(failover.id)
        .bind(failover.instance)
        .bind(failover.node)
        .bind(serde_json::to_string(&failover.summary).context("write a failover")?)
        .bind(serde_json::to_string(&remains).context("write a failover")?);
    tx.execute(insert).context("store the failover").map(drop)
}

/// Records that an operator has seen a failover.
pub fn acknowledge(tx: &mut Tx<'_>, id: FailoverId) -> Result<()> {
    let update = "UPDATE failovers SET summary = json_set(summary, '$.acknowledged', json('true')) WHERE id = ?";
    tx.execute(sqlx::query(update).bind(id)).context("acknowledge the failover").map(drop)
}

/// Lets former owners delete their data of a volume that an operator has deleted.
pub fn note_deletion(tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
    change_remains(tx, id, |remainder| remainder.is_deleted = true)
}

/// Lets former owners keep their files of a volume, because its owner cannot store all extended attributes.
pub fn note_missing_attributes(tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
    change_remains(tx, id, |volume| volume.original = volume.original.max(Original::Unique))
}

/// Lets former owners deliver their data of a volume to its new id.
pub(super) fn follow(tx: &mut Tx<'_>, old: VolumeId, new: VolumeId) -> Result<()> {
    change_remains(tx, old, |remainder| {
        remainder.id = new;
        remainder.lost.volume = new;
        remainder.snapshots.iter_mut().for_each(|snapshot| snapshot.volume = new);
    })
}

fn change_remains(tx: &mut Tx<'_>, id: VolumeId, change: impl Fn(&mut Remainder)) -> Result<()> {
    for mut failover in pending(tx)? {
        if let Some(remainder) = failover.remains.iter_mut().find(|volume| volume.id == id) {
            change(remainder);
            store(tx, &failover)?;
        }
    }
    Ok(())
}

fn select(condition: &str) -> String {
    format!(
        "SELECT id, instance_id, node_id, summary, iif({IS_PENDING}, remains, '[]')
        FROM failovers WHERE {condition}"
    )
}

fn oldest_first(rows: &[SqliteRow]) -> Result<Vec<Failover>> {
    let mut all = rows.iter().map(failover).collect::<Result<Vec<_>>>()?;
    all.sort_by_key(|failover| failover.summary.date);
    Ok(all)
}

fn failover(row: &SqliteRow) -> Result<Failover> {
    let remains: Vec<Remainder> = json(row, 4)?;
    let summary = protection::Failover { pending: !remains.is_empty(), ..json(row, 3)? };
    Ok(Failover { id: row.get(0), instance: row.get(1), node: row.get(2), summary, remains })
}
