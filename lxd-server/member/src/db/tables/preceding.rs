//! The preceding release, 0.6, which is the only one that serves beside this one.
//!
//! Its members are recognised by their fewer API extensions, so a feature that they would get wrong must add one. All code
//! that waits for their upgrade depends on [`is_gone`]. The next release deletes that code, and replaces the constants below.

use super::members;
use crate::db::{Tx, upgrade_unfinished};
use crate::error::{ErrorContext, Result};
use crate::release;
use shared_api::config::Map;

/// Its name in messages.
pub const VERSION: &str = "0.6";

/// The number of its schema steps.
pub const SCHEMA: u64 = 35;

/// The beginnings of the keys and the options of devices that it does not know.
const UNKNOWN_KEYS: &[&str] = &[];

/// Returns whether all members have the API extensions of this release. Until it adds one, the preceding release has them.
pub fn is_gone(tx: &mut Tx<'_>) -> Result<bool> {
    let recorded = members::extensions(tx)?;
    let own = release::extensions().count();
    Ok(recorded.len() <= 1 || recorded.values().all(|count| *count >= own))
}

/// Returns an error until all members have been upgraded.
pub fn require_gone(tx: &mut Tx<'_>) -> Result<()> {
    if is_gone(tx)? { Ok(()) } else { Err(upgrade_unfinished()) }
}

/// Records that no member has an even earlier release, so that a restored database does not wait for their upgrade.
pub fn assume_reached(tx: &mut Tx<'_>) -> Result<()> {
    let update = sqlx::query("UPDATE nodes SET schema = max(schema, ?)").bind(SCHEMA.cast_signed());
    tx.execute(update).context("record the members' schema versions").map(drop)
}

/// Returns an error if a configuration or a device has keys that not all members know yet. The others would ignore them,
/// or reject every later change.
pub(super) fn check_keys(tx: &mut Tx<'_>, config: &Map) -> Result<()> {
    check_against(tx, config, UNKNOWN_KEYS)
}

fn check_against(tx: &mut Tx<'_>, config: &Map, unknown: &[&str]) -> Result<()> {
    let is_unknown = |key: &str| unknown.iter().any(|start| key.starts_with(start));
    match config.iter().any(|(key, value)| is_unknown(key) && !value.is_empty()) {
        true => require_gone(tx),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::{Database, testing};

    async fn set(db: &Database, key: &str, value: &str) -> Result<()> {
        let config = Map::from([(key.to_owned(), value.to_owned())]);
        db.read_local(|tx| check_against(tx, &config, &["new."])).await
    }

    #[tokio::test]
    async fn new_keys_wait_for_the_last_member_with_fewer_extensions() {
        let db = testing::database().await;
        // The row of a standalone server may have an outdated number.
        db.execute("UPDATE nodes SET api_extensions = 0").await.unwrap();
        set(&db, "new.key", "1").await.unwrap();

        let own = release::extensions().count();
        let members = format!(
            "UPDATE nodes SET api_extensions = {own};
            INSERT INTO nodes (id, name, description, address, schema, api_extensions, heartbeat, state, online, arch,
                failure_domain_id) VALUES (2, 'node2', '', 'b', {SCHEMA}, {own} - 1, '', 0, 1, 2, 0)"
        );
        db.execute(&members).await.unwrap();
        assert!(set(&db, "new.key", "1").await.unwrap_err().message.contains("finish the upgrade"));
        set(&db, "new.key", "").await.unwrap();
        set(&db, "old.key", "1").await.unwrap();

        db.execute(&format!("UPDATE nodes SET api_extensions = {own}")).await.unwrap();
        set(&db, "new.key", "1").await.unwrap();
    }
}
