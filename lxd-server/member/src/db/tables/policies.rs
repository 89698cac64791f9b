//! Protection policies (`protection_policies`).

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use replicated_sqlite::SqliteRow;
use shared_api::protection::Policy;
use sqlx::Row;

/// Returns all policies, sorted by name, without their users.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Policy>> {
    let query = "SELECT name, description, config FROM protection_policies ORDER BY name";
    tx.fetch_all(sqlx::query(query)).context("read the policies")?.iter().map(policy).collect()
}

/// Returns the policy with this name, without its users.
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<Policy>> {
    let query = "SELECT name, description, config FROM protection_policies WHERE name = ?";
    let row = tx.fetch_optional(sqlx::query(query).bind(name)).context("read the policy")?;
    row.as_ref().map(policy).transpose()
}

/// Returns whether any policy or backup target exists, or a profile, a custom volume or an instance of the member `node`
/// names one or has a schedule of backups.
pub fn are_used(tx: &mut Tx<'_>, node: MemberId) -> Result<bool> {
    let query = "SELECT EXISTS (SELECT 1 FROM protection_policies) OR EXISTS (SELECT 1 FROM backup_targets)
        OR EXISTS (SELECT 1 FROM (SELECT key FROM profiles_config UNION ALL SELECT key FROM storage_volumes_config
                UNION ALL SELECT key FROM instances CROSS JOIN instances_config ON instance_id = id WHERE node_id = ?)
            WHERE key IN ('protect.policy', 'backups.target', 'backups.schedule', 'backups.test.schedule'))";
    tx.fetch_one(sqlx::query_scalar(query).bind(node)).context("look for policies")
}

/// Stores a new policy with this id, or replaces the content of the policy with its name.
pub fn store(tx: &mut Tx<'_>, id: i64, policy: &Policy) -> Result<()> {
    super::preceding::check_keys(tx, &policy.config)?;

    let insert =
        "INSERT INTO protection_policies (id, name, description, config) VALUES (?1, ?2, ?3, ?4)
        ON CONFLICT (name) DO UPDATE SET description = ?3, config = ?4";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(&policy.name)
        .bind(&policy.description)
        .bind(serde_json::to_string(&policy.config).context("write a policy")?);
    tx.execute(insert).context("store the policy").map(drop)
}

/// Deletes a policy. A missing row is ignored.
pub fn delete(tx: &mut Tx<'_>, name: &str) -> Result<()> {
    let delete = sqlx::query("DELETE FROM protection_policies WHERE name = ?").bind(name);
    tx.execute(delete).context("delete the policy").map(drop)
}

fn policy(row: &SqliteRow) -> Result<Policy> {
    let config = json(row, 2)?;
    Ok(Policy { name: row.get(0), description: row.get(1), config, used_by: Vec::new() })
}
