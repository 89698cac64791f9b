//! The release of this daemon: its version, database schema and API extensions.
//!
//! For tests of upgrades, a debug build can act as the next release, which adds a schema step and an extension.

use crate::args::is_next_release;
use crate::db::SCHEMA;
use shared_api::extensions;
use shared_api::upgrades::Release;
use std::sync::LazyLock;

static IS_NEXT: LazyLock<bool> = LazyLock::new(is_next_release);

/// Returns the release as other members compare it.
pub fn own() -> Release {
    Release { version: version(), schema: schema_version(), api_extensions: extensions().count() }
}

/// Returns the version.
pub fn version() -> String {
    [env!("CARGO_PKG_VERSION")].into_iter().chain(IS_NEXT.then_some(".1")).collect()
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
