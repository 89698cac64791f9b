//! Configuration keys and devices. Profiles and instances have the same tables for them, such as `profiles_config`,
//! `profiles_devices` and `profiles_devices_config`.

use crate::db::Tx;
use crate::db::tables::{insert_keys, json};
use crate::error::{ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use serde::Deserialize;
use shared_api::config::{Devices, Map};
use sqlx::AssertSqlSafe;
use std::collections::BTreeMap;

/// Device types. `profiles_devices.type` contains the index.
pub(in crate::db) const TYPES: [&str; 12] = [
    "none",
    "nic",
    "disk",
    "unix-char",
    "unix-block",
    "usb",
    "gpu",
    "infiniband",
    "proxy",
    "unix-hotplug",
    "tpm",
    "pci",
];

/// The tables of one kind of object.
pub(super) struct Tables {
    /// The table of the objects. Its name is the prefix of the other tables.
    table: &'static str,
    /// The prefix of the columns that refer to an object or to a device.
    column: &'static str,
}

/// The tables of profiles.
pub(super) const PROFILES: Tables = Tables { table: "profiles", column: "profile" };
/// The tables of instances.
pub(super) const INSTANCES: Tables = Tables { table: "instances", column: "instance" };

impl Tables {
    /// Returns two SQL expressions, the keys and the devices of an object as JSON. [`read`] parses these columns.
    ///
    /// With these columns, a list needs only one query.
    pub(super) fn columns(&self) -> String {
        let Self { table, column } = self;
        let devices = self.devices_column();
        format!(
            "(SELECT json_group_object(key, value) FROM {table}_config WHERE {column}_id = {table}.id),
            {devices}"
        )
    }

    /// Returns the second of the [`Self::columns`].
    pub(super) fn devices_column(&self) -> String {
        let Self { table, column } = self;
        format!(
            "(SELECT json_group_object(name, json_object('type', type, 'config',
                json((SELECT json_group_object(key, value) FROM {table}_devices_config
                WHERE {column}_device_id = {table}_devices.id))))
            FROM {table}_devices WHERE {column}_id = {table}.id)"
        )
    }

    /// Inserts the keys and devices of an object that has none. Devices get the ids `first`, `first + 1` and so on, in
    /// the order of their names.
    pub(super) fn insert(
        &self,
        tx: &mut Tx<'_>,
        object: i64,
        first: i64,
        config: &Map,
        devices: &Devices,
    ) -> Result<()> {
        for keys in devices.values().chain([config]) {
            super::preceding::check_keys(tx, keys)?;
        }
        let Self { table, column } = self;
        let keys: Vec<_> =
            config.iter().map(|(key, value)| (object, key.as_str(), value.as_str())).collect();
        insert_keys(tx, &format!("{table}_config ({column}_id, key, value)"), &keys)?;
        let insert = format!(
            "INSERT INTO {table}_devices (id, {column}_id, name, type) VALUES (?, ?, ?, ?)"
        );
        let mut rows = Vec::new();
        for (id, (name, config)) in (first..).zip(devices) {
            let insert = sqlx::query(AssertSqlSafe(insert.clone()));
            let insert = insert.bind(id).bind(object).bind(name).bind(number(config));
            tx.execute(insert).context("insert a device")?;
            let keys = config.iter().filter(|(key, _)| *key != "type");
            rows.extend(keys.map(|(key, value)| (id, key.as_str(), value.as_str())));
        }
        insert_keys(tx, &format!("{table}_devices_config ({column}_device_id, key, value)"), &rows)
    }

    /// Replaces the keys and devices of an object.
    pub(super) fn replace(
        &self,
        tx: &mut Tx<'_>,
        object: i64,
        first: i64,
        config: &Map,
        devices: &Devices,
    ) -> Result<()> {
        self.delete(tx, object, "config")?;

        // With new ids, equal devices would be a change for all work that follows devices.
        if self.devices(tx, object)? == *devices {
            return self.insert(tx, object, first, config, &Devices::new());
        }

        self.delete(tx, object, "devices")?;
        self.insert(tx, object, first, config, devices)
    }

    /// Returns the devices of an object. A missing object has none.
    pub(super) fn devices(&self, tx: &mut Tx<'_>, object: i64) -> Result<Devices> {
        let select = format!("SELECT {} FROM {} WHERE id = ?", self.devices_column(), self.table);
        let row = tx.fetch_optional(sqlx::query(AssertSqlSafe(select)).bind(object));
        row.context("read the devices")?.map_or(Ok(Devices::new()), |row| read_devices(&row, 0))
    }

    /// Deletes the rows of an object in the table with this suffix.
    fn delete(&self, tx: &mut Tx<'_>, object: i64, suffix: &str) -> Result<()> {
        let Self { table, column } = self;
        let delete = format!("DELETE FROM {table}_{suffix} WHERE {column}_id = ?");
        let delete = sqlx::query(AssertSqlSafe(delete)).bind(object);
        tx.execute(delete).map(drop).context("delete the old configuration")
    }
}

/// Returns the keys and the devices from a row of a query with [`Tables::columns`], which are at `column` and `column +
/// 1`.
pub(super) fn read(row: &SqliteRow, column: usize) -> Result<(Map, Devices)> {
    Ok((json(row, column)?, read_devices(row, column + 1)?))
}

fn read_devices(row: &SqliteRow, column: usize) -> Result<Devices> {
    let devices: BTreeMap<String, Device> = json(row, column)?;
    Ok(devices.into_iter().map(|(name, device)| (name, device.into_map())).collect())
}

/// A device in the JSON that the query aggregates.
#[derive(Deserialize)]
struct Device {
    #[serde(rename = "type")]
    kind: usize,
    config: Map,
}

impl Device {
    fn into_map(mut self) -> Map {
        let kind = TYPES.get(self.kind).copied().unwrap_or_default();
        self.config.insert("type".to_owned(), kind.to_owned());
        self.config
    }
}

fn number(device: &Map) -> i64 {
    let position = TYPES.iter().position(|name| device.get("type").is_some_and(|t| t == name));
    position.and_then(|position| position.try_into().ok()).unwrap_or_default()
}
