//! The tables that a use of a backup leaves out, with the reasons that its command prints.
//!
//! A backup is a copy of the whole database. A test requires each table to be read as a part of some object, or listed here.

use Use::{Comparison, Rebuild, Restore};

/// A use of a backup of the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// `lxd cluster restore` replaces the database.
    Restore,
    /// `lxd cluster restore --diff` shows the objects that `--object` can name.
    Comparison,
    /// `lxc backup restore --all` creates the objects in another cluster, or previews that.
    Rebuild,
}

/// Tables whose contents are left out, wholly or in the part that the text names.
struct Omission {
    uses: &'static [Use],
    /// The names, separated by white space.
    #[cfg_attr(not(test), expect(dead_code, reason = "the test compares them with the schema"))]
    tables: &'static str,
    /// The contents and the reason, for operators.
    text: &'static str,
}

const OMISSIONS: &[Omission] = &[
    Omission {
        uses: &[Rebuild],
        tables: "nodes nodes_config nodes_failure_domains nodes_roles",
        text: "Members and their roles, because they describe the former hosts",
    },
    Omission {
        uses: &[Comparison],
        tables: "nodes_roles",
        text: "The roles of members except for \"witness\", because the cluster assigns most of them",
    },
    Omission {
        uses: &[Rebuild],
        tables: "images images_aliases images_nodes images_profiles images_properties images_source
            storage_volumes_snapshots",
        text: "Images and snapshots, because backups lack their files",
    },
    Omission {
        uses: &[Comparison],
        tables: "images_nodes images_profiles images_properties images_source storage_volumes_snapshots",
        text: "Snapshots and the details of images, because the backup lacks their files",
    },
    Omission {
        uses: &[Comparison, Rebuild],
        tables: "acme_account acme_accounts backup_targets cluster_certificate config domain_certificate",
        text: "Backup targets with their keys, the trust password and the cluster's certificates, \
            because they contain secrets",
    },
    Omission {
        uses: &[Restore, Comparison, Rebuild],
        tables: "auth_tokens client_tokens client_tokens_projects identities joins passwords recovery_codes
            tokens tokens_config tokens_used",
        text: "Tokens, sessions, passwords and pending identities, because they may have been used or revoked",
    },
    Omission {
        uses: &[Comparison, Rebuild],
        tables: "cluster_links project_sites replicators site_records",
        text: "Cluster links, replicators and replica modes, because they depend on the other site",
    },
    Omission {
        uses: &[Restore],
        tables: "deletions key_rotation key_rotation_members",
        text: "Deletions and key rotations in progress, because they have ended since",
    },
    Omission {
        uses: &[Comparison, Rebuild],
        tables: "acme_attempts acme_order ingress_orders
            backup_flaws backup_heirs backup_records counters deleted_accounts deletions evacuations
            failover_suspension failovers fences floating_addresses instances_reports key_rotation
            key_rotation_members leases networks_targets nodes_addresses nodes_chassis nodes_removed
            notification_alerts notification_messages placement_reservations removals replicas requests requests_steps
            selftest_report storage_volumes_imports warnings withdrawals",
        text: "Replicas, warnings, the results of backups and other records of the cluster's work, \
            because they are not settings",
    },
];

impl Use {
    /// Returns a sentence for each part of the database that this use leaves out.
    pub fn omissions(self) -> impl Iterator<Item = String> {
        let verb = if self == Comparison { "compared" } else { "restored" };
        self.listed().map(move |omission| format!("Not {verb}: {}", omission.text))
    }

    fn listed(self) -> impl Iterator<Item = &'static Omission> {
        OMISSIONS.iter().filter(move |omission| omission.uses.contains(&self))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Kind, Schema, queries, read_kinds};
    use super::*;
    use crate::db::{Tx, backup};
    use crate::error::{ErrorContext, Result};
    use crate::release::SCHEMA;
    use replicated_sqlite::{Connection, OpenOptions};
    use std::collections::BTreeSet;

    /// Runs work in a new database with the present schema, after further statements.
    fn after<T>(statements: &str, work: impl FnOnce(&mut Tx<'_>) -> Result<T>) -> Result<T> {
        let options = OpenOptions::new(":memory:").pragma("foreign_keys", "OFF");
        Connection::open(&options).unwrap().transaction(|tx| {
            // Permissions are only read for existing groups.
            let group = "INSERT INTO auth_groups VALUES (1, 'ops', '')";
            for sql in SCHEMA.iter().chain([&group, &statements]) {
                tx.execute_all(sql).unwrap();
            }
            work(tx)
        })
    }

    /// Returns the tables after further statements.
    fn tables(statements: &str) -> Vec<String> {
        let query = sqlx::query_scalar("SELECT name FROM sqlite_schema WHERE type = 'table'");
        after(statements, |tx| tx.fetch_all(query).context("list the tables")).unwrap()
    }

    fn listed(purpose: Use) -> BTreeSet<&'static str> {
        purpose.listed().flat_map(|omission| omission.tables.split_whitespace()).collect()
    }

    /// Returns whether a use keeps the contents of a table. Work uses a table if it fails without it.
    fn covers(purpose: Use, table: &str) -> bool {
        let without = format!("DROP TABLE IF EXISTS {table}");
        if purpose == Restore {
            return after(&without, backup::discard_outdated).is_ok();
        }

        let mut all = queries::all(Schema::Own);
        all.retain(|query| purpose == Comparison || query.kind.is_restorable());
        let kinds: Vec<Kind> = all.iter().map(|query| query.kind).collect();
        all.iter().any(|query| query.table == table)
            || after(&without, |tx| read_kinds(tx, &kinds)).is_err()
    }

    fn forgotten(purpose: Use, mut tables: Vec<String>) -> Vec<String> {
        tables.retain(|table| !listed(purpose).contains(table.as_str()) && !covers(purpose, table));
        tables
    }

    #[test]
    fn every_use_of_a_backup_covers_or_lists_every_table() {
        let all = tables("");
        for purpose in [Restore, Comparison, Rebuild] {
            let advice = "read these tables in queries.rs, or list them in OMISSIONS";
            assert_eq!(forgotten(purpose, all.clone()), [""; 0], "{purpose:?}: {advice}");

            for table in listed(purpose) {
                assert!(all.iter().any(|known| known == table), "{table} does not exist");
            }
        }
    }

    #[test]
    fn a_new_table_is_noticed_even_with_the_name_of_a_column() {
        let mut new = tables("CREATE TABLE ports (id INTEGER PRIMARY KEY) STRICT");
        new.retain(|table| table == "ports");

        assert_eq!(forgotten(Comparison, new.clone()), ["ports"]);
        assert_eq!(forgotten(Rebuild, new), ["ports"]);
    }
}
