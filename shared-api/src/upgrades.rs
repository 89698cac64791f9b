//! The releases of the members: `/1.0/cluster/upgrade`. LXD does not have it (extension `cluster_upgrade_status`).

use serde::{Deserialize, Serialize};

/// The release that a daemon runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Release {
    pub version: String,
    /// The newest version of the database schema that it supports.
    pub schema: u64,
    /// The number of its API extensions.
    pub api_extensions: usize,
}
