//! The groups of identities (`auth_groups`).

use super::identities::Identity;
use super::json_list;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use sqlx::Row;

/// A group without its members and permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    pub id: i64,
    pub name: String,
    pub description: String,
}

/// Returns all groups, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Group>> {
    let query = sqlx::query("SELECT id, name, description FROM auth_groups ORDER BY name");
    Ok(tx.fetch_all(query).context("read the groups")?.iter().map(group).collect())
}

/// Returns the group with this name.
pub fn find(tx: &mut Tx<'_>, name: &str) -> Result<Option<Group>> {
    let query = sqlx::query("SELECT id, name, description FROM auth_groups WHERE name = ?");
    Ok(tx.fetch_optional(query.bind(name)).context("read the group")?.as_ref().map(group))
}

/// Returns the groups of an identity and those to which its groups at the provider map, sorted by name.
pub fn effective(tx: &mut Tx<'_>, identity: &Identity) -> Result<Vec<Group>> {
    let query = "SELECT id, name, description FROM auth_groups WHERE id IN (
            SELECT group_id FROM identities_auth_groups WHERE identity_id = ?
            UNION ALL SELECT group_id FROM identity_provider_mappings
                JOIN identity_provider_groups AS provided ON provided.id = provider_group_id
                WHERE provided.name IN (SELECT value FROM json_each(?)))
        ORDER BY name";
    let query = sqlx::query(query).bind(identity.id).bind(json_list(&identity.account.groups)?);
    Ok(tx.fetch_all(query).context("read the identity's groups")?.iter().map(group).collect())
}

/// Stores a new group, or replaces the one with its id.
pub fn store(tx: &mut Tx<'_>, group: &Group) -> Result<()> {
    let insert = "INSERT INTO auth_groups (id, name, description) VALUES (?1, ?2, ?3)
        ON CONFLICT (id) DO UPDATE SET name = ?2, description = ?3";
    let insert = sqlx::query(insert).bind(group.id).bind(&group.name).bind(&group.description);
    tx.execute(insert).context("store the group").map(drop)
}

/// Deletes a group with its permissions.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM auth_groups WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the group").map(drop)
}

fn group(row: &SqliteRow) -> Group {
    Group { id: row.get(0), name: row.get(1), description: row.get(2) }
}
