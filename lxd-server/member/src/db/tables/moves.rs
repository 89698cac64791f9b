//! Moves of instances to other members, pools and projects. Until a move is complete, the volume at the new place has a row of
//! `storage_volumes` with its own id. Without that row, the move can no longer be completed.

use base::id::{InstanceId, MemberId, MoveId};

use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};

/// The place of an instance's volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// The node id of the member.
    pub node: MemberId,
    pub pool: &'a str,
    pub project: &'a str,
    /// The name of the instance.
    pub name: &'a str,
}

/// Reserves the new place of an instance.
///
/// # Errors
/// Another volume is there.
pub fn begin(tx: &mut Tx<'_>, id: MoveId, to: &Place<'_>) -> Result<()> {
    if is_open(tx, id)? {
        return Ok(());
    }
    let insert =
        "INSERT INTO storage_volumes (id, storage_pool_id, node_id, project_id, type, name)
        SELECT ?, storage_pools.id, ?, projects.id, 0, ?
        FROM storage_pools JOIN projects ON projects.name = ? WHERE storage_pools.name = ?
        ON CONFLICT DO NOTHING";
    let node = to.node;
    let insert = sqlx::query(insert).bind(id).bind(node).bind(to.name).bind(to.project);
    match tx.execute(insert.bind(to.pool)).context("reserve the volume")?.rows_affected() {
        0 => Err(Error::conflict("Volume by that name already exists")),
        _ => Ok(()),
    }
}

/// Returns whether a move can still be completed.
pub fn is_open(tx: &mut Tx<'_>, id: MoveId) -> Result<bool> {
    let query = sqlx::query_scalar("SELECT count(*) FROM storage_volumes WHERE id = ?").bind(id);
    let count: i64 = tx.fetch_one(query).context("read the move")?;
    Ok(count > 0)
}

/// Gives an instance to the new place, whose data is complete.
///
/// # Errors
/// Conflict: the move was cancelled.
pub fn complete(tx: &mut Tx<'_>, id: MoveId, instance: InstanceId, to: &Place<'_>) -> Result<()> {
    let node = to.node;
    let delete = sqlx::query("DELETE FROM storage_volumes WHERE id = ?").bind(id);
    if tx.execute(delete).context("end the move")?.rows_affected() == 0 {
        // This may be the repetition of a successful write.
        return match is_at(tx, to)? {
            true => Ok(()),
            false => Err(Error::conflict("The move was cancelled")),
        };
    }
    super::replicas::reverse(tx, instance, to.node)?;
    super::reports::unguard(tx, instance)?;
    super::sites::forget_point(tx, instance.volume())?;
    super::withdrawals::pass_on(tx, instance, node)?;
    let update = "UPDATE OR IGNORE instances SET node_id = ?, name = ?,
            project_id = (SELECT id FROM projects WHERE name = ?) WHERE id = ?";
    let update = sqlx::query(update).bind(node).bind(to.name).bind(to.project).bind(instance);
    if tx.execute(update).context("move the instance")?.rows_affected() == 0 {
        return Err(Error::conflict(format_args!("Name \"{}\" already in use", to.name)));
    }
    let update = "UPDATE storage_volumes
        SET (node_id, name, project_id) = (SELECT node_id, name, project_id FROM instances WHERE id = ?1),
            storage_pool_id = (SELECT id FROM storage_pools WHERE name = ?2) WHERE id = ?1";
    tx.execute(sqlx::query(update).bind(instance).bind(to.pool))
        .context("move the volume")
        .map(drop)
}

/// Cancels a move, unless it is complete.
pub fn cancel(tx: &mut Tx<'_>, id: MoveId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM storage_volumes WHERE id = ?").bind(id);
    tx.execute(delete).context("cancel the move").map(drop)
}

/// Returns whether the volume of an instance has this place.
pub fn is_at(tx: &mut Tx<'_>, place: &Place<'_>) -> Result<bool> {
    let query = "SELECT count(*) FROM storage_volumes
            JOIN storage_pools ON storage_pools.id = storage_pool_id
            JOIN projects ON projects.id = storage_volumes.project_id
            JOIN instances ON instances.id = storage_volumes.id
        WHERE storage_volumes.node_id = ? AND storage_pools.name = ? AND projects.name = ?
            AND storage_volumes.name = ?";
    let node = place.node;
    let query = sqlx::query_scalar(query).bind(node).bind(place.pool).bind(place.project);
    let count: i64 = tx.fetch_one(query.bind(place.name)).context("look for the volume")?;
    Ok(count > 0)
}
