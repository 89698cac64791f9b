//! The groups of the identity provider (`identity_provider_groups`), and the groups to which they map.

use super::{json, json_list};
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use sqlx::Row;
use std::collections::BTreeSet;

/// A group of the identity provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderGroup {
    pub id: i64,
    pub name: String,
    /// The names of the groups to which it maps.
    pub groups: BTreeSet<String>,
}

/// Returns all groups of the provider, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<ProviderGroup>> {
    let query = "SELECT id, name, (SELECT json_group_array(auth_groups.name) FROM identity_provider_mappings
            JOIN auth_groups ON auth_groups.id = group_id WHERE provider_group_id = provided.id)
        FROM identity_provider_groups AS provided ORDER BY name";
    let rows = tx.fetch_all(sqlx::query(query)).context("read the identity provider groups")?;
    rows.iter().map(group).collect()
}

/// Stores a new group, or replaces the one with its id.
pub fn store(tx: &mut Tx<'_>, group: &ProviderGroup) -> Result<()> {
    let insert = "INSERT INTO identity_provider_groups (id, name) VALUES (?1, ?2)
        ON CONFLICT (id) DO UPDATE SET name = ?2";
    let insert = sqlx::query(insert).bind(group.id).bind(&group.name);
    tx.execute(insert).context("store the identity provider group")?;

    let delete = sqlx::query("DELETE FROM identity_provider_mappings WHERE provider_group_id = ?");
    tx.execute(delete.bind(group.id)).context("delete the mapped groups")?;

    let insert = "INSERT INTO identity_provider_mappings (provider_group_id, group_id)
        SELECT ?, id FROM auth_groups WHERE name IN (SELECT value FROM json_each(?))";
    let insert = sqlx::query(insert).bind(group.id).bind(json_list(&group.groups)?);
    tx.execute(insert).context("store the mapped groups").map(drop)
}

/// Deletes a group.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM identity_provider_groups WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the identity provider group").map(drop)
}

fn group(row: &SqliteRow) -> Result<ProviderGroup> {
    Ok(ProviderGroup { id: row.get(0), name: row.get(1), groups: json(row, 2)? })
}
