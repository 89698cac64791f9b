//! The peers of OVN networks (`networks_peers`). Each is one side of a peering.

use crate::db::Tx;
use crate::db::tables::json;
use crate::db::tables::objects::{NETWORK_KEY, State};
use crate::db::tables::scope::Scope;
use crate::error::{ErrorContext, Result};
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use shared_api::networks::NetworkPeer;
use sqlx::{AssertSqlSafe, Row};

/// A stored peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPeer {
    pub id: i64,
    /// The id of the network.
    pub network: i64,
    /// The key of the network.
    pub key: String,
    /// The peer without its status and users.
    pub peer: NetworkPeer,
}

impl StoredPeer {
    /// Returns the key of the target network, which need not exist.
    pub fn target(&self) -> String {
        Scope::named(&self.peer.target_project).key(&self.peer.target_network)
    }

    /// Returns the other side of the peering, if it is mutual.
    pub fn other_side<'a>(&self, all: &'a [Self]) -> Option<&'a Self> {
        let target = self.target();
        all.iter().find(|other| other.key == target && other.target() == self.key)
    }
}

/// Returns the peers of all networks whose deletion has not begun, sorted by network and name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<StoredPeer>> {
    let query = format!(
        "SELECT peers.id, network_id, {NETWORK_KEY}, peers.name, peers.description, config,
            target_project, target_network
        FROM networks_peers AS peers JOIN networks ON networks.id = network_id
        WHERE state <> ? ORDER BY 3, 4"
    );
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(query)).bind(State::Deleting as i64));
    rows.context("read the network peers")?.iter().map(read).collect()
}

/// Inserts a peer, or replaces the description and keys of the one with the same id.
pub fn save(tx: &mut Tx<'_>, stored: &StoredPeer) -> Result<()> {
    let StoredPeer { id, network, peer, .. } = stored;
    let insert = "INSERT INTO networks_peers
            (id, network_id, name, description, config, target_project, target_network)
        VALUES (?, ?, ?, ?, ?, ?, ?)
        ON CONFLICT (id) DO UPDATE SET description = excluded.description, config = excluded.config";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(network)
        .bind(&peer.name)
        .bind(&peer.description)
        .bind(serde_json::to_string(&peer.config).context("encode the configuration")?)
        .bind(&peer.target_project)
        .bind(&peer.target_network);
    tx.execute(insert).context("save a network peer")?;
    Ok(())
}

/// Deletes a peer.
pub fn delete(tx: &mut Tx<'_>, id: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM networks_peers WHERE id = ?").bind(id);
    tx.execute(delete).context("delete a network peer")?;
    Ok(())
}

fn read(row: &SqliteRow) -> Result<StoredPeer> {
    Ok(StoredPeer {
        id: row.get(0),
        network: row.get(1),
        key: row.get(2),
        peer: NetworkPeer {
            name: row.get(3),
            description: row.get(4),
            config: json(row, 5)?,
            target_project: row.get(6),
            target_network: row.get(7),
            ..NetworkPeer::default()
        },
    })
}
