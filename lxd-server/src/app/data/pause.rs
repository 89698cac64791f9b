//! Pausing instances while their files are copied.

use crate::context::Context;
use crate::error::{Error, Result};
use crate::jobs::{Job, Undo};
use base::id::InstanceId;
use host::instance::{self, Container};
use serde::{Deserialize, Serialize};
use std::io;

/// Runs a step of a job while the processes of instances are paused. Files that change while they are copied would be
/// damaged or missing.
pub(in crate::app) async fn during<T>(
    ctx: &Context,
    job: &mut Job,
    ids: &[InstanceId],
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut paused = Vec::new();
    for id in ids {
        let container = instance::container(&ctx.dir, *id);
        if container.running().is_some() && !container.is_frozen() {
            job.undo(&Unpause(*id)).await?;
            blocking(container.clone(), Container::freeze).await?;
            paused.push(container);
        }
    }
    let done = step.await;
    for container in paused {
        blocking(container, Container::unfreeze).await?;
    }
    done
}

/// Continues the processes of an instance after a crash.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Unpause(InstanceId);

impl Undo for Unpause {
    const NAME: &'static str = "continue instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let container = instance::container(&ctx.dir, self.0);
        if container.is_frozen() { blocking(container, Container::unfreeze).await } else { Ok(()) }
    }
}

/// Runs a call that waits for the kernel.
pub(in crate::app) async fn blocking(
    container: Container,
    work: impl FnOnce(&Container) -> io::Result<()> + Send + 'static,
) -> Result<()> {
    let done = tokio::task::spawn_blocking(move || work(&container)).await;
    done.map_err(|_| Error::internal("A task panicked"))?.map_err(control_error)
}

pub(in crate::app) fn control_error(error: io::Error) -> Error {
    Error::internal("Failed to control the container").caused_by(error)
}
