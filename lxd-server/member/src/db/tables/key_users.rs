//! The profiles, instances and custom volumes that set a configuration key.

use super::references::User;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::ProjectId;
use replicated_sqlite::SqliteRow;
use sqlx::Row;

/// The value of a key in one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    pub value: String,
    pub user: User,
    pub project: String,
    pub name: String,
    /// The storage pool of a volume, or empty.
    pub pool: String,
}

/// Returns the values of a key, sorted by project, kind of object and name. Objects that are being deleted are left out.
pub fn list(tx: &mut Tx<'_>, key: &str) -> Result<Vec<Setting>> {
    let query = "SELECT value, 0, projects.name, profiles.name, '', '' FROM profiles_config
            JOIN profiles ON profiles.id = profile_id
            JOIN projects ON projects.id = project_id
        WHERE key = ?1
        UNION SELECT value, 1, projects.name, instances.name, '', '' FROM instances_config
            JOIN instances ON instances.id = instance_id AND instances.state != 3
            JOIN projects ON projects.id = project_id
        WHERE key = ?1
        UNION SELECT value, 2, projects.name, storage_volumes.name, storage_pools.name, nodes.name
        FROM storage_volumes_config
            JOIN storage_volumes ON storage_volumes.id = storage_volume_id AND storage_volumes.state != 3
            JOIN storage_pools ON storage_pools.id = storage_pool_id
            JOIN projects ON projects.id = project_id
            JOIN nodes ON nodes.id = node_id
        WHERE key = ?1
        ORDER BY 3, 2, 4, 5, 6";
    let rows = tx.fetch_all(sqlx::query(query).bind(key)).context("read the users of a key")?;
    Ok(rows.iter().map(setting).collect())
}

/// Changes a key in the instances and profiles of a project in which it has the value `old`.
pub fn replace(tx: &mut Tx<'_>, project: ProjectId, key: &str, old: &str, new: &str) -> Result<()> {
    for update in [
        "UPDATE instances_config SET value = ? WHERE key = ? AND value = ?
            AND instance_id IN (SELECT id FROM instances WHERE project_id = ?)",
        "UPDATE profiles_config SET value = ? WHERE key = ? AND value = ?
            AND profile_id IN (SELECT id FROM profiles WHERE project_id = ?)",
    ] {
        let update = sqlx::query(update).bind(new).bind(key).bind(old).bind(project);
        tx.execute(update).context("change a key of instances and profiles")?;
    }
    Ok(())
}

fn setting(row: &SqliteRow) -> Setting {
    let user = match row.get::<i64, _>(1) {
        0 => User::Profile,
        1 => User::Instance,
        _ => User::Volume(row.get(5)),
    };
    Setting { value: row.get(0), user, project: row.get(2), name: row.get(3), pool: row.get(4) }
}
