//! The routes of ingresses (`ingress_routes`). Lists are sorted by ingress, host and path.

use super::{json, json_list};
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{InstanceId, ProjectId};
use replicated_sqlite::{Changed, Rows, SqliteRow};
use shared_api::config::route::RouteName;
use shared_api::ingress::Route;
use sqlx::{AssertSqlSafe, Row};
use std::collections::BTreeSet;

/// A route with its secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct StoredRoute {
    pub id: i64,
    pub ingress_id: i64,
    pub project_id: ProjectId,
    /// The smallest number from 0 that was free in the ingress when the route was added.
    pub slot: u32,
    pub name: RouteName,
    pub route: Route,
}

/// The routes that some changes of the database concern.
pub struct Changes {
    /// Their ids, or `None` for all routes.
    pub ids: Option<BTreeSet<i64>>,
    /// Those among them that exist.
    pub present: Vec<StoredRoute>,
}

/// Returns the routes of all ingresses.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<StoredRoute>> {
    all(tx.fetch_all(sqlx::query(select("true"))).context(READ)?)
}

/// Returns the changed routes. A change of an ingress or a project concerns all, because routes have their names.
pub fn changed(tx: &mut Tx<'_>, changed: &Changed) -> Result<Changes> {
    let mut everything = || Ok(Changes { ids: None, present: list(tx)? });
    let Changed::Tables(tables) = changed else { return everything() };

    let mut ids = BTreeSet::new();
    for (table, rows) in tables {
        match rows {
            Rows::Keys(keys) if table == "ingress_routes" => ids.extend(keys),
            _ => return everything(),
        }
    }

    let query = sqlx::query(select("ingress_routes.id IN (SELECT value FROM json_each(?))"));
    let present = all(tx.fetch_all(query.bind(json_list(&ids)?)).context(READ)?)?;
    Ok(Changes { ids: Some(ids), present })
}

/// Returns the routes of an ingress.
pub fn of_ingress(tx: &mut Tx<'_>, ingress: i64) -> Result<Vec<StoredRoute>> {
    all(tx.fetch_all(sqlx::query(select("ingress_id = ?")).bind(ingress)).context(READ)?)
}

/// Returns the routes of a project on all ingresses.
pub fn of_project(tx: &mut Tx<'_>, project: &str) -> Result<Vec<StoredRoute>> {
    all(tx.fetch_all(sqlx::query(select("projects.name = ?")).bind(project)).context(READ)?)
}

/// Returns the routes of a host name or a wildcard on all ingresses. They belong to one project.
pub fn of_host(tx: &mut Tx<'_>, host: &str) -> Result<Vec<StoredRoute>> {
    all(tx.fetch_all(sqlx::query(select("host = ?")).bind(host)).context(READ)?)
}

/// Returns the routes that have an instance among their backends.
pub fn to_instance(tx: &mut Tx<'_>, project: &str, instance: &str) -> Result<Vec<StoredRoute>> {
    let query = select(
        "projects.name = ?
        AND EXISTS (SELECT 1 FROM json_each(backends) WHERE json_extract(value, '$.instance') = ?)",
    );
    all(tx.fetch_all(sqlx::query(query).bind(project).bind(instance)).context(READ)?)
}

/// Returns the instances that are backends on the ingress with this name.
pub fn backends(tx: &mut Tx<'_>, ingress: &str) -> Result<Vec<InstanceId>> {
    let query = "SELECT DISTINCT instances.id
        FROM ingress_routes JOIN ingresses ON ingresses.id = ingress_id JOIN json_each(backends)
        JOIN instances ON instances.project_id = ingress_routes.project_id
            AND instances.name = json_extract(value, '$.instance')
        WHERE ingresses.name = ?";
    tx.fetch_all(sqlx::query_scalar(query).bind(ingress)).context(READ)
}

/// Returns the routes that have the key `access.service`.
pub fn with_service(tx: &mut Tx<'_>) -> Result<Vec<StoredRoute>> {
    let query = select("json_extract(ingress_routes.config, '$.\"access.service\"') IS NOT NULL");
    all(tx.fetch_all(sqlx::query(query)).context(READ)?)
}

