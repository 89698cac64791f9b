//! Pausing instances while their files are copied.

use super::shared;
use base::id::InstanceId;
use host::instance::Control;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Undo};
use parking_lot::MutexGuard;
use serde::{Deserialize, Serialize};
use std::io;

/// Runs a step of a job while the processes of instances are paused. Files that change while they are copied would be
/// damaged or missing.
pub async fn during<T>(
    ctx: &Context,
    job: &mut Job,
    ids: &[InstanceId],
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut paused = Vec::new();
    for &id in ids {
        if ctx.runtime.is_running(id) && !ctx.runtime.is_frozen(id) {
            job.undo(&Unpause(id)).await?;
            paused.push(Pause::record(ctx, id));
            control(ctx, id, Control::Freeze).await?;
        }
    }

    let done = step.await;
    for pause in paused {
        control(ctx, pause.id, Control::Unfreeze).await?;
    }
    done
}

/// Returns whether an instance is frozen until a client resumes it.
pub(crate) fn is_indefinite(ctx: &Context, id: InstanceId) -> bool {
    let pauses = pauses(ctx);
    !pauses.contains(&id) && ctx.runtime.is_frozen(id)
}

/// Continues the processes of an instance after a crash.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Unpause(InstanceId);

impl Undo for Unpause {
    const NAME: &'static str = "continue instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        // The pause of a machine may still be in progress.
        if ctx.runtime.is_running(self.0) {
            control(ctx, self.0, Control::Unfreeze).await
        } else {
            Ok(())
        }
    }
}

/// Acts on the processes of a running instance.
pub(crate) async fn control(ctx: &Context, id: InstanceId, action: Control) -> Result<()> {
    ctx.runtime.control(id, action).await.map_err(control_error)
}

pub(crate) fn control_error(error: io::Error) -> Error {
    Error::internal("Failed to control the instance").caused_by(error)
}

fn pauses(ctx: &Context) -> MutexGuard<'_, Vec<InstanceId>> {
    shared::state(ctx).pauses.lock()
}

/// An entry of [`pauses`], which ends with this value.
struct Pause {
    ctx: Context,
    id: InstanceId,
}

impl Pause {
    fn record(ctx: &Context, id: InstanceId) -> Self {
        pauses(ctx).push(id);
        Self { ctx: ctx.clone(), id }
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        pauses(&self.ctx).retain(|id| *id != self.id);
    }
}
