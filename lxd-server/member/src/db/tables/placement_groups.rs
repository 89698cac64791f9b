//! Placement groups (`placement_groups`), and the instances and profiles that name them.

use super::instances::State;
use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{InstanceId, MemberId, ProjectId};
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use shared_api::placement::PlacementGroup;
use sqlx::Row;

/// An instance with the key `placement.group`, which may come from a profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grouped {
    pub id: InstanceId,
    pub project: String,
    pub name: String,
    pub node: MemberId,
    /// The value of the key. The group may be missing.
    pub group: String,
    pub created: Timestamp,
    pub state: State,
}

impl Grouped {
    pub fn is_in(&self, group: &PlacementGroup) -> bool {
        self.project == group.project && self.group == group.name
    }
}

/// Returns the groups of a project or of all projects, sorted by project and name, without their users.
pub fn list(tx: &mut Tx<'_>, project: Option<&str>) -> Result<Vec<PlacementGroup>> {
    let query = "SELECT projects.name, placement_groups.name, placement_groups.description, config
        FROM placement_groups JOIN projects ON projects.id = project_id
        WHERE projects.name = ifnull(?, projects.name) ORDER BY 1, 2";
    let rows = tx.fetch_all(sqlx::query(query).bind(project));
    rows.context("read the placement groups")?.iter().map(group).collect()
}

/// Returns the id of the group with this name.
pub fn id(tx: &mut Tx<'_>, project: &str, name: &str) -> Result<Option<i64>> {
    let query =
        "SELECT placement_groups.id FROM placement_groups JOIN projects ON projects.id = project_id
        WHERE projects.name = ? AND placement_groups.name = ?";
    tx.fetch_optional(sqlx::query_scalar(query).bind(project).bind(name))
        .context("find the placement group")
}

/// Returns the instances of a project or of all projects that name a group, including those that are being created.
pub fn instances(tx: &mut Tx<'_>, project: Option<&str>) -> Result<Vec<Grouped>> {
    let query = "SELECT projects.name, instances.name, node_id, coalesce(
            (SELECT value FROM instances_config WHERE instance_id = instances.id AND key = 'placement.group'),
            (SELECT value FROM instances_profiles JOIN profiles_config USING (profile_id)
                WHERE instance_id = instances.id AND key = 'placement.group' ORDER BY apply_order DESC LIMIT 1)),
            instances.id, creation_date, state
        FROM instances CROSS JOIN projects ON projects.id = project_id
        WHERE state != 3 AND projects.name = ifnull(?, projects.name) AND instances.id IN (
            SELECT instance_id FROM instances_config WHERE key = 'placement.group'
            UNION ALL SELECT instance_id FROM profiles_config CROSS JOIN instances_profiles USING (profile_id)
                WHERE key = 'placement.group')
        ORDER BY 1, 2";
    let rows = tx.fetch_all(sqlx::query(query).bind(project));
    Ok(rows.context("read the instances of placement groups")?.iter().map(grouped).collect())
}

/// Returns the sorted names of the profiles that name a group.
pub fn profiles(tx: &mut Tx<'_>, group: &PlacementGroup) -> Result<Vec<String>> {
    let query = "SELECT profiles.name FROM profiles_config
            JOIN profiles ON profiles.id = profile_id JOIN projects ON projects.id = project_id
        WHERE key = 'placement.group' AND value = ? AND projects.name = ? ORDER BY 1";
    tx.fetch_all(sqlx::query_scalar(query).bind(&group.name).bind(&group.project))
        .context("read the profiles of a placement group")
}

/// Stores a new group, or replaces the name and the content of the group with this id.
pub fn store(tx: &mut Tx<'_>, id: i64, project: ProjectId, group: &PlacementGroup) -> Result<()> {
    let insert = "INSERT INTO placement_groups (id, project_id, name, description, config)
        VALUES (?1, ?2, ?3, ?4, ?5) ON CONFLICT (id) DO UPDATE SET name = ?3, description = ?4, config = ?5";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(project)
        .bind(&group.name)
        .bind(&group.description)
        .bind(serde_json::to_string(&group.config).context("write a placement group")?);
    tx.execute(insert).context("store the placement group").map(drop)
}

/// Deletes a group with its reservations.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM placement_groups WHERE id = ?").bind(id);
    tx.execute(delete).context("delete the placement group").map(drop)
}

fn group(row: &SqliteRow) -> Result<PlacementGroup> {
    Ok(PlacementGroup {
        project: row.get(0),
        name: row.get(1),
        description: row.get(2),
        config: json(row, 3)?,
        used_by: Vec::new(),
    })
}

fn grouped(row: &SqliteRow) -> Grouped {
    Grouped {
        project: row.get(0),
        name: row.get(1),
        node: row.get(2),
        group: row.get(3),
        id: row.get(4),
        created: row.get::<&str, _>(5).parse().unwrap_or_default(),
        state: State::of(row.get(6)),
    }
}
