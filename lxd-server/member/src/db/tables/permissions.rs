//! The permissions of groups (`auth_groups_permissions`). They name their objects by id, so they survive renames and
//! never apply to a later object with the same name.

use super::{entities, json_list};
use crate::access::Grant;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::VolumeId;
use shared_api::auth::{Entitlement, EntityType};
use sqlx::{AssertSqlSafe, Row};
use std::collections::BTreeSet;

/// Returns the sorted permissions that any of these groups has on existing objects.
pub fn of_groups(tx: &mut Tx<'_>, groups: &BTreeSet<i64>) -> Result<Vec<Grant>> {
    let groups = json_list(groups)?;
    let kinds = "SELECT DISTINCT entity_type FROM auth_groups_permissions
        WHERE group_id IN (SELECT value FROM json_each(?)) ORDER BY 1";
    let kinds: Vec<String> =
        tx.fetch_all(sqlx::query_scalar(kinds).bind(&groups)).context("read the permissions")?;

    // The entity types and entitlements of later releases grant nothing.
    let mut grants = Vec::new();
    for kind in kinds.iter().filter_map(|name| name.parse::<EntityType>().ok()) {
        let query = format!(
            "SELECT DISTINCT entity.*, entitlement
            FROM auth_groups_permissions CROSS JOIN ({}) AS entity ON entity.id = entity_id
            WHERE group_id IN (SELECT value FROM json_each(?)) AND entity_type = ?",
            entities::select(kind)
        );
        let query = sqlx::query(AssertSqlSafe(query)).bind(&groups).bind(kind.name());

        for row in tx.fetch_all(query).context("read the permissions")? {
            if let Ok(entitlement) = Entitlement::find(kind, row.get("entitlement")) {
                grants.push(Grant { object: entities::object(kind, &row), entitlement });
            }
        }
    }

    grants.sort_by(|a, b| (&a.object, &a.entitlement.name).cmp(&(&b.object, &b.entitlement.name)));
    Ok(grants)
}

/// Replaces the permissions of a group.
///
/// # Errors
/// An object does not exist.
pub fn set(tx: &mut Tx<'_>, group: i64, grants: &[Grant]) -> Result<()> {
    let delete = sqlx::query("DELETE FROM auth_groups_permissions WHERE group_id = ?");
    tx.execute(delete.bind(group)).context("delete the permissions")?;

    for Grant { object, entitlement } in grants {
        let insert =
            "INSERT INTO auth_groups_permissions (group_id, entity_type, entity_id, entitlement)
            VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING";
        let insert = sqlx::query(insert)
            .bind(group)
            .bind(object.kind.name())
            .bind(entities::id(tx, object)?)
            .bind(&entitlement.name);
        tx.execute(insert).context("store a permission")?;
    }
    Ok(())
}

/// Deletes the permissions on objects that no longer exist.
pub fn delete_orphans(tx: &mut Tx<'_>) -> Result<()> {
    for kind in EntityType::ALL {
        let delete = format!(
            "DELETE FROM auth_groups_permissions WHERE entity_type = ? AND entity_id NOT IN (SELECT id FROM ({}))",
            entities::select(kind)
        );
        let delete = sqlx::query(AssertSqlSafe(delete)).bind(kind.name());
        tx.execute(delete).context("delete the permissions on deleted objects")?;
    }
    Ok(())
}

/// Transfers the permissions on a moved volume to its copy, which has another id.
pub(super) fn follow(tx: &mut Tx<'_>, original: VolumeId, copy: VolumeId) -> Result<()> {
    let update = "UPDATE OR IGNORE auth_groups_permissions SET entity_id = ?
        WHERE entity_type = ? AND entity_id = ?";
    let update = sqlx::query(update).bind(copy).bind(EntityType::StorageVolume.name());
    tx.execute(update.bind(original)).context("transfer the volume's permissions").map(drop)
}
