//! Objects that exist on every member: storage pools and networks.
//!
//! Each object has a part on every member. Configuration keys belong to the whole object (node 0) or to one part.

use crate::db::Tx;
use crate::db::tables::{json, scope};
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use sqlx::{AssertSqlSafe, Row};

/// The state of an object, or of its part on a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// Defined, but not created yet.
    Pending = 0,
    /// Created.
    Created = 1,
    /// The creation has failed or was interrupted. Members that do not have their part repeat it.
    Errored = 2,
    /// The deletion has begun. Clients see it as errored.
    Deleting = 3,
    /// The creation has begun. Clients see it as pending.
    Creating = 4,
    /// The part was created, but cannot be started. This state is derived from warnings, and never stored.
    Unavailable = 5,
}

impl State {
    /// Returns whether the creation has not ended yet.
    pub const fn is_pending(self) -> bool {
        matches!(self, Self::Pending | Self::Creating)
    }
}

/// A storage pool or a network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The id, which other tables refer to.
    pub id: i64,
    /// The name of a pool, or the key of a network; see [`scope`].
    pub name: String,
    /// Free text.
    pub description: String,
    /// The driver of a pool, or the type of a network.
    pub kind: String,
    /// The state of the whole object.
    pub state: State,
    /// The configuration keys that all members share.
    pub config: Map,
    /// The parts on the members, sorted by member name.
    pub parts: Vec<MemberPart>,
}

/// The part of an object on one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberPart {
    /// The node id of the member.
    pub node: MemberId,
    /// The name of the member.
    pub member: String,
    /// The state of this part.
    pub state: State,
    /// The member-specific configuration keys.
    pub config: Map,
}

/// The members that have not created their parts of a created object.
#[derive(Debug)]
pub struct Absence {
    /// The name of a pool, or the key of a network.
    pub name: String,
    /// The node ids of these members.
    pub nodes: Vec<MemberId>,
}

/// An object to be inserted.
#[derive(Clone, Debug)]
pub struct New<'a> {
    /// A new id; see [`crate::db::new_id`].
    pub id: i64,
    /// The name of a pool, or the key of a network.
    pub name: &'a str,
    /// Free text.
    pub description: &'a str,
    /// The driver of a pool, or the type of a network.
    pub kind: &'a str,
}

/// The tables of one kind of object.
pub struct Tables {
    /// The main table. The other tables have the suffixes `_nodes` and `_config`.
    name: &'static str,
    /// The column of the other tables that refers to the object.
    key: &'static str,
    /// The SQL expression for [`Object::kind`].
    pub(in crate::db) kind: &'static str,
    /// Whether the objects belong to projects.
    has_projects: bool,
    /// The statement that inserts id, name, description, state and kind, and the name of the project if there is one.
    insert: &'static str,
}

/// The tables of storage pools.
pub const POOLS: Tables = Tables {
    name: "storage_pools",
    key: "storage_pool_id",
    kind: "driver",
    has_projects: false,
    insert: "INSERT INTO storage_pools (id, name, description, state, driver)
        VALUES (?, ?, ?, ?, ?)",
};

/// The tables of networks.
pub const NETWORKS: Tables = Tables {
    name: "networks",
    key: "network_id",
    kind: "CASE type WHEN 0 THEN 'bridge' WHEN 1 THEN 'macvlan' WHEN 2 THEN 'sriov'
        WHEN 3 THEN 'ovn' WHEN 4 THEN 'physical' ELSE '' END",
    has_projects: true,
    insert: "INSERT INTO networks (id, name, description, state, type, project_id)
        VALUES (?, ?, ?, ?, CASE ? WHEN 'bridge' THEN 0 WHEN 'macvlan' THEN 1 WHEN 'sriov' THEN 2
            WHEN 'ovn' THEN 3 ELSE 4 END, (SELECT id FROM projects WHERE name = ?))",
};

/// The SQL expression for the key of a row of `networks`.
pub(super) const NETWORK_KEY: &str = "CASE networks.project_id WHEN 1 THEN networks.name
    ELSE (SELECT name FROM projects WHERE id = networks.project_id) || '/' || networks.name END";

/// The SQL condition for a row of `networks` that is a logical network.
pub(super) const IS_LOGICAL: &str = "networks.type = 3";

impl Object {
    /// Returns the part on a member.
    pub fn part(&self, node: MemberId) -> Option<&MemberPart> {
        self.parts.iter().find(|part| part.node == node)
    }

    /// Returns the names of the members that have a part.
    pub fn locations(&self) -> Vec<String> {
        self.parts.iter().map(|part| part.member.clone()).collect()
    }

