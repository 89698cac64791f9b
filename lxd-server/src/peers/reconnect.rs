//! Long work with another member that continues after an interruption of the network.

use super::ConnectError;
use super::lookup::OtherMember;
use crate::context::Context;
use crate::error::{Error, Kind, Result};
use crate::limits;
use crate::operations::Progress;
use serde::Serialize;
use shared_api::operations::Operation;
use shared_api::paths;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Pause before each attempt to reach a member.
const PAUSE: Duration = Duration::from_millis(250);

/// Starts an operation on a member, and reports its progress until it has ended.
pub async fn delegate(
    ctx: &Context,
    member: &OtherMember,
    (path, body): (&str, &impl Serialize),
    progress: &Progress,
) -> Result<()> {
    let mut operation: Operation = member.remote.post(path, body).await?;
    let wait = paths::operation_wait(operation.id.to_string());
    let wait = paths::with_query(&wait, &[("timeout", "1")]);
    while !operation.status_code.is_final() {
        if let Some(metadata) = operation.metadata {
            progress.set_metadata(metadata);
        }
        operation = retry(ctx, member, || member.remote.get(&wait)).await?;
    }
    if operation.err.is_empty() { Ok(()) } else { Err(Error::invalid(operation.err)) }
}

/// Repeats a short, idempotent request until the member answers it.
pub(super) async fn retry<T, F: Future<Output = Result<T>>>(
    ctx: &Context,
    member: &OtherMember,
    request: impl Fn() -> F,
) -> Result<T> {
    let started = Instant::now();
    while started.elapsed() < limits::TRANSFER_INTERRUPTION_MAX {
        match timeout(limits::PEER_TIMEOUT, request()).await {
            // A member that was cut off rejects requests until its database is up to date.
            Ok(Err(error)) if matches!(error.kind, Kind::Unreachable | Kind::Unavailable) => {}
            Ok(answer) => return answer,
            Err(_) => {}
        }
        wait(ctx, member).await?;
    }
    Err(member.remote.lost())
}

/// Waits until a member responds again, for at most [`limits::TRANSFER_INTERRUPTION_MAX`].
///
/// # Errors
/// Fails at once if one of the daemons has stopped, because its part of the work is lost.
pub(super) async fn wait(ctx: &Context, member: &OtherMember) -> Result<()> {
    let started = Instant::now();
    loop {
        sleep(PAUSE).await;
        let Err(error) = member.remote.probe().await else { return Ok(()) };
        let has_stopped = error == ConnectError::Refused || ctx.stop.is_cancelled();
        if has_stopped || started.elapsed() > limits::TRANSFER_INTERRUPTION_MAX {
            return Err(error.at(&member.remote.address));
        }
    }
}
