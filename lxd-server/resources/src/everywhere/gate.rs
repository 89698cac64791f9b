//! Keeps the starts of objects apart from their deletion by a change of the membership, and from a shutdown.
//!
//! A start learns of an ordinary deletion from the database. A server that leaves its cluster cannot write to it, so its
//! replica lists the objects until it is replaced.

use super::shared;
use base::limits;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use tokio::sync::{RwLock, RwLockReadGuard};

/// The permission to start objects. Its holder must neither lock objects nor ask for a second one.
pub(crate) type Permit<'a> = RwLockReadGuard<'a, Gate>;

/// Whether objects may start on this host.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Gate {
    #[default]
    Open,
    Closed,
}

/// Returns the permission to start objects, or an error while the gate is closed.
pub(crate) async fn enter(ctx: &Context) -> Result<Permit<'_>> {
    let permit = of(ctx).read().await;
    match *permit {
        Gate::Open => Ok(permit),
        Gate::Closed if ctx.stop.is_cancelled() => {
            Err(Error::unavailable("The daemon is stopping"))
        }
        Gate::Closed => Err(Error::conflict("This server is leaving its cluster")),
    }
}

/// Waits for the starts in progress, and prevents further ones until [`open`].
pub async fn close(ctx: &Context) {
    *of(ctx).write().await = Gate::Closed;
}

/// Closes the gate, so that tasks and jobs cannot start what a shutdown stops. The gate stays open if a start hangs.
pub async fn close_for_shutdown(ctx: &Context) {
    if tokio::time::timeout(limits::SHUTDOWN_STARTS_TIMEOUT, close(ctx)).await.is_err() {
        tracing::warn!("A storage pool or network is still being started");
    }
}

/// Allows starts again.
pub async fn open(ctx: &Context) {
    *of(ctx).write().await = Gate::Open;
}

/// Waits for the starts in progress.
pub async fn drain(ctx: &Context) {
    drop(of(ctx).write().await);
}

fn of(ctx: &Context) -> &RwLock<Gate> {
    &shared::state(ctx).gate
}