    /// Returns the configuration on a member: the shared and the member-specific keys.
    pub fn config_on(&self, node: MemberId) -> Map {
        let mut config = self.config.clone();
        if let Some(part) = self.part(node) {
            config.extend(part.config.clone());
        }
        config
    }
}

impl Tables {
    /// Returns the node id of a member for each part that it has yet to create, except those of pending objects.
    pub fn missing_parts(&self, tx: &mut Tx<'_>) -> Result<Vec<MemberId>> {
        let Self { name, key, .. } = self;
        let select = format!(
            "SELECT nodes.id FROM {name} AS object, nodes WHERE object.state IN (1, 2) AND NOT EXISTS
                (SELECT 1 FROM {name}_nodes WHERE {key} = object.id AND node_id = nodes.id AND state = 1)"
        );
        tx.fetch_all(sqlx::query_scalar(AssertSqlSafe(select))).context("read the missing parts")
    }

    /// Returns an entry for each created object, even if all members have it.
    pub fn absences(&self, tx: &mut Tx<'_>) -> Result<Vec<Absence>> {
        let Self { name, key, .. } = self;
        let full_name = self.full_name();
        let select = format!(
            "SELECT {full_name}, (SELECT json_group_array(nodes.id) FROM nodes WHERE NOT EXISTS
                (SELECT 1 FROM {name}_nodes AS part WHERE {key} = {name}.id AND node_id = nodes.id AND part.state = 1))
            FROM {name} WHERE state = 1"
        );
        let rows =
            tx.fetch_all(sqlx::query(AssertSqlSafe(select))).context("read the missing parts")?;
        rows.iter().map(|row| Ok(Absence { name: row.get(0), nodes: json(row, 1)? })).collect()
    }

    /// Returns all objects, sorted by name.
    pub fn list(&self, tx: &mut Tx<'_>) -> Result<Vec<Object>> {
        self.list_where(tx, "TRUE")
    }

    /// Returns the objects that meet an SQL condition, sorted by name.
    pub(super) fn list_where(&self, tx: &mut Tx<'_>, condition: &str) -> Result<Vec<Object>> {
        let query = format!("{} WHERE {condition} ORDER BY 2", self.select());
        let query = sqlx::query(AssertSqlSafe(query));
        tx.fetch_all(query)
            .context(format_args!("read {}", self.name))?
            .iter()
            .map(object)
            .collect()
    }

    /// Returns the object with this name.
    pub fn by_name(&self, tx: &mut Tx<'_>, name: &str) -> Result<Option<Object>> {
        let query = format!("{} WHERE name = ? AND {} = ?", self.select(), self.full_name());
        tx.fetch_optional(sqlx::query(AssertSqlSafe(query)).bind(scope::name_of(name)).bind(name))
            .context(format_args!("read {}", self.name))?
            .as_ref()
            .map(object)
            .transpose()
    }

    /// Stores a new pending object without parts. Its name must not be in use.
    pub fn insert(&self, tx: &mut Tx<'_>, new: &New<'_>) -> Result<()> {
        let (project, name) = scope::split(new.name);
        let insert = sqlx::query(self.insert)
            .bind(new.id)
            .bind(name)
            .bind(new.description)
            .bind(State::Pending as i64)
            .bind(new.kind);
        let insert = if self.has_projects { insert.bind(project) } else { insert };
        tx.execute(insert).context(format_args!("insert into {}", self.name))?;
        Ok(())
    }

    /// Replaces the description.
    pub fn set_description(&self, tx: &mut Tx<'_>, id: i64, description: &str) -> Result<()> {
        let update = format!("UPDATE {} SET description = ? WHERE id = ?", self.name);
        let update = sqlx::query(AssertSqlSafe(update)).bind(description).bind(id);
        tx.execute(update).context(format_args!("update {}", self.name))?;
        Ok(())
    }

    /// Changes the name, which must not be in use. A network stays in its project.
    pub fn rename(&self, tx: &mut Tx<'_>, id: i64, name: &str) -> Result<()> {
        let update = format!("UPDATE {} SET name = ? WHERE id = ?", self.name);
        let update = sqlx::query(AssertSqlSafe(update)).bind(scope::name_of(name)).bind(id);
        tx.execute(update).context(format_args!("update {}", self.name))?;
        Ok(())
    }

    /// Sets the state of the whole object.
    pub fn set_state(&self, tx: &mut Tx<'_>, id: i64, state: State) -> Result<()> {
        let update = format!("UPDATE {} SET state = ? WHERE id = ?", self.name);
        let update = sqlx::query(AssertSqlSafe(update)).bind(state as i64).bind(id);
        tx.execute(update).context(format_args!("update {}", self.name))?;
        Ok(())
    }

    /// Sets the state of an object after its creation, unless it is already created or its deletion has begun.
    pub fn end_creation(&self, tx: &mut Tx<'_>, id: i64, state: State) -> Result<()> {
        let select = format!("SELECT state FROM {} WHERE id = ?", self.name);
        let found = tx.fetch_optional(sqlx::query_scalar(AssertSqlSafe(select)).bind(id));
        match found.context(format_args!("read {}", self.name))?.map(self::state) {
            Some(State::Creating | State::Errored) => self.set_state(tx, id, state),
            _ => Ok(()),
        }
    }

    /// Adds the part of a member, or sets its state.
    pub fn set_part(&self, tx: &mut Tx<'_>, id: i64, node: MemberId, state: State) -> Result<()> {
        let insert = format!(
            "INSERT INTO {name}_nodes ({key}, node_id, state) VALUES (?, ?, ?)
            ON CONFLICT ({key}, node_id) DO UPDATE SET state = excluded.state",
            name = self.name,
            key = self.key
        );
        let insert = sqlx::query(AssertSqlSafe(insert)).bind(id).bind(node);
        tx.execute(insert.bind(state as i64)).context(format_args!("write {}_nodes", self.name))?;
        Ok(())
    }

    /// Removes the part of a member and its keys.
    pub fn remove_part(&self, tx: &mut Tx<'_>, id: i64, node: MemberId) -> Result<()> {
        let Self { name, key, .. } = self;
        for table in ["nodes", "config"] {
            let delete = format!("DELETE FROM {name}_{table} WHERE {key} = ? AND node_id = ?");
            let delete = sqlx::query(AssertSqlSafe(delete)).bind(id).bind(node);
            tx.execute(delete).context(format_args!("delete from {name}_{table}"))?;
        }
        Ok(())
    }

    /// Replaces the shared keys (node 0) or those of one member. Keys with empty values are left out.
    pub fn set_config(&self, tx: &mut Tx<'_>, id: i64, node: MemberId, config: &Map) -> Result<()> {
        super::preceding::check_keys(tx, config)?;

        let name = self.name;
        let key = self.key;
        let delete = format!("DELETE FROM {name}_config WHERE {key} = ? AND node_id = ?");
        let delete = sqlx::query(AssertSqlSafe(delete)).bind(id).bind(node);
        tx.execute(delete).context(format_args!("delete from {name}_config"))?;
        for (config_key, value) in config.iter().filter(|(_, value)| !value.is_empty()) {
            let insert = format!(
                "INSERT INTO {name}_config ({key}, node_id, key, value) VALUES (?, ?, ?, ?)"
            );
            let insert = sqlx::query(AssertSqlSafe(insert)).bind(id).bind(node);
            tx.execute(insert.bind(config_key).bind(value))
                .context(format_args!("insert into {name}_config"))?;
        }
        Ok(())
    }

    /// Sets or removes one of a member's keys.
    pub fn set_key(
        &self,
        tx: &mut Tx<'_>,
        id: i64,
        node: MemberId,
        key: &str,
        value: Option<String>,
    ) -> Result<()> {
        let name = self.name;
        let column = self.key;
        let change = match value {
            Some(_) => format!(
                "INSERT OR REPLACE INTO {name}_config ({column}, node_id, key, value)
                VALUES (?, ?, ?, ?)"
            ),
            None => {
                format!("DELETE FROM {name}_config WHERE {column} = ? AND node_id = ? AND key = ?")
            }
        };
        let change = sqlx::query(AssertSqlSafe(change)).bind(id).bind(node).bind(key);
        let change = match value {
            Some(value) => change.bind(value),
            None => change,
        };
        tx.execute(change).context(format_args!("change {name}_config"))?;
        Ok(())
    }

    /// Deletes an object with all its parts and keys.
    pub fn delete(&self, tx: &mut Tx<'_>, id: i64) -> Result<()> {
        let delete = AssertSqlSafe(format!("DELETE FROM {} WHERE id = ?", self.name));
        tx.execute(sqlx::query(delete).bind(id))
            .context(format_args!("delete from {}", self.name))?;
        Ok(())
    }

    /// Returns the SQL expression for [`Object::name`].
    const fn full_name(&self) -> &'static str {
        if self.has_projects { NETWORK_KEY } else { "name" }
    }

    fn select(&self) -> String {
        let Self { name, key, kind, .. } = self;
        let full_name = self.full_name();
        format!(
            "SELECT id, {full_name}, description, {kind}, state,
                (SELECT json_group_array(json_object('node', node_id, 'member', nodes.name,
                    'state', {name}_nodes.state) ORDER BY nodes.name)
                FROM {name}_nodes JOIN nodes ON nodes.id = node_id WHERE {key} = {name}.id),
                (SELECT json_group_array(json_array(node_id, key, value))
                FROM {name}_config WHERE {key} = {name}.id)
            FROM {name}"
        )
    }
}

