//! Links to other sites (`cluster_links`).

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use shared_api::config::Map;
use sqlx::Row;

/// A link. It has no `Debug`, because of its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct StoredLink {
    pub id: i64,
    pub name: String,
    pub description: String,
    pub config: Map,
    /// The proof with which each site connects to the other one, or that of the unused token.
    pub secret: String,
    /// The end of the token, as long as the other site has not used it.
    pub expires_at: Option<Timestamp>,
}

/// Returns all links, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<StoredLink>> {
    let query = "SELECT id, name, description, config, secret, expires_at
        FROM cluster_links ORDER BY name";
    let rows = tx.fetch_all(sqlx::query(query)).context("read the cluster links")?;
    rows.iter().map(link).collect()
}

/// Returns the link with this name.
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<StoredLink>> {
    Ok(list(tx)?.into_iter().find(|link| link.name == name))
}

/// Stores a new link, or replaces the one with its id.
pub fn store(tx: &mut Tx<'_>, link: &StoredLink) -> Result<()> {
    let insert = "INSERT INTO cluster_links (id, name, description, config, secret, expires_at)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6)
        ON CONFLICT (id) DO UPDATE SET name = ?2, description = ?3, config = ?4, secret = ?5, expires_at = ?6";
    let insert = sqlx::query(insert)
        .bind(link.id)
        .bind(&link.name)
        .bind(&link.description)
        .bind(serde_json::to_string(&link.config).context("write a cluster link")?)
        .bind(&link.secret)
        .bind(link.expires_at.map(|date| date.to_string()));
    tx.execute(insert).context("store the cluster link").map(drop)
}

/// Deletes a link.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM cluster_links WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the cluster link").map(drop)
}

fn link(row: &SqliteRow) -> Result<StoredLink> {
    let expires_at = row.get::<Option<&str>, _>(5).map(str::parse).transpose();
    Ok(StoredLink {
        id: row.get(0),
        name: row.get(1),
        description: row.get(2),
        config: json(row, 3)?,
        secret: row.get(4),
        expires_at: expires_at.context("read a cluster link")?,
    })
}
