//! The addresses of the members' hosts (`nodes_addresses`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use std::net::IpAddr;

/// Returns the addresses with the node ids of their members.
pub fn all(tx: &mut Tx<'_>) -> Result<Vec<(MemberId, IpAddr)>> {
    let select = sqlx::query_as("SELECT node_id, address FROM nodes_addresses");
    let rows: Vec<(MemberId, String)> =
        tx.fetch_all(select).context("read the hosts' addresses")?;
    Ok(rows.into_iter().filter_map(|(node, text)| Some((node, text.parse().ok()?))).collect())
}

/// Replaces the addresses of a member, if that exists.
pub fn set(tx: &mut Tx<'_>, node: MemberId, addresses: &[IpAddr]) -> Result<()> {
    let delete = sqlx::query("DELETE FROM nodes_addresses WHERE node_id = ?");
    tx.execute(delete.bind(node)).context("delete the host's addresses")?;

    for address in addresses {
        let insert = "INSERT OR IGNORE INTO nodes_addresses SELECT id, ? FROM nodes WHERE id = ?";
        let insert = sqlx::query(insert).bind(address.to_string()).bind(node);
        tx.execute(insert).context("store the host's addresses")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::tables::has_table;
    use crate::db::testing::with_schema;
    use crate::release::SCHEMA;

    /// The number of steps of release 0.5.
    const BEFORE: usize = 32;
    const TABLE: &str = "nodes_addresses";

    #[tokio::test]
    async fn the_step_keeps_bridges_open_except_those_of_stacks_and_restricted_projects() {
        let db = with_schema(&SCHEMA[..BEFORE]).await;
        let rows = "
            INSERT INTO projects (id, name, description) VALUES (2, 'team', '');
            INSERT INTO projects_config VALUES (2, 'restricted', 'True');
            INSERT INTO profiles VALUES (2, 2, 'default', '');
            INSERT INTO profiles_devices VALUES (1, 1, 'a', 1), (2, 2, 'a', 1), (3, 2, 'b', 1);
            INSERT INTO profiles_devices_config VALUES
                (1, 'network', 'shared'), (2, 'network', 'shared'), (3, 'network', 'tenant');
            INSERT INTO networks (id, project_id, name, description, state, type)
                SELECT key + 1, 1, value, '', 1, 0
                FROM json_each('[\"shared\", \"tenant\", \"stack\", \"unused\", \"off\", \"routed\"]');
            INSERT INTO networks_config SELECT id, 0, 'ipv4.nat', 'true' FROM networks WHERE name <> 'routed';
            INSERT INTO networks_config VALUES
                (1, 0, 'ipv6.nat', 'on'), (3, 0, 'user.compose', 'shop'), (5, 0, 'ipv4.routing', 'false')";
        db.execute(rows).await.unwrap();
        assert!(!db.read_local(|tx| has_table(tx, TABLE)).await.unwrap());

        db.replica().migrate(SCHEMA).await.unwrap();
        let keys = db.read_local(|tx| {
            let select = "SELECT name || ' ' || key || '=' || value FROM networks_config
                JOIN networks ON id = network_id WHERE key LIKE '%.routing' ORDER BY 1";
            tx.fetch_all(sqlx::query_scalar(select)).context("read the keys")
        });
        let keys: Vec<String> = keys.await.unwrap();
        let expected = [
            "off ipv4.routing=false",
            "shared ipv4.routing=true",
            "shared ipv6.routing=true",
            "unused ipv4.routing=true",
        ];
        assert_eq!(keys, expected);
        assert!(db.read_local(|tx| has_table(tx, TABLE)).await.unwrap());
    }
}
