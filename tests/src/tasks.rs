//! Runs of the daemon's background tasks on request, so that tests need not wait for their periods.

use anyhow::{Context, Result};
use serde_json::json;

use crate::{api::Api, host::Host};

/// Runs a task once on a host and waits for its end. The names are in `daemon.rs` of lxd-server.
pub fn run_task(host: &Host, name: &str) -> Result<()> {
    let ended = Api::of(host).post(&format!("/internal/test/tasks/{name}"), &json!({}));
    ended.map(drop).with_context(|| format!("run the task {name} on {}", host.name))
}
