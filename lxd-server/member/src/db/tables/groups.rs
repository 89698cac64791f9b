//! Cluster groups (`cluster_groups`) and their members (`nodes_cluster_groups`).

use crate::db::Tx;
use crate::db::tables::json;
use crate::error::{Error, ErrorContext, Result};
use base::id::MemberId;
use replicated_sqlite::SqliteRow;
use sqlx::{AssertSqlSafe, Row};

/// The id of the group `default`, which always exists.
pub const DEFAULT: i64 = 1;

/// A cluster group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The id, which does not change when the group is renamed.
    pub id: i64,
    /// The unique name.
    pub name: String,
    /// Free text.
    pub description: String,
    /// The names of the members, sorted, without joiners.
    pub members: Vec<String>,
}

const SELECT: &str = "
SELECT id, name, description, (
    SELECT json_group_array(member) FROM (
        SELECT nodes.name AS member FROM nodes JOIN nodes_cluster_groups ON node_id = nodes.id
        WHERE group_id = cluster_groups.id AND state <> 1 ORDER BY nodes.name))
FROM cluster_groups";

/// Returns all groups, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Group>> {
    let query = sqlx::query(AssertSqlSafe(format!("{SELECT} ORDER BY name")));
    tx.fetch_all(query).context("read the cluster groups")?.iter().map(group).collect()
}

/// Returns the group with this name.
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<Group>> {
    let query = sqlx::query(AssertSqlSafe(format!("{SELECT} WHERE name = ?")));
    let row = tx.fetch_optional(query.bind(name)).context("read the cluster group")?;
    row.as_ref().map(group).transpose()
}

/// Stores a new group without members. Fails if the name is in use.
pub fn insert(tx: &mut Tx<'_>, id: i64, name: &str, description: &str) -> Result<()> {
    let insert = "INSERT INTO cluster_groups (id, name, description) VALUES (?, ?, ?)
        ON CONFLICT (name) DO NOTHING";
    let insert = tx.execute(sqlx::query(insert).bind(id).bind(name).bind(description));
    if insert.context("insert the cluster group")?.rows_affected() == 0 {
        return Err(Error::conflict("This cluster group already exists"));
    }
    Ok(())
}

/// Changes the description of a group.
pub fn set_description(tx: &mut Tx<'_>, id: i64, description: &str) -> Result<()> {
    let update = sqlx::query("UPDATE cluster_groups SET description = ? WHERE id = ?");
    tx.execute(update.bind(description).bind(id)).context("update the cluster group").map(drop)
}

/// Renames a group. The new name must not be in use.
pub fn rename(tx: &mut Tx<'_>, id: i64, name: &str) -> Result<()> {
    let update = sqlx::query("UPDATE cluster_groups SET name = ? WHERE id = ?");
    tx.execute(update.bind(name).bind(id)).context("rename the cluster group").map(drop)
}

/// Deletes a group. Fails if it has members or joiners.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let used = "SELECT EXISTS (SELECT 1 FROM nodes_cluster_groups WHERE group_id = ?)";
    let used = tx.fetch_one(sqlx::query_scalar(used).bind(id));
    if used.context("look for the cluster group's members")? {
        return Err(Error::invalid("Only empty cluster groups can be removed"));
    }
    tx.execute(sqlx::query("DELETE FROM cluster_groups WHERE id = ?").bind(id))
        .context("delete the cluster group")
        .map(drop)
}

/// Replaces the members of a group. Joiners stay in it.
pub fn set_members(tx: &mut Tx<'_>, id: i64, nodes: &[MemberId]) -> Result<()> {
    let delete = "DELETE FROM nodes_cluster_groups
        WHERE group_id = ? AND node_id IN (SELECT id FROM nodes WHERE state <> 1)";
    tx.execute(sqlx::query(delete).bind(id)).context("remove members from the cluster group")?;
    for node in nodes {
        add(tx, *node, id)?;
    }
    Ok(())
}

/// Replaces the groups of a member.
pub fn set_groups(tx: &mut Tx<'_>, node: MemberId, groups: &[i64]) -> Result<()> {
    let delete = sqlx::query("DELETE FROM nodes_cluster_groups WHERE node_id = ?");
    tx.execute(delete.bind(node)).context("remove the member from its cluster groups")?;
    for group in groups {
        add(tx, node, *group)?;
    }
    Ok(())
}

/// Adds a new member to the given groups. Groups that no longer exist are ignored. If none of them exists, the member
/// is added to the default group.
pub fn assign(tx: &mut Tx<'_>, node: MemberId, groups: &[i64]) -> Result<()> {
    let mut existing: Vec<i64> = list(tx)?.iter().map(|group| group.id).collect();
    existing.retain(|id| groups.contains(id));
    set_groups(tx, node, if existing.is_empty() { &[DEFAULT] } else { &existing })
}

/// Returns the names of members that are in no group, sorted.
pub fn members_without_group(tx: &mut Tx<'_>) -> Result<Vec<String>> {
    let select = "SELECT name FROM nodes
        WHERE id NOT IN (SELECT node_id FROM nodes_cluster_groups) ORDER BY name";
    tx.fetch_all(sqlx::query_scalar(select)).context("look for members without groups")
}

fn add(tx: &mut Tx<'_>, node: MemberId, group: i64) -> Result<()> {
    let insert = "INSERT OR IGNORE INTO nodes_cluster_groups (node_id, group_id) VALUES (?, ?)";
    tx.execute(sqlx::query(insert).bind(node).bind(group))
        .context("add the member to the cluster group")
        .map(drop)
}

fn group(row: &SqliteRow) -> Result<Group> {
    Ok(Group { id: row.get(0), name: row.get(1), description: row.get(2), members: json(row, 3)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::tables::members::{self, Joiner};
    use crate::db::testing;

    #[tokio::test(flavor = "multi_thread")]
    async fn joiners_are_assigned_to_existing_groups_or_the_default() {
        let db = testing::database().await;
        for (name, groups, expected) in [
            ("n2", &[][..], &["default"][..]),
            ("n3", &[7, 8], &["a", "b"]),
            ("n4", &[7, 9], &["a"]),
            ("n5", &[9], &["default"]),
        ] {
            let joiner =
                Joiner { name: name.to_owned(), address: format!("{name}:8443"), architecture: 2 };
            let write = db.write_idempotent(|tx| {
                if by_name(tx, "a")?.is_none() {
                    insert(tx, 7, "a", "")?;
                    insert(tx, 8, "b", "")?;
                }
                let id = members::accept(tx, &joiner)?;
                assign(tx, id, groups)
            });
            write.await.unwrap();
            let members = db.read(members::list).await.unwrap();
            let joined = members.iter().find(|member| member.name == name).unwrap();
            assert_eq!(joined.groups, expected, "{name}");
        }
        // Joiners are not listed as members, but their groups cannot be deleted.
        let groups = db.read(list).await.unwrap();
        assert!(groups[0].members.is_empty() && groups[0].name == "a", "{groups:?}");
        let error = db.write_idempotent(|tx| delete(tx, 7)).await.unwrap_err();
        assert_eq!(error.message, "Only empty cluster groups can be removed");
        db.write_idempotent(|tx| set_members(tx, 7, &[])).await.unwrap();
        assert_eq!(db.read(members_without_group).await.unwrap(), [""; 0]);
    }
}
