//! Instances (`instances`). Each belongs to one member, its owner.

use crate::db::Tx;
use crate::db::tables::{devices, insert_keys, json, json_list};
use crate::error::{Error, ErrorContext, Result};
use base::id::{InstanceId, MemberId, ProjectId};
use replicated_sqlite::{Select, SqliteRow};
use shared_api::config::{Devices, Map};
use shared_api::instances::InstanceKind;
use shared_api::instances::identity::DISK_SIZE;
use sqlx::{AssertSqlSafe, Row};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the row of an instance or custom volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Its owner is creating it. Clients do not see it yet.
    Creating = 0,
    /// It exists on its owner.
    Ready = 1,
    /// Its owner is deleting it. Clients no longer see it.
    Deleting = 3,
}

impl State {
    pub(super) fn of(number: i64) -> Self {
        match number {
            0 => Self::Creating,
            1 => Self::Ready,
            _ => Self::Deleting,
        }
    }
}

/// An instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The id, which does not change when the instance is renamed.
    pub id: InstanceId,
    /// The name of its project.
    pub project: String,
    /// The name, unique in its project.
    pub name: String,
    /// The node id of its owner.
    pub node: MemberId,
    /// The name of its owner.
    pub member: String,
    pub kind: InstanceKind,
    /// LXD's id of the architecture.
    pub architecture: i64,
    /// Whether it is deleted when it stops.
    pub ephemeral: bool,
    pub description: String,
    /// RFC 3339.
    pub created: String,
    pub state: State,
    /// The storage pool with its data. Changed devices of profiles do not move it.
    pub pool: String,
    /// The names of its profiles. Later ones override earlier ones.
    pub profiles: Vec<String>,
    /// Its own configuration keys, without those of its profiles.
    pub config: Map,
    /// Its own devices. Each has the key `type`.
    pub devices: Devices,
}

/// An instance to be inserted in state `Creating`.
#[derive(Clone, Debug)]
pub struct New<'a> {
    /// A new id. Its devices get the following ids.
    pub id: InstanceId,
    pub project: ProjectId,
    pub name: &'a str,
    pub node: MemberId,
    pub kind: InstanceKind,
    pub architecture: i64,
    pub ephemeral: bool,
    pub description: &'a str,
    pub created: &'a str,
    /// The ids of its profiles, in order.
    pub profiles: &'a [i64],
    pub config: &'a Map,
    pub devices: &'a Devices,
}

/// Returns a query for instances that meet a condition.
fn select(condition: &str) -> String {
    let columns = devices::INSTANCES.columns();
    format!(
        "SELECT instances.id, projects.name, instances.name, node_id, nodes.name, architecture, ephemeral,
            instances.description, creation_date, instances.state,
            (SELECT json_group_array(profiles.name ORDER BY apply_order)
            FROM instances_profiles JOIN profiles ON profiles.id = profile_id
            WHERE instance_id = instances.id),
            {columns},
            (SELECT storage_pools.name FROM storage_volumes
                JOIN storage_pools ON storage_pools.id = storage_pool_id
            WHERE storage_volumes.id = instances.id), instances.type
        FROM instances JOIN projects ON projects.id = project_id JOIN nodes ON nodes.id = node_id
        WHERE {condition} ORDER BY projects.name, instances.name"
    )
}

/// Returns the ready instances of a project, or of all projects.
pub fn list(tx: &mut Tx<'_>, project: Option<&str>) -> Result<Vec<Instance>> {
    let query = select("instances.state = 1 AND projects.name = ifnull(?, projects.name)");
    all(tx, sqlx::query(AssertSqlSafe(query)).bind(project))
}

/// Returns the instances of all projects, in every state.
pub fn in_cluster(tx: &mut Tx<'_>) -> Result<Vec<Instance>> {
    all(tx, sqlx::query(AssertSqlSafe(select("TRUE"))))
}

