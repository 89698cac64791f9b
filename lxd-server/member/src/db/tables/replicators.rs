//! Replicators (`replicators`). A project has at most one.

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::ProjectId;
use replicated_sqlite::SqliteRow;
use shared_api::sites::Replicator;
use sqlx::Row;

/// Returns the replicators of all projects, sorted by project and without the results of their runs.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Replicator>> {
    let query = "SELECT projects.name, replicators.name, replicators.description, config
        FROM replicators JOIN projects ON projects.id = project_id ORDER BY 1";
    let rows = tx.fetch_all(sqlx::query(query)).context("read the replicators")?;
    rows.iter().map(replicator).collect()
}

/// Returns the replicator of a project.
pub fn of_project(tx: &mut Tx<'_>, project: &str) -> Result<Option<Replicator>> {
    Ok(list(tx)?.into_iter().find(|replicator| replicator.project == project))
}

/// Gives a project a replicator, or replaces its present one.
pub fn store(tx: &mut Tx<'_>, project: ProjectId, replicator: &Replicator) -> Result<()> {
    let insert = "INSERT INTO replicators (project_id, name, description, config)
        VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET name = ?2, description = ?3, config = ?4";
    let insert = sqlx::query(insert)
        .bind(project)
        .bind(&replicator.name)
        .bind(&replicator.description)
        .bind(serde_json::to_string(&replicator.config).context("write a replicator")?);
    tx.execute(insert).context("store the replicator").map(drop)
}

/// Deletes the replicator of a project, if it has one.
pub fn delete(tx: &mut Tx<'_>, project: ProjectId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM replicators WHERE project_id = ?").bind(project);
    tx.execute(delete).context("delete the replicator").map(drop)
}

fn replicator(row: &SqliteRow) -> Result<Replicator> {
    Ok(Replicator {
        project: row.get(0),
        name: row.get(1),
        description: row.get(2),
        config: json(row, 3)?,
        ..Replicator::default()
    })
}
