//! Storage volumes (`storage_volumes`): those of instances, which have the ids of the instances, and custom volumes. Each
//! is on one member, and other members may have volumes with the same name, unless the volume is shared.

use crate::db::Tx;
use crate::db::tables::instances::State;
use crate::db::tables::{insert_keys, json};
use crate::error::{Error, ErrorContext, Result};
use base::id::{MemberId, VolumeId};
use replicated_sqlite::{Select, SqliteRow};
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use shared_api::config::pool::DRIVERS;
use shared_api::instances::InstanceKind;
use shared_api::volumes::{BLOCK, FILESYSTEM, ISO};
use sqlx::{AssertSqlSafe, Row};

/// The key that marks block and ISO volumes in `storage_volumes_config`. Clients neither see nor set it.
pub(in crate::db) const CONTENT_TYPE: &str = "volatile.content_type";

/// The type of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// The volume of an instance.
    Container = 0,
    Custom = 2,
}

/// The name of a volume that is not shared, in its pool on a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Name {
    pub kind: Kind,
    pub project: String,
    pub name: String,
}

/// A storage volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub id: VolumeId,
    pub kind: Kind,
    /// The name of its pool.
    pub pool: String,
    /// The name of its project.
    pub project: String,
    /// The name, unique among the volumes of this type in the pool, on the member and in the project.
    pub name: String,
    /// The node id of its member.
    pub node: MemberId,
    /// The name of its member.
    pub member: String,
    pub description: String,
    pub state: State,
    pub config: Map,
    /// Whether it contains a disk instead of files.
    pub is_block: bool,
    /// Whether that disk is a read-only ISO image.
    pub is_iso: bool,
    /// Whether the instances of all members can use it. Its member only manages it, and its name is unique in the cluster.
    pub is_shared: bool,
}

impl Volume {
    /// Returns whether the instances of a member can use the volume.
    pub fn is_available_on(&self, node: MemberId) -> bool {
        self.is_shared || self.node == node
    }

    /// Returns the name with its type and project.
    pub fn full_name(&self) -> Name {
        Name { kind: self.kind, project: self.project.clone(), name: self.name.clone() }
    }

    /// Returns the content type as clients see it.
    pub fn content_type(&self) -> &'static str {
        if self.is_iso {
            return ISO;
        }
        if self.is_block { BLOCK } else { FILESYSTEM }
    }

    /// Returns the type of the instance to which a root volume belongs.
    pub fn instance_kind(&self) -> InstanceKind {
        if self.is_block { InstanceKind::VirtualMachine } else { InstanceKind::Container }
    }
}

/// Returns the condition for storage pools whose volumes are shared.
fn is_shared() -> String {
    let sharing = DRIVERS.iter().filter(|driver| driver.capabilities.shares_volumes);
    format!("driver IN ('{}')", Vec::from_iter(sharing.map(|driver| driver.name)).join("', '"))
}

/// Returns a query for volumes that meet a condition. Reserved places of moving instances are not volumes.
fn select(condition: &str) -> String {
    let is_shared = is_shared();
    format!(
        "SELECT storage_volumes.id, type, storage_pools.name, projects.name, storage_volumes.name, node_id,
            nodes.name, storage_volumes.description, storage_volumes.state,
            (SELECT json_group_object(key, value) FROM storage_volumes_config
            WHERE storage_volume_id = storage_volumes.id),
            {is_shared},
            (SELECT instances.type FROM instances WHERE instances.id = storage_volumes.id)
        FROM storage_volumes
            JOIN storage_pools ON storage_pools.id = storage_pool_id
            JOIN projects ON projects.id = project_id
            JOIN nodes ON nodes.id = node_id
        WHERE {condition}
            AND (type = 2 OR EXISTS (SELECT 1 FROM instances
                WHERE instances.id = storage_volumes.id AND instances.state = 1))
        ORDER BY projects.name, type, storage_volumes.name, nodes.name"
    )
}

/// Returns the ready volumes of all projects, sorted by project, type and name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Volume>> {
    all(tx, sqlx::query(AssertSqlSafe(select("storage_volumes.state = 1"))))
}