/// Returns the route with this name, in any project.
pub fn by_name(tx: &mut Tx<'_>, ingress: i64, name: &RouteName) -> Result<Option<StoredRoute>> {
    let query = sqlx::query(select("host = ? AND ingress_id = ? AND path = ?"));
    let row = tx.fetch_optional(query.bind(name.host()).bind(ingress).bind(name.path()));
    row.context(READ)?.as_ref().map(read).transpose()
}

/// Returns the names of the ingresses on which a project has routes.
pub fn ingresses_of(tx: &mut Tx<'_>, project: ProjectId) -> Result<Vec<String>> {
    let query = "SELECT name FROM ingresses
        WHERE id IN (SELECT ingress_id FROM ingress_routes WHERE project_id = ?) ORDER BY name";
    tx.fetch_all(sqlx::query_scalar(query).bind(project)).context(READ)
}

/// Returns the number of a project's routes.
pub fn count(tx: &mut Tx<'_>, project: ProjectId) -> Result<u32> {
    let query = sqlx::query_scalar("SELECT count(*) FROM ingress_routes WHERE project_id = ?");
    tx.fetch_one(query.bind(project)).context("count the routes")
}

/// Returns the smallest slot that no route of an ingress has.
pub fn free_slot(tx: &mut Tx<'_>, ingress: i64) -> Result<u32> {
    // The first case avoids a lookup for each route while the slots have no gap.
    let query = "WITH used AS NOT MATERIALIZED (SELECT slot FROM ingress_routes WHERE ingress_id = ?1)
        SELECT CASE
            WHEN (SELECT count(*) FROM used) = (SELECT max(slot) + 1 FROM used) THEN (SELECT max(slot) + 1 FROM used)
            WHEN NOT EXISTS (SELECT 1 FROM used WHERE slot = 0) THEN 0
            ELSE (SELECT slot + 1 FROM used AS this
                WHERE NOT EXISTS (SELECT 1 FROM used WHERE slot = this.slot + 1) ORDER BY slot LIMIT 1)
        END";
    tx.fetch_one(sqlx::query_scalar(query).bind(ingress)).context("find a slot for the route")
}

/// Stores a new route, or replaces the content of the one with the same id.
pub fn store(tx: &mut Tx<'_>, stored: &StoredRoute) -> Result<()> {
    let insert = "INSERT INTO ingress_routes
            (id, ingress_id, project_id, host, path, slot, description, backends, config)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
        ON CONFLICT (id) DO UPDATE SET description = ?7, backends = ?8, config = ?9";
    let insert = sqlx::query(insert)
        .bind(stored.id)
        .bind(stored.ingress_id)
        .bind(stored.project_id)
        .bind(stored.name.host())
        .bind(stored.name.path())
        .bind(stored.slot)
        .bind(&stored.route.description)
        .bind(serde_json::to_string(&stored.route.backends).context("write a route")?)
        .bind(serde_json::to_string(&stored.route.config).context("write a route")?);
    tx.execute(insert).context("store the route").map(drop)
}

pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM ingress_routes WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the route").map(drop)
}

const READ: &str = "read the routes";

fn select(condition: &str) -> AssertSqlSafe<String> {
    AssertSqlSafe(format!(
        "SELECT ingress_routes.id, ingress_id, project_id, slot, host || path, ingress_routes.description, backends,
            ingress_routes.config, ingresses.name, projects.name
        FROM ingress_routes JOIN ingresses ON ingresses.id = ingress_id JOIN projects ON projects.id = project_id
        WHERE {condition} ORDER BY ingresses.name, host, path"
    ))
}

fn all(rows: Vec<SqliteRow>) -> Result<Vec<StoredRoute>> {
    rows.into_iter().map(|row| read(&row)).collect()
}

fn read(row: &SqliteRow) -> Result<StoredRoute> {
    let route = Route {
        name: row.get(4),
        description: row.get(5),
        backends: json(row, 6)?,
        config: json(row, 7)?,
        ingress: row.get(8),
        project: row.get(9),
    };

    Ok(StoredRoute {
        id: row.get(0),
        ingress_id: row.get(1),
        project_id: row.get(2),
        slot: row.get(3),
        name: route.name.parse().context("read the name of a route")?,
        route,
    })
}
