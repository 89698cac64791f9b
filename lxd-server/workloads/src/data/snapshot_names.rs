//! Names of snapshots.

use super::claims;
use super::dates::stored;
use host::storage::Pool;
use host::storage::volumes::{self, Volume};
use jiff::Timestamp;
use lxd_member::error::{Error, Result};
use shared_api::config::{Map, snapshot_names};
use shared_api::expiry::Expiry;
use shared_api::instances::NEVER;

/// Checks a name that a client has chosen.
pub(crate) fn check(name: &str) -> Result<()> {
    snapshot_names::check(name).map_err(Error::invalid)
}

/// Returns the name of a new snapshot according to `snapshots.pattern`.
pub(crate) fn next(pattern: Option<&str>, now: Timestamp, present: &[&str]) -> Result<String> {
    snapshot_names::next(pattern, now, present).map_err(Error::invalid)
}

/// Returns the names that a new snapshot cannot have: those in the database and, if no name is `requested`, also those
/// that only the pool has. Otherwise, one of the latter would stop a schedule.
pub(crate) fn used_names(
    pool: &Pool,
    volume: &Volume,
    mut known: Vec<String>,
    requested: &str,
) -> Result<Vec<String>> {
    if requested.is_empty() {
        known.extend(volumes::snapshot_names(pool, volume).map_err(claims::error)?);
    }
    Ok(known)
}

/// Returns the name of a new snapshot and its expiry date for the database. The configuration of the instance or volume
/// decides about those that the request leaves open.
pub(crate) fn choose(
    config: &Map,
    present: &[&str],
    name: &str,
    expires: Option<Timestamp>,
    now: Timestamp,
) -> Result<(String, String)> {
    let get = |key: &str| config.get(key).map(String::as_str);
    let name = match name {
        "" => next(get("snapshots.pattern"), now, present)?,
        name => name.to_owned(),
    };
    let lifetime = get("snapshots.expiry").and_then(|expiry| expiry.parse::<Expiry>().ok());
    let expires = expires.or_else(|| lifetime.map(|lifetime| lifetime.after(now)));
    Ok((name, stored(expires.unwrap_or(NEVER))))
}