/// Returns the instances with these ids, in every state, on the member `node` or on all members.
pub fn by_ids(
    tx: &mut Tx<'_>,
    ids: &BTreeSet<InstanceId>,
    node: Option<MemberId>,
) -> Result<Vec<Instance>> {
    let query =
        select("instances.id IN (SELECT value FROM json_each(?)) AND node_id = ifnull(?, node_id)");
    all(tx, sqlx::query(AssertSqlSafe(query)).bind(json_list(ids)?).bind(node))
}

/// Groups the instances of a project, in every state and without the one called `except`, by their profiles, devices and
/// `limits.*` keys. Returns the size of each group by the id of the instance with the first name.
pub fn count_by_limits(
    tx: &mut Tx<'_>,
    project: ProjectId,
    except: &str,
) -> Result<BTreeMap<InstanceId, u64>> {
    let devices = devices::INSTANCES.devices_column();
    // SQLite takes the id from the row that has the minimum.
    let query = format!(
        "SELECT id, count(*), min(name) FROM instances WHERE project_id = ? AND name <> ? GROUP BY type,
            (SELECT json_group_object(CAST(apply_order AS TEXT), profile_id) FROM instances_profiles
                WHERE instance_id = instances.id),
            (SELECT json_group_object(key, value) FROM instances_config
                WHERE instance_id = instances.id AND (key GLOB 'limits.*' OR key = '{DISK_SIZE}')),
            {devices}"
    );

    let query = sqlx::query(AssertSqlSafe(query)).bind(project).bind(except);
    let rows = tx.fetch_all(query).context("group the instances")?;
    Ok(rows.iter().map(|row| (row.get(0), row.get::<i64, _>(1).cast_unsigned())).collect())
}

/// Returns the instances of a project, in every state.
pub fn in_project(tx: &mut Tx<'_>, project: &str) -> Result<Vec<Instance>> {
    all(tx, sqlx::query(AssertSqlSafe(select("projects.name = ?"))).bind(project))
}

/// Returns the instances of a member, in every state.
pub fn on_member(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Instance>> {
    all(tx, sqlx::query(AssertSqlSafe(select("node_id = ?"))).bind(node))
}

/// Returns the ready instances that use a profile of the project `home`, sorted by their projects.
pub fn with_profile(tx: &mut Tx<'_>, home: ProjectId, name: &str) -> Result<Vec<Instance>> {
    let query = select(
        "instances.state = 1 AND instances.id IN (SELECT instance_id FROM instances_profiles
            JOIN profiles ON profiles.id = profile_id WHERE profiles.project_id = ? AND profiles.name = ?)",
    );
    all(tx, sqlx::query(AssertSqlSafe(query)).bind(home).bind(name))
}

/// Like [`with_profile`], for the instances of one member.
pub fn with_profile_on(
    tx: &mut Tx<'_>,
    home: ProjectId,
    name: &str,
    node: MemberId,
) -> Result<Vec<Instance>> {
    let query = select(
        "instances.state = 1 AND EXISTS (SELECT 1 FROM instances_profiles
            JOIN profiles ON profiles.id = profile_id
            WHERE instance_id = instances.id AND profiles.project_id = ? AND profiles.name = ?)
        AND node_id = ?",
    );
    all(tx, sqlx::query(AssertSqlSafe(query)).bind(home).bind(name).bind(node))
}

/// Returns whether another member than `node` has a ready instance that uses a profile of the project `home`.
pub fn is_profile_used_elsewhere(
    tx: &mut Tx<'_>,
    home: ProjectId,
    name: &str,
    node: MemberId,
) -> Result<bool> {
    let query = "SELECT EXISTS (SELECT 1 FROM profiles
        JOIN instances_profiles ON profile_id = profiles.id JOIN instances ON instances.id = instance_id
        WHERE profiles.project_id = ? AND profiles.name = ? AND state = 1 AND node_id <> ?)";
    let query = sqlx::query_scalar(query).bind(home).bind(name).bind(node);
    tx.fetch_one(query).context("look for users of the profile")
}

