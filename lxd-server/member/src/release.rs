//! The release of this daemon: its version, database schema and API extensions.
//!
//! For tests of upgrades, a debug build can act as the next release, which adds a schema step and an extension.

use crate::variables::is_next_release;
use shared_api::extensions;
use shared_api::upgrades::Release;
use std::sync::{LazyLock, OnceLock};

/// Schema changes of the cluster database, in order. An upgrade replicates each as one log entry.
pub const SCHEMA: &[&str] = &[
    include_str!("../../migrations/0001_cluster.sql"),
    include_str!("../../migrations/0002_requests.sql"),
    include_str!("../../migrations/0003_tokens.sql"),
    include_str!("../../migrations/0004_client_tokens.sql"),
    include_str!("../../migrations/0005_removals.sql"),
    include_str!("../../migrations/0006_certificate.sql"),
    include_str!("../../migrations/0007_instances.sql"),
    include_str!("../../migrations/0008_snapshots.sql"),
    include_str!("../../migrations/0009_addresses.sql"),
    include_str!("../../migrations/0010_volumes.sql"),
    include_str!("../../migrations/0011_network_rules.sql"),
    include_str!("../../migrations/0012_warnings.sql"),
    include_str!("../../migrations/0013_deletions.sql"),
    include_str!("../../migrations/0014_load_balancers.sql"),
    include_str!("../../migrations/0015_zones.sql"),
    include_str!("../../migrations/0016_evacuations.sql"),
    include_str!("../../migrations/0017_key_rotation.sql"),
    include_str!("../../migrations/0018_image_profiles.sql"),
    include_str!("../../migrations/0019_replicas.sql"),
    include_str!("../../migrations/0020_backups.sql"),
    include_str!("../../migrations/0021_logical_networks.sql"),
    include_str!("../../migrations/0022_chassis.sql"),
    include_str!("../../migrations/0023_indexes.sql"),
    include_str!("../../migrations/0024_backup_heirs.sql"),
    include_str!("../../migrations/0025_leases.sql"),
    include_str!("../../migrations/0026_floating_addresses.sql"),
    include_str!("../../migrations/0027_placement_groups.sql"),
    include_str!("../../migrations/0028_notifications.sql"),
    include_str!("../../migrations/0029_machines.sql"),
    include_str!("../../migrations/0030_identities.sql"),
    include_str!("../../migrations/0031_domain_certificate.sql"),
    include_str!("../../migrations/0032_passwords.sql"),
    include_str!("../../migrations/0033_boundary.sql"),
    include_str!("../../migrations/0034_ingress.sql"),
    include_str!("../../migrations/0035_sites.sql"),
];

/// The version of LXD whose API the daemon provides. Terraform's provider requires 5.0, and from 5.19 on, lxd-ui expects
/// the server to host LXD's documentation. Clients recognise later features by their API extensions.
pub const LXD_VERSION: &str = "5.0.2";

static IS_NEXT: LazyLock<bool> = LazyLock::new(is_next_release);
static COMMIT: OnceLock<&str> = OnceLock::new();

/// Returns the release as other members compare it.
pub fn own() -> Release {
    Release {
        version: version(),
        commit: commit(),
        schema: schema_version(),
        api_extensions: extensions().count(),
    }
}

/// Returns the version.
pub fn version() -> String {
    [env!("CARGO_PKG_VERSION")].into_iter().chain(IS_NEXT.then_some(".1")).collect()
}

/// Records the commit of the sources. The program passes it in, so that a new commit does not compile all crates again.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// Returns the commit of the sources, or an empty text if it is unknown.
pub fn commit() -> String {
    COMMIT.get().copied().unwrap_or_default().to_owned()
}

/// Returns the schema steps of the cluster database.
pub fn schema() -> Vec<&'static str> {
    let next = "ALTER TABLE profiles ADD COLUMN next_release TEXT NOT NULL DEFAULT ''";
    SCHEMA.iter().copied().chain(IS_NEXT.then_some(next)).collect()
}

/// Returns the number of schema steps.
pub fn schema_version() -> u64 {
    schema().len() as u64
}

/// Returns the API extensions.
pub fn extensions() -> impl Iterator<Item = &'static str> {
    extensions::ALL.iter().copied().chain(IS_NEXT.then_some("next_release"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::fingerprint;
    use replicated_sqlite::{Connection, Error, OpenOptions};

    /// Members compare their schemas as text, which SQLite rewrites in each `ALTER TABLE`.
    #[test]
    fn sqlite_writes_the_same_schema_as_in_release_0_6() {
        let select = "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY type, name";
        let released = "5ed8d9a34c6e19ee8be61b0e56c6a6bb8e5428e0b7ec14f3bd3461747635ec2a";

        assert_eq!(fingerprint(in_release_0_6(select).as_bytes()), released);
    }

    /// The leader replays the statements of other members, and 0.6 reads devices in this way.
    #[test]
    fn sqlite_keeps_the_json_of_a_subquery_as_in_release_0_6() {
        let select = "SELECT json_object('config', json((SELECT json_group_object(key, value) FROM config)))";

        assert_eq!(in_release_0_6(select), r#"{"config":{}}"#);
    }

    /// Returns the texts that a query selects from an empty database of that release.
    fn in_release_0_6(select: &'static str) -> String {
        let mut connection = Connection::open(&OpenOptions::new(":memory:")).unwrap();
        let texts = connection.transaction(|tx| {
            tx.execute_all(&SCHEMA[..35].concat()).map_err(Error::Sql)?;
            tx.fetch_all(sqlx::query_scalar::<_, String>(select)).map_err(Error::Sql)
        });
        texts.unwrap().concat()
    }
}
