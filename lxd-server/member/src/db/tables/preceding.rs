//! The preceding release, 0.5, which is the only one that serves beside this one.
//!
//! All code that only exists for its members depends on [`is_gone`] or [`runs_on`]. The next release deletes that code,
//! and replaces the constants below.

use super::members;
use crate::db::{Tx, upgrade_unfinished};
use crate::error::{ErrorContext, Result};
use base::id::MemberId;
use shared_api::config::Map;
use shared_api::extensions;

/// Its name in messages.
pub const VERSION: &str = "0.5";

/// The number of its schema steps.
pub const SCHEMA: u64 = 32;

/// The API extensions that its members would get wrong. They have another protocol for copies, their exports would lack
/// volumes without a warning, their dry runs would restore, their commands would run as root, and they only rebuild
/// stopped instances.
pub const IGNORED_EXTENSIONS: &[&str] = &[
    extensions::APPLICATION_COMMANDS,
    extensions::COPY_BETWEEN_CLUSTERS,
    extensions::EXPORT_VOLUMES,
    extensions::INGRESS,
    extensions::REPLICATORS,
    extensions::RESTORE_DRY_RUN,
];

/// The number of its API extensions.
const EXTENSIONS: usize = 349;

/// The beginnings of the keys and the options of devices that it does not know.
const UNKNOWN_KEYS: &[&str] = &[
    "backups.before.",
    "backups.expected",
    "boot.schedule",
    "dns.shared",
    "limits.routes",
    "oci.dns.interface",
    "oci.groups",
    "oci.hosts",
    "oci.idle",
    "oci.init",
    "oci.log_size",
    "oci.network",
    "oci.post_start",
    "oci.pre_stop",
    "oci.stdin_open",
    "oci.tty",
    "publish",
    "replica.",
    "restricted.ingress.",
    "security.blocked_instances",
    "security.internal",
    "volatile.hardware.cpu.",
    "volatile.hardware.nics",
    "volatile.isolated_ids",
];

/// Returns whether all members have been upgraded.
pub fn is_gone(tx: &mut Tx<'_>) -> Result<bool> {
    let recorded = members::extensions(tx)?;
    Ok(recorded.len() <= 1 || recorded.values().all(|count| *count > EXTENSIONS))
}

/// Returns whether a member has yet to be upgraded.
pub fn runs_on(tx: &mut Tx<'_>, member: MemberId) -> Result<bool> {
    Ok(members::extensions(tx)?.get(&member).is_some_and(|count| *count <= EXTENSIONS))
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
    let is_unknown = |key: &str| UNKNOWN_KEYS.iter().any(|start| key.starts_with(start));
    match config.iter().any(|(key, value)| is_unknown(key) && !value.is_empty()) {
        true => require_gone(tx),
        false => Ok(()),
    }
}
