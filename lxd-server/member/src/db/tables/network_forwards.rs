//! Network forwards. Those of bridges belong to one member (`networks_forwards`). Floating ones and those of OVN networks
//! belong to none (`networks_logical_forwards`).

use crate::db::Tx;
use crate::db::tables::floating_addresses::LOCATION;
use crate::db::tables::json;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use shared_api::networks::NetworkForward;
use sqlx::{AssertSqlSafe, Row};

/// A stored forward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredForward {
    pub id: i64,
    /// The id of the network.
    pub network: i64,
    /// The node id of the member, or `None` for a floating address and in an OVN network.
    pub node: Option<MemberId>,
    pub forward: NetworkForward,
}

/// Returns the forwards of all networks.
pub fn all(tx: &mut Tx<'_>) -> Result<Vec<StoredForward>> {
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(select("ORDER BY listen_address, member"))));
    rows.context("read the network forwards")?.iter().map(read).collect()
}

/// Returns the forwards of a network, sorted by address and member.
pub fn list(tx: &mut Tx<'_>, network: i64) -> Result<Vec<StoredForward>> {
    let query = select("WHERE network_id = ? ORDER BY listen_address, member");
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(query)).bind(network));
    rows.context("read the network forwards")?.iter().map(read).collect()
}

/// Returns the forwards of an address in all networks and on all members.
pub fn by_address(tx: &mut Tx<'_>, address: &str) -> Result<Vec<StoredForward>> {
    let query = select("WHERE listen_address = ? ORDER BY member");
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(query)).bind(address));
    rows.context("read the network forwards")?.iter().map(read).collect()
}

/// Inserts a forward, or replaces the one with the same id.
pub fn save(tx: &mut Tx<'_>, stored: &StoredForward) -> Result<()> {
    let StoredForward { id, network, node, forward } = stored;
    // A forward changes its table when it begins or ends to float.
    delete(tx, *id)?;

    let (table, column, value) = match node {
        Some(_) => ("networks_forwards", ", node_id", ", ?"),
        None => ("networks_logical_forwards", "", ""),
    };
    let insert = format!(
        "INSERT INTO {table} (id, network_id, listen_address, description, config, ports{column})
        VALUES (?, ?, ?, ?, ?, ?{value})"
    );
    let mut insert = sqlx::query(AssertSqlSafe(insert))
        .bind(id)
        .bind(network)
        .bind(&forward.listen_address)
        .bind(&forward.description)
        .bind(serde_json::to_string(&forward.config).context("encode the configuration")?)
        .bind(serde_json::to_string(&forward.ports).context("encode the ports")?);
    if let Some(node) = node {
        insert = insert.bind(node);
    }
    tx.execute(insert).context("save a network forward")?;
    Ok(())
}

/// Deletes a forward.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    for delete in [
        "DELETE FROM networks_forwards WHERE id = ?",
        "DELETE FROM networks_logical_forwards WHERE id = ?",
    ] {
        tx.execute(sqlx::query(delete).bind(id)).context("delete a network forward")?;
    }
    Ok(())
}

fn select(clauses: &str) -> String {
    format!(
        "SELECT * FROM (
        SELECT networks_forwards.id, network_id, node_id, listen_address,
            networks_forwards.description, config, ports, nodes.name AS member
        FROM networks_forwards JOIN nodes ON nodes.id = node_id
        UNION ALL
        SELECT id, network_id, NULL, listen_address, description, config, ports, {LOCATION}
        FROM networks_logical_forwards) {clauses}"
    )
}

fn read(row: &SqliteRow) -> Result<StoredForward> {
    Ok(StoredForward {
        id: row.get(0),
        network: row.get(1),
        node: row.get(2),
        forward: NetworkForward {
            listen_address: row.get(3),
            description: row.get(4),
            config: json(row, 5)?,
            ports: json(row, 6)?,
            location: row.get(7),
        },
    })
}
