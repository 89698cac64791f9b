//! `/internal/ready`: waits until storage pools and networks have been started, and for an upgrade of the schema if
//! all members support it.

use std::time::Duration;

use axum::extract::State;

use crate::http::extract::Query;
use crate::http::respond::Empty;
use lxd_control::cluster;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};

/// Interval of checks for the end of an upgrade of the schema.
const INTERVAL: Duration = Duration::from_millis(100);

/// Waits until the daemon is ready, for at most `?timeout=` seconds. Without a timeout the response is immediate, and a
/// negative one waits forever.
pub(super) async fn get(State(ctx): State<Context>, query: Query) -> Result<Empty> {
    let seconds = query.get("timeout").map_or(Ok(0), str::parse::<i64>);
    let seconds = seconds.map_err(|_| Error::invalid("Bad timeout"))?;
    ctx.db.require_supported()?;
    let ready = async {
        tokio::select! {
            ready = wait(&ctx) => ready.is_ok(),
            () = ctx.stop.cancelled() => false,
        }
    };
    let ready = match u64::try_from(seconds) {
        Err(_) => ready.await,
        Ok(0) => is_ready(&ctx).await?,
        Ok(seconds) => {
            let limit = Duration::from_secs(seconds);
            tokio::time::timeout(limit, ready).await.unwrap_or(false)
        }
    };
    if ready { Ok(Empty) } else { Err(Error::unavailable("LXD daemon not ready yet")) }
}

async fn wait(ctx: &Context) -> Result<()> {
    // Cannot fail, because the sender exists.
    let _ = ctx.ready.subscribe().wait_for(|ready| *ready).await;
    while !is_ready(ctx).await? {
        tokio::time::sleep(INTERVAL).await;
    }
    Ok(())
}

async fn is_ready(ctx: &Context) -> Result<bool> {
    let has_started = *ctx.ready.borrow();
    Ok(has_started && !cluster::is_upgrade_due(ctx).await?)
}
