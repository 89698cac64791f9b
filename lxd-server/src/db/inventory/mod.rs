//! The objects of a database, in the format of the API.
//!
//! The tables of this daemon are nearly those of LXD. The same code therefore reads the present cluster, its backups and
//! the database of LXD, and the results can be compared.

mod queries;

use super::Tx;
use crate::error::{Error, ErrorContext, Result};
use replicated_sqlite::{Connection, OpenOptions};
use serde::Deserialize;
use serde_json::{Value, json};
use shared_api::config::{Devices, Map};
use sqlx::AssertSqlSafe;
use std::collections::BTreeMap;
use std::path::Path;

/// The schema version of LXD 5.0.
const LXD_SCHEMA: i64 = 60;

/// The program that has created a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    Own,
    Lxd,
}

/// The kind of an object. Objects only depend on those of earlier kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    #[default]
    Config,
    Member,
    Group,
    Pool,
    Acl,
    Zone,
    Record,
    Network,
    Forward,
    LoadBalancer,
    Project,
    Certificate,
    Image,
    Volume,
    Profile,
    Instance,
}

/// The progress of an object's creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum State {
    /// A storage pool or network that is defined but not created.
    Pending,
    #[default]
    Ready,
    /// Its creation or deletion is in progress or has failed.
    Unfinished,
}

/// An object of any kind. Fields that do not apply to the kind are empty.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Object {
    #[serde(skip)]
    pub kind: Kind,
    pub name: String,
    pub project: String,
    /// The storage pool, network or zone that contains it.
    pub parent: String,
    /// The member that owns it.
    pub member: String,
    pub state: State,
    pub config: Map,
    pub devices: Devices,
    /// The member-specific keys of a storage pool or network, by member.
    pub parts: BTreeMap<String, Map>,
    /// The other fields of the API.
    pub fields: Value,
    /// The snapshots, oldest first. Only those of LXD are read.
    pub snapshots: Vec<Self>,
}

impl Object {
    /// Returns the unique name that commands print and accept, such as `profiles/default/web`.
    pub fn id(&self) -> String {
        let Self { kind, project, parent, name, member, .. } = self;
        let parts: &[&str] = match kind {
            Kind::Instance => &[kind.name(), project, name],
            _ => &[kind.name(), member, project, parent, name],
        };
        Vec::from_iter(parts.iter().copied().filter(|part| !part.is_empty())).join("/")
    }

    /// Returns a field that is a string.
    pub fn text(&self, field: &str) -> &str {
        self.fields[field].as_str().unwrap_or_default()
    }

    /// Returns a field that is a list of names.
    pub fn names(&self, field: &str) -> impl Iterator<Item = &str> {
        self.fields[field].as_array().into_iter().flatten().filter_map(Value::as_str)
    }

    /// Returns the body of a request that replaces the object.
    pub fn body(&self) -> Value {
        let mut body = self.fields.clone();
        body["config"] = json!(self.config);
        body["devices"] = json!(self.devices);
        body
    }
}

impl Kind {
    /// Returns the beginning of [`Object::id`].
    pub fn name(self) -> &'static str {
        match self {
            Self::Config => "config",
            Self::Member => "members",
            Self::Group => "cluster_groups",
            Self::Pool => "storage_pools",
            Self::Acl => "network_acls",
            Self::Zone => "network_zones",
            Self::Record => "network_zone_records",
            Self::Network => "networks",
            Self::Forward => "network_forwards",
            Self::LoadBalancer => "network_load_balancers",
            Self::Project => "projects",
            Self::Certificate => "certificates",
            Self::Image => "images",
            Self::Volume => "storage_volumes",
            Self::Profile => "profiles",
            Self::Instance => "instances",
        }
    }
}

/// Returns all objects, in an order in which they can be created. They contain neither the trust password nor the
/// certificates of members.
pub fn read(tx: &mut Tx<'_>, schema: Schema) -> Result<Vec<Object>> {
    if schema == Schema::Lxd {
        let version = tx.fetch_one(sqlx::query_scalar::<_, i64>("SELECT max(version) FROM schema"));
        if version.ok() != Some(LXD_SCHEMA) {
            return Err(Error::invalid("This is not a database of LXD 5.0"));
        }
    }
    let tables = tx.fetch_all(sqlx::query_scalar("SELECT name FROM sqlite_schema"));
    let tables: Vec<String> = tables.context("read the schema")?;
    let mut objects = Vec::new();
    for query in queries::all(schema) {
        // LXD and older backups lack some kinds.
        if !tables.iter().any(|table| table == query.table) {
            continue;
        }
        let action = format!("read the table {}", query.table);
        let rows = tx.fetch_all(sqlx::query_scalar::<_, String>(AssertSqlSafe(query.sql)));
        for row in rows.context(&action)? {
            let object = serde_json::from_str(&row).context(&action)?;
            objects.push(Object { kind: query.kind, ..object });
        }
    }
    objects.sort_by_cached_key(|object| (object.kind, object.id()));
    Ok(objects)
}

/// Returns the objects in a copy of LXD's database. SQLite may change the file.
pub fn read_lxd_file(copy: &Path) -> Result<Vec<Object>> {
    let mut connection = Connection::open(&OpenOptions::new(copy)).context("open the database")?;
    connection.transaction(|tx| read(tx, Schema::Lxd))
}

/// Returns the objects in the output of `lxd sql global .dump`.
pub fn read_dump(dump: &str, schema: Schema) -> Result<Vec<Object>> {
    let rest = dump.strip_prefix("PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n");
    let Some(mut rest) = rest.and_then(|rest| rest.trim_end().strip_suffix("COMMIT;")) else {
        return Err(Error::invalid("This is not the complete output of \"lxd sql global .dump\""));
    };
    let options = OpenOptions::new(":memory:").pragma("foreign_keys", "OFF");
    let mut connection = Connection::open(&options).context("load the dump")?;
    connection.transaction(|tx| {
        // SQLite would copy the remaining text for each statement.
        while !rest.is_empty() {
            let (first, others) = rest.split_at(piece_length(rest).unwrap_or(rest.len()));
            tx.execute_all(first).context("load the dump")?;
            rest = others;
        }
        read(tx, schema)
    })
}

/// Returns the length of the first row of a dump, or of the definitions before it.
fn piece_length(dump: &str) -> Option<usize> {
    if !dump.starts_with("\nINSERT ") {
        return dump.find("\nINSERT ");
    }
    let mut is_quoted = false;
    let end = dump.bytes().position(|byte| {
        is_quoted ^= byte == b'\'';
        byte == b';' && !is_quoted
    });
    end.map(|end| end + 1)
}