/// Returns the instances of a project, in every state, that have a device whose source is one of these volumes or a path
/// in it, or a profile with such a device.
pub fn with_sources(tx: &mut Tx<'_>, project: &str, sources: &[&str]) -> Result<Vec<Instance>> {
    let has_source = "key = 'source'
        AND substr(value, 1, instr(value || '/', '/') - 1) IN (SELECT value FROM json_each(?2))";
    let query = select(&format!(
        "projects.name = ?1 AND instances.id IN (
            SELECT instance_id FROM instances_devices_config
                JOIN instances_devices ON instances_devices.id = instance_device_id WHERE {has_source}
            UNION SELECT instance_id FROM profiles_devices_config
                JOIN profiles_devices ON profiles_devices.id = profile_device_id
                JOIN instances_profiles USING (profile_id) WHERE {has_source})"
    ));
    let sources = serde_json::to_string(sources).context("write the sources of devices")?;
    all(tx, sqlx::query(AssertSqlSafe(query)).bind(project).bind(sources))
}

/// Returns the ready instance with this name.
pub fn by_name(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Option<Instance>> {
    let query = select("instances.state = 1 AND projects.name = ? AND instances.name = ?");
    Ok(all(tx, sqlx::query(AssertSqlSafe(query)).bind(project).bind(name))?.pop())
}

/// Returns the instance with this id, in every state.
pub fn by_id(tx: &mut Tx<'_>, id: InstanceId) -> Result<Option<Instance>> {
    Ok(all(tx, sqlx::query(AssertSqlSafe(select("instances.id = ?"))).bind(id))?.pop())
}

/// Returns the instances of a member that have a device which connects to their loopback.
pub fn with_loopback_ports(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<InstanceId>> {
    let query = "SELECT DISTINCT instance_id FROM instances_devices_config
        JOIN instances_devices ON instances_devices.id = instance_device_id
        JOIN instances ON instances.id = instance_id AND state = 1 AND node_id = ?
        WHERE key = 'connect' AND value GLOB '*:127.0.0.1:*'";
    tx.fetch_all(sqlx::query_scalar(query).bind(node)).context("read the proxies of instances")
}

/// Returns whether an instance exists and belongs to the member `node`.
pub fn is_on_member(tx: &mut Tx<'_>, id: InstanceId, node: MemberId) -> Result<bool> {
    Ok(by_id(tx, id)?.is_some_and(|row| row.node == node))
}

/// Returns the node id of the owner of a ready instance.
pub fn owner(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Option<MemberId>> {
    let query = "SELECT node_id FROM instances JOIN projects ON projects.id = project_id
        WHERE instances.state = 1 AND projects.name = ? AND instances.name = ?";
    tx.fetch_optional(sqlx::query_scalar(query).bind(project).bind(name))
        .context("find the owner of the instance")
}

/// Returns whether a project has an instance with this name, in any state.
pub fn has_row(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<bool> {
    let query = "SELECT instances.id FROM instances JOIN projects ON projects.id = project_id
        WHERE projects.name = ? AND instances.name = ?";
    let id: Option<i64> = tx
        .fetch_optional(sqlx::query_scalar(query).bind(project).bind(name))
        .context("find the instance")?;
    Ok(id.is_some())
}

/// Returns the number of instances of a project, in every state, and of one type or of all.
pub fn count(tx: &mut Tx<'_>, project: ProjectId, kind: Option<InstanceKind>) -> Result<u64> {
    let query = "SELECT count(*) FROM instances WHERE project_id = ? AND type = coalesce(?, type)";
    let query = sqlx::query_scalar(query).bind(project).bind(kind.map(|kind| kind as i64));
    tx.fetch_one(query).map(i64::cast_unsigned).context("count the instances")
}

/// Returns the number of instances of each member that has any, by node id.
pub fn counts(tx: &mut Tx<'_>) -> Result<Vec<(MemberId, i64)>> {
    let query = sqlx::query_as("SELECT node_id, count(*) FROM instances GROUP BY node_id");
    tx.fetch_all(query).context("count the instances")
}

/// Stores a new instance in state `Creating`.
///
/// # Errors
/// The name is in use.
pub fn insert(tx: &mut Tx<'_>, new: &New<'_>) -> Result<()> {
    let insert = "INSERT INTO instances (id, project_id, name, node_id, type, architecture, ephemeral, description,
            creation_date, state)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, 0) ON CONFLICT (project_id, name) DO NOTHING";
    let insert = sqlx::query(insert)
        .bind(new.id)
        .bind(new.project)
        .bind(new.name)
        .bind(new.node)
        .bind(new.kind as i64)
        .bind(new.architecture)
        .bind(new.ephemeral)
        .bind(new.description)
        .bind(new.created);
    if tx.execute(insert).context("insert the instance")?.rows_affected() == 0 {
        return Err(Error::conflict(
            "Add instance info to the database: This \"instances\" entry already exists",
        ));
    }
    insert_profiles(tx, new.id, new.profiles)?;
    devices::INSTANCES.insert(tx, new.id.get(), new.id.get(), new.config, new.devices)
}

/// Changes the state of an instance.
///
/// # Errors
/// Not found if the row no longer exists.
pub fn set_state(tx: &mut Tx<'_>, id: InstanceId, state: State) -> Result<()> {
    let update = sqlx::query("UPDATE instances SET state = ? WHERE id = ?");
    let update = tx.execute(update.bind(state as i64).bind(id));
    if update.context("change the state of the instance")?.rows_affected() == 0 {
        return Err(Error::not_found("Instance not found"));
    }
    Ok(())
}

/// Replaces the content of an instance: everything but its id, name, project, owner and state. Devices get ids from
/// `device_id` on.
pub fn update(tx: &mut Tx<'_>, device_id: i64, changed: &Instance, profiles: &[i64]) -> Result<()> {
    let update = sqlx::query("UPDATE instances SET ephemeral = ?, description = ? WHERE id = ?");
    let update = update.bind(changed.ephemeral).bind(&changed.description).bind(changed.id);
    tx.execute(update).context("update the instance")?;
    let delete = sqlx::query("DELETE FROM instances_profiles WHERE instance_id = ?");
    tx.execute(delete.bind(changed.id)).context("delete the old profiles")?;
    insert_profiles(tx, changed.id, profiles)?;
    devices::INSTANCES.replace(tx, changed.id.get(), device_id, &changed.config, &changed.devices)
}

/// Stores the changed devices of an instance. They get ids from `device_id` on.
pub fn set_devices(tx: &mut Tx<'_>, device_id: i64, row: &Instance) -> Result<()> {
    devices::INSTANCES.replace(tx, row.id.get(), device_id, &row.config, &row.devices)
}

/// Gives an instance and its root volume to another member.
pub fn set_owner(tx: &mut Tx<'_>, id: InstanceId, node: MemberId) -> Result<()> {
    for update in [
        "UPDATE instances SET node_id = ? WHERE id = ?",
        "UPDATE storage_volumes SET node_id = ? WHERE id = ?",
    ] {
        tx.execute(sqlx::query(update).bind(node).bind(id)).context("move the instance")?;
    }
    Ok(())
}

/// Sets LXD's id of the architecture of an instance.
pub fn set_architecture(tx: &mut Tx<'_>, id: InstanceId, architecture: i64) -> Result<()> {
    let update = sqlx::query("UPDATE instances SET architecture = ? WHERE id = ?");
    tx.execute(update.bind(architecture).bind(id)).map(drop).context("change the architecture")
}

/// Adds configuration keys to an instance that does not have them.
pub fn add_keys(tx: &mut Tx<'_>, id: InstanceId, keys: &Map) -> Result<()> {
    add_keys_to_each(tx, &BTreeMap::from([(id, keys.clone())]))
}

/// Like [`add_keys`], without a statement for each instance.
pub fn add_keys_to_each(tx: &mut Tx<'_>, all: &BTreeMap<InstanceId, Map>) -> Result<()> {
    let mut rows = Vec::new();
    for (id, keys) in all {
        rows.extend(keys.iter().map(|(key, value)| (id.get(), key.as_str(), value.as_str())));
    }
    insert_keys(tx, "instances_config (instance_id, key, value)", &rows)
}

/// Changes a configuration key in all instances in which it has the value `old`.
pub fn replace_value(tx: &mut Tx<'_>, key: &str, old: &str, new: &str) -> Result<()> {
    let update = sqlx::query("UPDATE instances_config SET value = ? WHERE key = ? AND value = ?");
    tx.execute(update.bind(new).bind(key).bind(old)).map(drop).context("change a key of instances")
}

/// Deletes a configuration key from all instances in which it has a value.
pub fn delete_value(tx: &mut Tx<'_>, key: &str, value: &str) -> Result<()> {
    let delete = sqlx::query("DELETE FROM instances_config WHERE key = ? AND value = ?");
    tx.execute(delete.bind(key).bind(value)).map(drop).context("delete a key of instances")
}

/// Deletes a configuration key of an instance.
pub fn delete_key(tx: &mut Tx<'_>, id: InstanceId, key: &str) -> Result<()> {
    let delete = sqlx::query("DELETE FROM instances_config WHERE instance_id = ? AND key = ?");
    tx.execute(delete.bind(id).bind(key)).map(drop).context("delete a key of an instance")
}

/// Renames an instance.
///
/// # Errors
/// The new name is in use.
pub fn rename(tx: &mut Tx<'_>, id: InstanceId, new: &str) -> Result<()> {
    let update = sqlx::query("UPDATE OR IGNORE instances SET name = ? WHERE id = ?");
    if tx.execute(update.bind(new).bind(id)).context("rename the instance")?.rows_affected() == 0 {
        return Err(Error::conflict(format_args!("Name \"{new}\" already in use")));
    }
    super::sites::forget_point(tx, id.volume())?;
    let update = sqlx::query("UPDATE storage_volumes SET name = ? WHERE id = ?");
    tx.execute(update.bind(new).bind(id)).context("rename the volume").map(drop)
}

/// Deletes all instances of a member.
pub fn delete_on_member(tx: &mut Tx<'_>, node: MemberId) -> Result<()> {
    tx.execute(sqlx::query("DELETE FROM storage_volumes WHERE node_id = ?").bind(node))
        .context("delete the volumes of the member")?;
    tx.execute(sqlx::query("DELETE FROM instances WHERE node_id = ?").bind(node))
        .context("delete the instances of the member")
        .map(drop)
}

/// Deletes the rows of an instance, its volume and its snapshots. Missing rows are ignored.
pub fn delete(tx: &mut Tx<'_>, id: InstanceId) -> Result<()> {
    tx.execute(sqlx::query("DELETE FROM storage_volumes WHERE id = ?").bind(id))
        .context("delete the volume")?;
    tx.execute(sqlx::query("DELETE FROM instances WHERE id = ?").bind(id))
        .context("delete the instance")
        .map(drop)
}

fn insert_profiles(tx: &mut Tx<'_>, instance: InstanceId, profiles: &[i64]) -> Result<()> {
    for (position, profile) in (1i64..).zip(profiles) {
        let insert = "INSERT INTO instances_profiles (instance_id, apply_order, profile_id) VALUES (?, ?, ?)";
        tx.execute(sqlx::query(insert).bind(instance).bind(position).bind(*profile))
            .context("insert the profiles of the instance")?;
    }
    Ok(())
}

fn all<'q>(tx: &mut Tx<'_>, query: impl Select<'q, Output = SqliteRow>) -> Result<Vec<Instance>> {
    tx.fetch_all(query).context("read the instances")?.iter().map(instance).collect()
}

fn instance(row: &SqliteRow) -> Result<Instance> {
    let (config, devices) = devices::read(row, 11)?;
    Ok(Instance {
        id: row.get(0),
        project: row.get(1),
        name: row.get(2),
        node: row.get(3),
        member: row.get(4),
        kind: InstanceKind::from_number(row.get(14)),
        architecture: row.get(5),
        ephemeral: row.get(6),
        description: row.get(7),
        created: row.get(8),
        state: State::of(row.get(9)),
        pool: row.try_get::<Option<String>, _>(13).context("read a column")?.unwrap_or_default(),
        profiles: json(row, 10)?,
        config,
        devices,
    })
}
