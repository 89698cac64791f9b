//! `lxd activateifneeded`.

use super::Client;
use lxd_member::error::Result;
use lxd_member::variables;
use serde_json::Value;
use shared_api::paths;

/// Sends a request to the daemon's socket, so that systemd starts it. Does nothing if the daemon has never run.
///
/// # Errors
/// The daemon does not respond.
pub fn activate_if_needed() -> Result<()> {
    if !variables::directory().join("database/local.db").exists() {
        return Ok(());
    }
    super::run(async |client: Client| client.get::<Value>(paths::API).await.map(drop))
}
