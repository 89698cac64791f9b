//! `/internal/ready`: waits until storage pools and networks have been started.

use std::time::Duration;

use axum::extract::State;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::http::authentication::Local;
use crate::http::extract::Query;
use crate::http::respond::Empty;

/// Waits until the daemon is ready, for at most `?timeout=` seconds. Without a timeout the response is immediate, and a
/// negative one waits forever.
pub(super) async fn get(_: Local, State(ctx): State<Context>, query: Query) -> Result<Empty> {
    let seconds = query.get("timeout").map_or(Ok(0), str::parse::<i64>);
    let seconds = seconds.map_err(|_| Error::invalid("Bad timeout"))?;
    ctx.db.require_supported()?;
    let mut changes = ctx.ready.subscribe();
    let ready = async {
        tokio::select! {
            ready = changes.wait_for(|ready| *ready) => ready.is_ok(),
            () = ctx.stop.cancelled() => false,
        }
    };
    let ready = match u64::try_from(seconds) {
        Err(_) => ready.await,
        Ok(seconds) => {
            let limit = Duration::from_secs(seconds);
            tokio::time::timeout(limit, ready).await.unwrap_or(false)
        }
    };
    if ready { Ok(Empty) } else { Err(Error::unavailable("LXD daemon not ready yet")) }
}