/// Like [`list`], for the volumes that have configuration keys. Few volumes of instances have any.
pub fn with_keys(tx: &mut Tx<'_>) -> Result<Vec<Volume>> {
    let condition = "storage_volumes.state = 1
        AND storage_volumes.id IN (SELECT storage_volume_id FROM storage_volumes_config)";
    all(tx, sqlx::query(AssertSqlSafe(select(condition))))
}

/// Returns the custom volumes of a member, in every state.
pub fn on_member(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Volume>> {
    all(tx, sqlx::query(AssertSqlSafe(select("type = 2 AND node_id = ?"))).bind(node))
}

/// Returns the custom volumes of a project, except for those that are being deleted.
pub fn in_project(tx: &mut Tx<'_>, project: &str) -> Result<Vec<Volume>> {
    let condition = "type = 2 AND storage_volumes.state != 3 AND projects.name = ?";
    all(tx, sqlx::query(AssertSqlSafe(select(condition))).bind(project))
}

/// Returns the ready volumes with this name on all members.
pub fn by_name(
    tx: &mut Tx<'_>,
    kind: Kind,
    pool: &str,
    project: &str,
    name: &str,
) -> Result<Vec<Volume>> {
    let condition =
        "storage_volumes.state = 1 AND type = ? AND storage_pools.name = ? AND projects.name = ?
        AND storage_volumes.name = ?";
    let query = sqlx::query(AssertSqlSafe(select(condition))).bind(kind as i64);
    all(tx, query.bind(pool).bind(project).bind(name))
}

/// Returns the volume with this id, in every state.
pub fn by_id(tx: &mut Tx<'_>, id: VolumeId) -> Result<Option<Volume>> {
    Ok(all(tx, sqlx::query(AssertSqlSafe(select("storage_volumes.id = ?"))).bind(id))?.pop())
}

/// Stores a custom volume.
///
/// # Errors
/// The name is in use on this member.
pub fn insert(tx: &mut Tx<'_>, new: &Volume) -> Result<()> {
    let insert = "INSERT INTO storage_volumes
            (id, storage_pool_id, node_id, project_id, type, name, description, state)
        SELECT ?, storage_pools.id, ?, projects.id, 2, ?, ?, ?
        FROM storage_pools JOIN projects ON projects.name = ? WHERE storage_pools.name = ?
        ON CONFLICT DO NOTHING";
    let insert = sqlx::query(insert).bind(new.id).bind(new.node).bind(&new.name);
    let insert = insert.bind(&new.description).bind(new.state as i64);
    let insert = insert.bind(&new.project).bind(&new.pool);
    if tx.execute(insert).context("insert the volume")?.rows_affected() == 0 {
        return Err(exists());
    }
    require_unique(tx, new.id)?;
    let mut config = new.config.clone();
    config.extend(new.is_block.then(|| (CONTENT_TYPE.to_owned(), new.content_type().to_owned())));
    insert_config(tx, new.id, &config)
}

/// Replaces the description and the keys of a custom volume.
pub fn update(tx: &mut Tx<'_>, id: VolumeId, description: &str, config: &Map) -> Result<()> {
    let update = sqlx::query("UPDATE storage_volumes SET description = ? WHERE id = ?");
    tx.execute(update.bind(description).bind(id)).context("update the volume")?;
    let delete =
        sqlx::query("DELETE FROM storage_volumes_config WHERE storage_volume_id = ? AND key != ?");
    tx.execute(delete.bind(id).bind(CONTENT_TYPE)).context("delete the old configuration")?;
    insert_config(tx, id, config)
}

/// Renames a custom volume.
///
/// # Errors
/// The new name is in use on its member.
pub fn rename(tx: &mut Tx<'_>, id: VolumeId, new: &str) -> Result<()> {
    super::sites::forget_point(tx, id)?;
    let update = sqlx::query("UPDATE OR IGNORE storage_volumes SET name = ? WHERE id = ?");
    match tx.execute(update.bind(new).bind(id)).context("rename the volume")?.rows_affected() {
        0 => Err(exists()),
        _ => require_unique(tx, id),
    }
}

/// Changes the state of a custom volume. A missing row is ignored.
pub fn set_state(tx: &mut Tx<'_>, id: VolumeId, state: State) -> Result<()> {
    let update = sqlx::query("UPDATE storage_volumes SET state = ? WHERE id = ?");
    tx.execute(update.bind(state as i64).bind(id)).context("change the state of the volume")?;
    Ok(())
}

/// Hides a custom volume that has moved. Its backups, permissions, replicas and data on former owners belong to the `copy` from now on.
pub fn supersede(tx: &mut Tx<'_>, original: VolumeId, copy: VolumeId) -> Result<()> {
    set_state(tx, original, State::Deleting)?;
    super::backup_heirs::follow_move(tx, original, copy)?;
    super::permissions::follow(tx, original, copy)?;
    super::replicas::follow(tx, original, copy)?;
    super::sites::follow(tx, original, copy)?;
    super::volume_imports::follow(tx, original, copy)?;
    super::failovers::follow(tx, original, copy)
}

/// Deletes the rows of a custom volume and its snapshots. Missing rows are ignored.
pub fn delete(tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM storage_volumes WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the volume").map(drop)
}

/// Gives a custom volume to another member without its snapshots.
pub fn hand_over(tx: &mut Tx<'_>, id: VolumeId, to: MemberId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM storage_volumes_snapshots WHERE storage_volume_id = ?");
    tx.execute(delete.bind(id)).context("delete the snapshots")?;

    let update = sqlx::query("UPDATE storage_volumes SET node_id = ? WHERE id = ?");
    tx.execute(update.bind(to).bind(id)).context("hand over the volume").map(drop)
}

/// Makes another member the manager of a member's shared volumes.
pub fn hand_over_shared(tx: &mut Tx<'_>, from: MemberId, to: MemberId) -> Result<()> {
    let update = format!(
        "UPDATE storage_volumes SET node_id = ?
        WHERE node_id = ? AND storage_pool_id IN (SELECT id FROM storage_pools WHERE {})",
        is_shared()
    );
    let update = sqlx::query(AssertSqlSafe(update)).bind(to).bind(from);
    tx.execute(update).context("hand over the shared volumes").map(drop)
}

/// Returns an error if a shared volume has the name of one that another member manages.
fn require_unique(tx: &mut Tx<'_>, id: VolumeId) -> Result<()> {
    let others = format!(
        "SELECT 1 FROM storage_volumes AS own
            JOIN storage_volumes AS other USING (storage_pool_id, project_id, type, name)
            JOIN storage_pools ON storage_pools.id = own.storage_pool_id
        WHERE own.id = ? AND other.id != own.id AND {}",
        is_shared()
    );
    let others = tx.fetch_all(sqlx::query(AssertSqlSafe(others)).bind(id));
    if others.context("check the name of the volume")?.is_empty() { Ok(()) } else { Err(exists()) }
}

fn exists() -> Error {
    Error::conflict("Volume by that name already exists")
}

fn insert_config(tx: &mut Tx<'_>, id: VolumeId, config: &Map) -> Result<()> {
    super::preceding::check_keys(tx, config)?;
    let keys = config.iter().map(|(key, value)| (id.get(), key.as_str(), value.as_str()));
    let keys = Vec::from_iter(keys);
    insert_keys(tx, "storage_volumes_config (storage_volume_id, key, value)", &keys)
}

fn all<'q>(tx: &mut Tx<'_>, query: impl Select<'q, Output = SqliteRow>) -> Result<Vec<Volume>> {
    tx.fetch_all(query).context("read the volumes")?.iter().map(volume).collect()
}

fn volume(row: &SqliteRow) -> Result<Volume> {
    let mut config: Map = json(row, 9)?;
    let content_type = config.remove(CONTENT_TYPE);
    let instance = row.get::<Option<i64>, _>(11).map(InstanceKind::from_number);

    Ok(Volume {
        id: row.get(0),
        kind: if row.get::<i64, _>(1) == 0 { Kind::Container } else { Kind::Custom },
        pool: row.get(2),
        project: row.get(3),
        name: row.get(4),
        node: row.get(5),
        member: row.get(6),
        description: row.get(7),
        state: State::of(row.get(8)),
        is_block: content_type.is_some() || instance.is_some_and(InstanceKind::has_block_disks),
        is_iso: content_type.as_deref() == Some(ISO),
        is_shared: row.get(10),
        config,
    })
}
