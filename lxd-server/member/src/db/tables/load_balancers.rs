//! Load balancers of networks (`networks_load_balancers`). All members have them.

use crate::db::Tx;
use crate::db::tables::floating_addresses::LOCATION;
use crate::db::tables::json;
use crate::error::{ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use shared_api::load_balancers::NetworkLoadBalancer;
use sqlx::{AssertSqlSafe, Row};

/// A stored load balancer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBalancer {
    pub id: i64,
    /// The id of the network.
    pub network: i64,
    pub balancer: NetworkLoadBalancer,
}

/// Returns the load balancers of all networks.
pub fn all(tx: &mut Tx<'_>) -> Result<Vec<StoredBalancer>> {
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(select("ORDER BY listen_address"))));
    rows.context("read the load balancers")?.iter().map(read).collect()
}

/// Returns the load balancers of a network, sorted by address.
pub fn list(tx: &mut Tx<'_>, network: i64) -> Result<Vec<StoredBalancer>> {
    let query = select("WHERE network_id = ? ORDER BY listen_address");
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(query)).bind(network));
    rows.context("read the load balancers")?.iter().map(read).collect()
}

/// Returns the load balancer of an address, which may belong to any network.
pub fn by_address(tx: &mut Tx<'_>, address: &str) -> Result<Option<StoredBalancer>> {
    let query = select("WHERE listen_address = ?");
    let query = sqlx::query(AssertSqlSafe(query)).bind(address);
    tx.fetch_optional(query).context("read a load balancer")?.as_ref().map(read).transpose()
}

/// Inserts a load balancer, or replaces the one with the same id.
pub fn save(tx: &mut Tx<'_>, stored: &StoredBalancer) -> Result<()> {
    let StoredBalancer { id, network, balancer } = stored;
    super::preceding::check_keys(tx, &balancer.config)?;

    let insert = "INSERT INTO networks_load_balancers
            (id, network_id, listen_address, description, config, backends, ports)
        VALUES (?, ?, ?, ?, ?, ?, ?)
        ON CONFLICT (id) DO UPDATE SET description = excluded.description,
            config = excluded.config, backends = excluded.backends, ports = excluded.ports";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(network)
        .bind(&balancer.listen_address)
        .bind(&balancer.description)
        .bind(serde_json::to_string(&balancer.config).context("encode the configuration")?)
        .bind(serde_json::to_string(&balancer.backends).context("encode the backends")?)
        .bind(serde_json::to_string(&balancer.ports).context("encode the ports")?);
    tx.execute(insert).context("save a load balancer")?;
    Ok(())
}

/// Deletes a load balancer.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM networks_load_balancers WHERE id = ?").bind(id);
    tx.execute(delete).context("delete a load balancer")?;
    Ok(())
}

fn select(clauses: &str) -> String {
    format!(
        "SELECT id, network_id, listen_address, description, config, backends, ports, {LOCATION}
        FROM networks_load_balancers {clauses}"
    )
}

fn read(row: &SqliteRow) -> Result<StoredBalancer> {
    Ok(StoredBalancer {
        id: row.get(0),
        network: row.get(1),
        balancer: NetworkLoadBalancer {
            listen_address: row.get(2),
            description: row.get(3),
            config: json(row, 4)?,
            backends: json(row, 5)?,
            ports: json(row, 6)?,
            location: row.get(7),
        },
    })
}
