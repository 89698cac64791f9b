//! Repositories for off-site backups (`backup_targets`), and the backups in them that have a flaw (`backup_flaws`).

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::TargetId;
use replicated_sqlite::SqliteRow;
use shared_api::backups::Secrets;
use shared_api::config::Map;
use sqlx::Row;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub id: TargetId,
    pub name: String,
    pub description: String,
    pub url: String,
    /// The id that restic has given the repository.
    pub repository: String,
    pub config: Map,
    pub secrets: Secrets,
}

/// Returns all targets, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Target>> {
    let query = "SELECT id, name, description, url, repository, config, secrets
        FROM backup_targets ORDER BY name";
    let rows = tx.fetch_all(sqlx::query(query)).context("read the backup targets")?;
    rows.iter().map(target).collect()
}

/// Returns the target with this name.
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<Target>> {
    Ok(list(tx)?.into_iter().find(|target| target.name == name))
}

/// Stores a new target, or the description, configuration and secrets of an existing one.
pub fn store(tx: &mut Tx<'_>, target: &Target) -> Result<()> {
    let insert =
        "INSERT INTO backup_targets (id, name, description, url, repository, config, secrets)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
        ON CONFLICT (id) DO UPDATE SET description = ?3, config = ?6, secrets = ?7";
    let insert = sqlx::query(insert)
        .bind(target.id)
        .bind(&target.name)
        .bind(&target.description)
        .bind(&target.url)
        .bind(&target.repository)
        .bind(serde_json::to_string(&target.config).context("write a backup target")?)
        .bind(serde_json::to_string(&target.secrets).context("write a backup target")?);
    tx.execute(insert).context("store the backup target").map(drop)
}

/// Deletes a target with its records. A missing row is ignored.
pub fn delete(tx: &mut Tx<'_>, id: TargetId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM backup_targets WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the backup target").map(drop)
}

/// Returns the warnings about the backups in a target, by the id of the backup.
pub fn flaws(tx: &mut Tx<'_>, id: TargetId) -> Result<Map> {
    let query = sqlx::query("SELECT backup, warning FROM backup_flaws WHERE backup_target_id = ?");
    let rows = tx.fetch_all(query.bind(id)).context("read the warnings about backups")?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Like [`flaws`], for all targets.
pub fn all_flaws(tx: &mut Tx<'_>) -> Result<Map> {
    let query = sqlx::query("SELECT backup, warning FROM backup_flaws");
    let rows = tx.fetch_all(query).context("read the warnings about backups")?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Records a warning about a backup, unless the target was deleted. `backup` is its id or the name of its run.
pub fn add_flaw(tx: &mut Tx<'_>, id: TargetId, backup: &str, warning: &str) -> Result<()> {
    let insert = "INSERT INTO backup_flaws (backup_target_id, backup, warning)
        SELECT id, ?2, ?3 FROM backup_targets WHERE id = ?1 ON CONFLICT DO NOTHING";
    let insert = sqlx::query(insert).bind(id).bind(backup).bind(warning);
    tx.execute(insert).context("store the warning about the backup").map(drop)
}

/// Deletes the warning about a backup, if there is one.
pub fn delete_flaw(tx: &mut Tx<'_>, id: TargetId, backup: &str) -> Result<()> {
    let delete = sqlx::query("DELETE FROM backup_flaws WHERE backup_target_id = ? AND backup = ?");
    tx.execute(delete.bind(id).bind(backup)).context("delete a warning about a backup").map(drop)
}

fn target(row: &SqliteRow) -> Result<Target> {
    Ok(Target {
        id: row.get(0),
        name: row.get(1),
        description: row.get(2),
        url: row.get(3),
        repository: row.get(4),
        config: json(row, 5)?,
        secrets: json(row, 6)?,
    })
}
