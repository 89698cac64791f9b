//! The users of storage pools, networks and profiles.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::ProjectId;
use sqlx::AssertSqlSafe;

/// The kind of an object that uses another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum User {
    Profile,
    Instance,
    /// A custom volume, which is on this member.
    Volume(String),
}

/// A reference from a profile, an instance or a volume to another object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The name of the pool, network or profile.
    pub target: String,
    pub user: User,
    /// The name of the user.
    pub name: String,
    /// The project of the user.
    pub project: String,
}

/// Returns the references to storage pools: from disk devices of profiles, and from instances and custom volumes that are
/// stored in a pool.
pub fn pools(tx: &mut Tx<'_>) -> Result<Vec<Reference>> {
    let profiles = devices("profiles", "profile", "type = 2 AND key = 'pool'");
    let instances = "SELECT storage_pools.name, 1, instances.name, projects.name, projects.id, ''
        FROM storage_volumes
            JOIN storage_pools ON storage_pools.id = storage_pool_id
            JOIN instances ON instances.id = storage_volumes.id
            JOIN projects ON projects.id = instances.project_id";
    let volumes =
        "SELECT storage_pools.name, 2, storage_volumes.name, projects.name, projects.id, nodes.name
        FROM storage_volumes
            JOIN storage_pools ON storage_pools.id = storage_pool_id
            JOIN projects ON projects.id = project_id
            JOIN nodes ON nodes.id = node_id
        WHERE type = 2";
    read(tx, &format!("{profiles} UNION {instances} UNION {volumes}"))
}

/// Returns the references from network devices to networks, by `network` or `parent`.
pub fn networks(tx: &mut Tx<'_>) -> Result<Vec<Reference>> {
    let condition = "type = 1 AND key IN ('network', 'parent')";
    let profiles = devices("profiles", "profile", condition);
    let instances = devices("instances", "instance", condition);
    read(tx, &format!("{profiles} UNION {instances}"))
}

/// Returns the references to the profiles of a project, also from instances of other projects.
pub fn profiles(tx: &mut Tx<'_>, project: ProjectId) -> Result<Vec<Reference>> {
    let query = format!(
        "SELECT profiles.name, 1, instances.name, projects.name, projects.id, ''
        FROM instances_profiles
            JOIN profiles ON profiles.id = profile_id AND profiles.project_id = {project}
            JOIN instances ON instances.id = instance_id
            JOIN projects ON projects.id = instances.project_id"
    );
    read(tx, &query)
}

/// Returns the query for references from the devices of profiles or instances.
fn devices(table: &str, column: &str, condition: &str) -> String {
    let user = i64::from(table == "instances");
    format!(
        "SELECT value, {user}, {table}.name, projects.name, projects.id, ''
        FROM {table}_devices_config
            JOIN {table}_devices ON {table}_devices.id = {column}_device_id
            JOIN {table} ON {table}.id = {column}_id
            JOIN projects ON projects.id = project_id
        WHERE {table}_devices.{condition}"
    )
}

/// Runs a query, sorted by the users.
fn read(tx: &mut Tx<'_>, query: &str) -> Result<Vec<Reference>> {
    let query = AssertSqlSafe(format!("{query} ORDER BY 5, 2, 3, 6"));
    let rows: Vec<(String, i64, String, String, i64, String)> =
        tx.fetch_all(sqlx::query_as(query)).context("read references")?;
    let reference = |(target, user, name, project, _, member)| {
        let user = match user {
            0 => User::Profile,
            1 => User::Instance,
            _ => User::Volume(member),
        };
        Reference { target, user, name, project }
    };
    Ok(rows.into_iter().map(reference).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::tables::profiles::{Profile, insert};
    use crate::db::tables::projects::DEFAULT;
    use crate::db::testing;
    use shared_api::config::{Devices, Map};

    #[tokio::test(flavor = "multi_thread")]
    async fn references_of_profiles_are_found() {
        let db = testing::database().await;
        let device = |pairs: &[(&str, &str)]| -> Map {
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
        };
        let root = device(&[("type", "disk"), ("path", "/"), ("pool", "local")]);
        let eth0 = device(&[("type", "nic"), ("nictype", "bridged"), ("parent", "lxdbr0")]);
        let devices = Devices::from([("eth0".to_owned(), eth0), ("root".to_owned(), root)]);
        let new = &Profile { name: "web".to_owned(), devices, ..Profile::default() };
        db.write_idempotent(|tx| insert(tx, DEFAULT, 50, new)).await.unwrap();
        let reference = |target: &str| {
            let [target, name, project] = [target, "web", "default"].map(str::to_owned);
            vec![Reference { target, user: User::Profile, name, project }]
        };
        assert_eq!(db.read(pools).await.unwrap(), reference("local"));
        assert_eq!(db.read(networks).await.unwrap(), reference("lxdbr0"));
        assert_eq!(db.read(|tx| profiles(tx, DEFAULT)).await.unwrap(), []);
    }
}
