//! Projects (`projects` and `projects_config`).

use crate::db::Tx;
use crate::db::tables::{insert_keys, json};
use crate::error::{Error, ErrorContext, Result};
use base::id::ProjectId;
use replicated_sqlite::SqliteRow;
use shared_api::config::Map;
use sqlx::{AssertSqlSafe, Row};

/// The id of the project `default`, which always exists.
pub const DEFAULT: ProjectId = ProjectId::new(1);

/// A project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Project {
    /// The id, which does not change when the project is renamed.
    pub id: ProjectId,
    /// The unique name.
    pub name: String,
    /// Free text.
    pub description: String,
    /// The configuration keys.
    pub config: Map,
}

const SELECT: &str = "
SELECT id, name, description,
    (SELECT json_group_object(key, value) FROM projects_config WHERE project_id = id)
FROM projects";

/// Returns all projects, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Project>> {
    let query = sqlx::query(AssertSqlSafe(format!("{SELECT} ORDER BY name")));
    tx.fetch_all(query).context("read the projects")?.iter().map(project).collect()
}

/// Returns the project with this name.
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<Project>> {
    let query = sqlx::query(AssertSqlSafe(format!("{SELECT} WHERE name = ?")));
    let row = tx.fetch_optional(query.bind(name)).context("read the project")?;
    row.as_ref().map(project).transpose()
}

/// Returns the id of the project with this name.
pub fn id(tx: &mut Tx<'_>, name: &str) -> Result<Option<ProjectId>> {
    let query = sqlx::query_scalar("SELECT id FROM projects WHERE name = ?").bind(name);
    tx.fetch_optional(query).context("find the project")
}

/// Stores a new project without profiles.
///
/// # Errors
/// The name is in use.
pub fn insert(tx: &mut Tx<'_>, new: &Project) -> Result<()> {
    let insert = "INSERT INTO projects (id, name, description) VALUES (?, ?, ?)
        ON CONFLICT (name) DO NOTHING";
    let insert = sqlx::query(insert).bind(new.id).bind(&new.name).bind(&new.description);
    let done = tx.execute(insert).context("insert the project")?;
    if done.rows_affected() == 0 {
        let text = "Failed adding database record: This \"projects\" entry already exists";
        return Err(Error::conflict(text));
    }
    insert_config(tx, new.id, &new.config)
}

/// Replaces the description and the keys of the project with this id.
pub fn update(tx: &mut Tx<'_>, changed: &Project) -> Result<()> {
    let update = sqlx::query("UPDATE projects SET description = ? WHERE id = ?");
    tx.execute(update.bind(&changed.description).bind(changed.id)).context("update the project")?;
    let delete = sqlx::query("DELETE FROM projects_config WHERE project_id = ?").bind(changed.id);
    tx.execute(delete).context("delete the project's keys")?;
    insert_config(tx, changed.id, &changed.config)
}

/// Renames a project. The new name must not be in use.
pub fn rename(tx: &mut Tx<'_>, id: ProjectId, new: &str) -> Result<()> {
    let update = sqlx::query("UPDATE projects SET name = ? WHERE id = ?").bind(new).bind(id);
    tx.execute(update).context("rename the project").map(drop)
}

/// Returns whether a project has instances, images or custom volumes.
pub fn has_data(tx: &mut Tx<'_>, id: ProjectId) -> Result<bool> {
    let query = "SELECT EXISTS (SELECT 1 FROM instances WHERE project_id = ?1)
        OR EXISTS (SELECT 1 FROM images WHERE project_id = ?1)
        OR EXISTS (SELECT 1 FROM storage_volumes WHERE project_id = ?1)";
    tx.fetch_one(sqlx::query_scalar(query).bind(id)).context("look for instances of the project")
}

/// Deletes a project with its profiles, and removes it from certificates and tokens.
pub fn delete(tx: &mut Tx<'_>, id: ProjectId) -> Result<()> {
    tx.execute(sqlx::query("DELETE FROM projects WHERE id = ?").bind(id))
        .context("delete the project")
        .map(drop)
}

fn insert_config(tx: &mut Tx<'_>, id: ProjectId, config: &Map) -> Result<()> {
    super::preceding::check_keys(tx, config)?;
    let rows: Vec<_> =
        config.iter().map(|(key, value)| (id.get(), key.as_str(), value.as_str())).collect();
    insert_keys(tx, "projects_config (project_id, key, value)", &rows)
}

fn project(row: &SqliteRow) -> Result<Project> {
    Ok(Project { id: row.get(0), name: row.get(1), description: row.get(2), config: json(row, 3)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::testing;

    #[tokio::test(flavor = "multi_thread")]
    async fn default_project_exists_in_a_new_database() {
        let db = testing::database().await;
        let all = db.read(list).await.unwrap();
        assert_eq!(all.len(), 1);
        assert_eq!((all[0].id, all[0].name.as_str()), (DEFAULT, "default"));
        assert_eq!(all[0].config["features.profiles"], "true");
        let one = db.read(|tx| by_name(tx, "default")).await.unwrap();
        assert_eq!(one.as_ref(), all.first());
        assert_eq!(db.read(|tx| id(tx, "default")).await.unwrap(), Some(DEFAULT));
        assert_eq!(db.read(|tx| id(tx, "nope")).await.unwrap(), None);
    }
}
