//! The places in the pools of a member that the database accounts for.

use crate::db::Tx;
use crate::db::tables::json;
use crate::db::tables::volumes::Kind;
use crate::error::{ErrorContext, Result};
use base::id::{InstanceId, MemberId, VolumeId};
use replicated_sqlite::SqliteRow;
use sqlx::Row;

/// The place of an instance's volume, of a custom volume, or of an instance that moves there.
#[derive(Clone, Debug)]
pub struct Place {
    pub id: VolumeId,
    pub kind: Kind,
    pub pool: String,
    pub project: String,
    pub name: String,
    /// False while a job creates, receives or deletes the volume.
    pub is_ready: bool,
    /// The names of its snapshots.
    pub snapshots: Vec<String>,
}

/// Returns the places of a member.
pub fn on_member(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Place>> {
    let query = sqlx::query(
        "SELECT volume.id, volume.type, storage_pools.name, projects.name, volume.name,
            iif(volume.type = 2, volume.state, ifnull(instances.state, 0)) = 1,
            (SELECT json_group_array(name) FROM storage_volumes_snapshots
            WHERE storage_volume_id = volume.id)
        FROM storage_volumes AS volume
            JOIN storage_pools ON storage_pools.id = storage_pool_id
            JOIN projects ON projects.id = volume.project_id
            LEFT JOIN instances ON instances.id = volume.id
        WHERE volume.node_id = ?",
    );
    let rows = tx.fetch_all(query.bind(node)).context("read the volumes")?;
    rows.iter().map(place).collect()
}

/// Returns whether a volume of any member has this id.
pub fn is_id_used(tx: &mut Tx<'_>, id: VolumeId) -> Result<bool> {
    let query = sqlx::query_scalar("SELECT EXISTS (SELECT 1 FROM storage_volumes WHERE id = ?)");
    tx.fetch_one(query.bind(id)).context("look for the volume")
}

/// Returns the id of the instance with this name, in every state.
pub fn instance_id(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Option<InstanceId>> {
    let query = "SELECT instances.id FROM instances JOIN projects ON projects.id = project_id
        WHERE projects.name = ? AND instances.name = ?";
    let query = sqlx::query_scalar(query).bind(project).bind(name);
    tx.fetch_optional(query).context("look for the instance")
}

fn place(row: &SqliteRow) -> Result<Place> {
    Ok(Place {
        id: row.get(0),
        kind: if row.get::<i64, _>(1) == 0 { Kind::Container } else { Kind::Custom },
        pool: row.get(2),
        project: row.get(3),
        name: row.get(4),
        is_ready: row.get(5),
        snapshots: json(row, 6)?,
    })
}
