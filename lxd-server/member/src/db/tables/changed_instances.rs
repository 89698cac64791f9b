//! The instances that changed rows belong to.

use super::json_list;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::InstanceId;
use replicated_sqlite::{Changed, Rows};
use sqlx::AssertSqlSafe;
use std::collections::BTreeSet;

/// The instances that a change concerns.
#[derive(Debug)]
pub enum Affected {
    All,
    /// The ids may include those of deleted instances and of custom volumes.
    Only(BTreeSet<InstanceId>),
}

/// The row of a device. A reader keeps it, because the key of a deleted device no longer leads to its instance.
#[derive(Clone, Copy, Debug)]
pub struct Device {
    id: i64,
    pub instance: InstanceId,
}

impl Affected {
    pub fn contains(&self, id: InstanceId) -> bool {
        match self {
            Self::All => true,
            Self::Only(ids) => ids.contains(&id),
        }
    }
}

/// Returns the instances whose own rows, member or profiles have changed. Changes of other tables concern all instances.
/// `known` has the devices from before the changes.
pub fn affected(tx: &mut Tx<'_>, changed: &Changed, known: &[Device]) -> Result<Affected> {
    let Changed::Tables(tables) = changed else { return Ok(Affected::All) };

    let mut ids = BTreeSet::new();
    for (table, rows) in tables {
        let Rows::Keys(keys) = rows else { return Ok(Affected::All) };
        match table.as_str() {
            "instances" | "instances_config" | "instances_profiles" | "storage_volumes" => {
                ids.extend(keys.iter().copied().map(InstanceId::new));
            }
            "instances_devices" | "instances_devices_config" => {
                let former = known.iter().filter(|device| keys.contains(&device.id));
                ids.extend(former.map(|device| device.instance));
                ids.extend(look_up(
                    tx,
                    "SELECT instance_id FROM instances_devices WHERE id",
                    keys,
                )?);
            }
            "profiles" | "profiles_config" => {
                let users = "SELECT instance_id FROM instances_profiles WHERE profile_id";
                ids.extend(look_up(tx, users, keys)?);
            }
            "nodes" => ids.extend(look_up(tx, "SELECT id FROM instances WHERE node_id", keys)?),
            _ => return Ok(Affected::All),
        }
    }
    Ok(Affected::Only(ids))
}

/// Returns the own devices of instances.
pub fn devices(tx: &mut Tx<'_>, instances: &BTreeSet<InstanceId>) -> Result<Vec<Device>> {
    let query = "SELECT id, instance_id FROM instances_devices
        WHERE instance_id IN (SELECT value FROM json_each(?))";
    let query = sqlx::query_as(query).bind(json_list(instances)?);
    let rows: Vec<(i64, InstanceId)> = tx.fetch_all(query).context("read the ids of devices")?;
    Ok(rows.into_iter().map(|(id, instance)| Device { id, instance }).collect())
}

/// Runs a query whose text ends in the column that has to contain one of the keys.
fn look_up(tx: &mut Tx<'_>, query: &str, keys: &BTreeSet<i64>) -> Result<Vec<InstanceId>> {
    let query = AssertSqlSafe(format!("{query} IN (SELECT value FROM json_each(?))"));
    tx.fetch_all(sqlx::query_scalar(query).bind(json_list(keys)?)).context("find changed instances")
}
