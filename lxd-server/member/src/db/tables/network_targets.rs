//! The projects that keep the target addresses of forwards and load balancers (`networks_targets`).

use super::json_list;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Returns the name of the project that keeps an address of the network with this id.
pub fn project(tx: &mut Tx<'_>, network: i64, address: IpAddr) -> Result<Option<String>> {
    let select = "SELECT name FROM networks_targets JOIN projects ON id = project_id
        WHERE network_id = ? AND address = ?";
    let select = sqlx::query_scalar(select).bind(network).bind(address.to_string());
    tx.fetch_optional(select).context("read the project of an address")
}

/// Gives an address to a project.
pub fn set(tx: &mut Tx<'_>, network: i64, address: IpAddr, project: &str) -> Result<()> {
    let insert =
        "INSERT OR REPLACE INTO networks_targets SELECT ?, ?, id FROM projects WHERE name = ?";
    let insert = sqlx::query(insert).bind(network).bind(address.to_string()).bind(project);
    tx.execute(insert).map(drop).context("store the project of an address")
}

/// Deletes the other addresses of a network.
pub fn retain(tx: &mut Tx<'_>, network: i64, addresses: &BTreeSet<IpAddr>) -> Result<()> {
    let delete = "DELETE FROM networks_targets
        WHERE network_id = ? AND address NOT IN (SELECT value FROM json_each(?))";
    let delete = sqlx::query(delete).bind(network).bind(json_list(addresses)?);
    tx.execute(delete).map(drop).context("release addresses")
}