fn object(row: &SqliteRow) -> Result<Object> {
    let parts: Vec<PartRow> = json(row, 5)?;
    let keys: Vec<(MemberId, String, String)> = json(row, 6)?;
    let mut object = Object {
        id: row.get(0),
        name: row.get(1),
        description: row.get(2),
        kind: row.get(3),
        state: state(row.get(4)),
        config: Map::new(),
        parts: parts.into_iter().map(PartRow::into_part).collect(),
    };
    for (node, key, value) in keys {
        if node == MemberId::NONE {
            object.config.insert(key, value);
        } else if let Some(part) = object.parts.iter_mut().find(|part| part.node == node) {
            part.config.insert(key, value);
        }
    }
    Ok(object)
}

fn state(number: i64) -> State {
    match number {
        0 => State::Pending,
        1 => State::Created,
        3 => State::Deleting,
        4 => State::Creating,
        _ => State::Errored,
    }
}

/// A part in the JSON that the query aggregates.
#[derive(Deserialize)]
struct PartRow {
    node: MemberId,
    member: String,
    state: i64,
}

impl PartRow {
    fn into_part(self) -> MemberPart {
        let Self { node, member, state: number } = self;
        MemberPart { node, member, state: state(number), config: Map::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::testing;

    fn map(pairs: &[(&str, &str)]) -> Map {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[tokio::test]
    async fn a_restored_backup_does_not_continue_deletions() {
        let db = testing::database().await;
        for (tables, kind) in [(&POOLS, "dir"), (&NETWORKS, "bridge")] {
            let restored = db.write_idempotent(|tx| {
                tables.insert(tx, &New { id: 7, name: "one", description: "", kind })?;
                tables.set_state(tx, 7, State::Deleting)?;
                crate::db::backup::keep_data(tx)?;
                tables.by_name(tx, "one")
            });
            assert_eq!(restored.await.unwrap().unwrap().state, State::Errored);
        }
    }

    async fn check_lifecycle(tables: &'static Tables, kind: &'static str) {
        let db = testing::database().await;
        let new = &New { id: 7, name: "one", description: "text", kind };
        let all = &map(&[("user.a", "1"), ("user.b", "")]);
        let own = &map(&[("source", "/x")]);
        let write = db.write_idempotent(|tx| {
            tables.insert(tx, new)?;
            tables.set_config(tx, 7, MemberId::NONE, all)?;
            tables.set_part(tx, 7, MemberId::new(1), State::Pending)?;
            tables.set_config(tx, 7, MemberId::new(1), own)
        });
        write.await.unwrap();
        let stored = db.read(|tx| tables.by_name(tx, "one")).await.unwrap().unwrap();
        let part = MemberPart {
            node: MemberId::new(1),
            member: "none".to_owned(),
            state: State::Pending,
            config: own.clone(),
        };
        let expected = Object {
            id: 7,
            name: "one".to_owned(),
            description: "text".to_owned(),
            kind: kind.to_owned(),
            state: State::Pending,
            config: map(&[("user.a", "1")]),
            parts: vec![part],
        };
        assert_eq!(stored, expected);
        assert_eq!(stored.config_on(MemberId::new(1)), map(&[("source", "/x"), ("user.a", "1")]));

        let change = db.write_idempotent(|tx| {
            tables.set_state(tx, 7, State::Created)?;
            tables.set_part(tx, 7, MemberId::new(1), State::Created)?;
            tables.set_description(tx, 7, "new")?;
            tables.set_config(tx, 7, MemberId::NONE, &Map::new())
        });
        change.await.unwrap();
        let list = db.read(|tx| tables.list(tx)).await.unwrap();
        assert_eq!(list.len(), 1);
        assert_eq!((list[0].state, list[0].parts[0].state), (State::Created, State::Created));
        assert_eq!((list[0].description.as_str(), &list[0].config), ("new", &Map::new()));

        db.write_idempotent(|tx| tables.delete(tx, 7)).await.unwrap();
        assert_eq!(db.read(|tx| tables.list(tx)).await.unwrap(), []);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn pools_are_stored_changed_and_deleted() {
        check_lifecycle(&POOLS, "dir").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn networks_of_each_type_are_stored_changed_and_deleted() {
        for kind in ["bridge", "macvlan", "sriov", "ovn", "physical"] {
            check_lifecycle(&NETWORKS, kind).await;
        }
    }
}
