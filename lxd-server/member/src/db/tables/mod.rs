//! Tables of the cluster database, with one file for each kind of object.

pub mod acme;
pub mod addresses;
pub mod auth_groups;
pub mod auth_tokens;
pub mod backup_heirs;
pub mod backup_records;
pub mod backup_targets;
pub mod certificates;
pub mod changed_instances;
pub mod chassis;
pub mod client_tokens;
pub mod cluster_certificate;
pub mod cluster_links;
pub mod config;
pub mod deleted_accounts;
pub mod deletions;
pub(super) mod devices;
pub mod domain_certificate;
pub mod entities;
pub mod evacuations;
pub mod failovers;
pub mod floating_addresses;
pub mod groups;
pub mod host_addresses;
pub mod identities;
pub mod image_profiles;
pub mod images;
pub mod ingress_certificates;
pub mod ingresses;
pub mod instances;
pub mod key_rotation;
pub mod key_users;
pub mod leases;
pub mod load_balancers;
pub mod logical_networks;
pub mod members;
pub mod moves;
pub mod network_acls;
pub mod network_forwards;
pub mod network_peers;
pub mod network_targets;
pub mod notification_targets;
pub mod notifications;
pub mod objects;
pub mod passwords;
pub mod permissions;
pub mod placement_groups;
pub mod placement_reservations;
pub mod places;
pub mod policies;
pub mod preceding;
pub mod profiles;
pub mod project_sizes;
pub mod projects;
pub mod provider_groups;
pub mod recovery_codes;
pub mod references;
pub mod removals;
pub mod replicas;
pub mod replicators;
pub mod reports;
pub mod requests;
pub mod routes;
pub mod scope;
pub mod selftest;
pub mod sites;
pub mod snapshots;
pub mod tokens;
pub mod volume_imports;
pub mod volumes;
pub mod warnings;
pub mod withdrawals;
pub mod zones;

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{QueryBuilder, Row};
use std::collections::BTreeSet;

/// Rows inserted by one statement. SQLite allows 32,766 parameters, and each row has three.
const ROWS_MAX: usize = 1000;

/// Inserts configuration keys as rows of object id, key and value. `into` names the table and its columns in this order.
fn insert_keys(tx: &mut Tx<'_>, into: &str, rows: &[(i64, &str, &str)]) -> Result<()> {
    for rows in rows.chunks(ROWS_MAX) {
        let mut insert = QueryBuilder::new(format!("INSERT INTO {into} "));
        insert.push_values(rows, |mut row, (object, key, value)| {
            row.push_bind(*object).push_bind(*key).push_bind(*value);
        });
        tx.execute(insert.build()).context("insert configuration")?;
    }
    Ok(())
}

/// Parses a column that the query aggregated as JSON.
fn json<T: DeserializeOwned>(row: &SqliteRow, column: usize) -> Result<T> {
    let text: &str = row.try_get(column).context("read a column")?;
    serde_json::from_str(text).context("read a column of JSON")
}

/// Returns whether the schema step with a table has been applied. Unlike the status of the database, the answer holds for
/// the whole transaction, and caches notice when it changes.
pub fn has_table(tx: &mut Tx<'_>, name: &str) -> Result<bool> {
    let select = "SELECT EXISTS (SELECT 1 FROM main.sqlite_schema WHERE name = ?)";
    tx.fetch_one(sqlx::query_scalar(select).bind(name)).context("read the schema")
}

/// Encodes ids as the argument of `json_each`.
fn json_list<T: Serialize>(ids: &BTreeSet<T>) -> Result<String> {
    serde_json::to_string(ids).context("write a list of ids")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::testing;
    use base::id::MemberId;

    #[tokio::test]
    async fn a_member_id_is_stored_as_an_integer_with_the_same_bits() {
        let db = testing::database().await;
        for number in [0, 1, 1 << 40, u64::MAX] {
            let id = MemberId::new(number);
            let column = number.cast_signed();

            let read = db.read(|tx| {
                let query = sqlx::query_as::<_, (i64, MemberId)>("SELECT ?, ?");
                tx.fetch_one(query.bind(id).bind(column)).context("read the ids")
            });
            assert_eq!(read.await.unwrap(), (column, id));
        }
    }
}
