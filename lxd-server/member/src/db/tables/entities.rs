//! The objects on which permissions can be granted: their ids by name, and their present names by id.

use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use shared_api::auth::{EntityType, Object};
use sqlx::{AssertSqlSafe, Row};

/// The name of a stored ACL is its [key](super::scope).
const ACLS: &str = "SELECT id, substr(name, instr(name, '/') + 1) AS name,
        iif(instr(name, '/'), substr(name, 1, instr(name, '/') - 1), 'default') AS project
    FROM networks_acls";

/// Custom volumes, except for those that are being deleted.
const VOLUMES: &str = "SELECT own.id AS id, own.name AS name, projects.name AS project,
        storage_pools.name AS pool, nodes.name AS member,
        EXISTS (SELECT 1 FROM storage_volumes AS other
            WHERE other.storage_pool_id = own.storage_pool_id AND other.node_id IN (SELECT id FROM nodes)
                AND other.project_id = own.project_id AND other.type = 2 AND other.name = own.name
                AND other.id != own.id AND other.state != 3) AS has_namesake
    FROM storage_volumes AS own JOIN projects ON projects.id = own.project_id
        JOIN storage_pools ON storage_pools.id = own.storage_pool_id JOIN nodes ON nodes.id = own.node_id
    WHERE own.type = 2 AND own.state != 3";

/// Returns all objects of a kind, sorted.
pub fn list(tx: &mut Tx<'_>, kind: EntityType) -> Result<Vec<Object>> {
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(select(kind)))).context("list objects")?;

    let mut objects = Vec::from_iter(rows.iter().map(|row| object(kind, row)));
    objects.sort();
    Ok(objects)
}

/// Returns the id of an object.
///
/// # Errors
/// The object does not exist, or several members have such a volume.
pub(super) fn id(tx: &mut Tx<'_>, wanted: &Object) -> Result<i64> {
    let query = format!("SELECT * FROM ({}) WHERE name = ? AND project = ?", select(wanted.kind));
    let query = sqlx::query(AssertSqlSafe(query)).bind(&wanted.name).bind(&wanted.project);
    let mut rows = tx.fetch_all(query).context("find the object of a permission")?;
    if wanted.kind == EntityType::StorageVolume {
        rows.retain(|row| wanted.contains(&object(wanted.kind, row).at(row.get("member"))));
    }

    let url = wanted.url();
    match &rows[..] {
        [row] => Ok(row.get("id")),
        [] => Err(Error::not_found(format_args!("Entity \"{url}\" not found"))),
        _ => Err(Error::invalid(format_args!(
            "Several members have the volume \"{url}\"; specify its location"
        ))),
    }
}

/// Returns a query for all objects of a kind, with the column `id` and those that [`object`] reads.
pub(super) fn select(kind: EntityType) -> String {
    let global = |table, name| format!("SELECT id, {name} AS name, '' AS project FROM {table}");
    let in_project = |table, name| {
        format!(
            "SELECT own.id AS id, own.{name} AS name, projects.name AS project
            FROM {table} AS own JOIN projects ON projects.id = own.project_id"
        )
    };

    match kind {
        EntityType::Server => "SELECT 0 AS id, '' AS name, '' AS project".to_owned(),
        EntityType::Project => global("projects", "name"),
        EntityType::StoragePool => global("storage_pools", "name"),
        EntityType::Certificate => global("certificates", "fingerprint"),
        EntityType::Identity => global("identities", "method || '/' || identifier"),
        EntityType::Group => global("auth_groups", "name"),
        EntityType::IdentityProviderGroup => global("identity_provider_groups", "name"),
        EntityType::Image => in_project("images", "fingerprint"),
        EntityType::ImageAlias => in_project("images_aliases", "name"),
        EntityType::Instance => in_project("instances", "name"),
        EntityType::Network => in_project("networks", "name"),
        EntityType::NetworkAcl => ACLS.to_owned(),
        EntityType::NetworkZone => {
            "SELECT id, name, 'default' AS project FROM networks_zones".to_owned()
        }
        EntityType::PlacementGroup => in_project("placement_groups", "name"),
        EntityType::Profile => in_project("profiles", "name"),
        EntityType::StorageVolume => VOLUMES.to_owned(),
    }
}

/// Returns the object in a row of [`select`].
pub(super) fn object(kind: EntityType, row: &SqliteRow) -> Object {
    if kind != EntityType::StorageVolume {
        return Object::new(kind, row.get("project"), row.get("name"));
    }

    let volume = Object::volume(row.get("project"), row.get("pool"), row.get("name"));
    if row.get("has_namesake") { volume.at(row.get("member")) } else { volume }
}
