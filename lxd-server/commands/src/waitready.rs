//! `lxd waitready`.

use super::Client;
use crate::args::WaitReady;
use lxd_member::error::{Error, Result};
use serde_json::Value;
use shared_api::paths;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Interval between attempts to connect while the socket does not exist yet.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// The longest timeout. It is also used for no timeout.
const TIMEOUT_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Waits until the daemon runs and has started storage pools and networks.
///
/// # Errors
/// The daemon is not ready before the timeout.
pub fn wait_ready(arguments: &WaitReady) -> Result<()> {
    let seconds = arguments.timeout;
    let limit =
        if seconds == 0 { TIMEOUT_MAX } else { Duration::from_secs(seconds).min(TIMEOUT_MAX) };
    super::run(async |client: Client| {
        let deadline = Instant::now() + limit;
        wait(&client, deadline).await.map_err(|reason| {
            let reason = reason.message;
            Error::unavailable(format_args!(
                "LXD still not running after {seconds}s timeout ({reason})"
            ))
        })
    })
}

/// Waits until the daemon is ready. Returns the error of the last attempt if the deadline passes.
async fn wait(client: &Client, deadline: Instant) -> Result<()> {
    // The daemon responds once it is ready, so no polling is needed after the connection is established.
    let url = paths::with_query(paths::INTERNAL_READY, &[("timeout", "-1")]);
    let mut reason = Error::unavailable("no response");
    loop {
        match timeout_at(deadline, client.get::<Value>(&url)).await {
            Err(_) => return Err(reason),
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => reason = error,
        }
        if timeout_at(deadline, sleep(RETRY_INTERVAL)).await.is_err() {
            return Err(reason);
        }
    }
}
