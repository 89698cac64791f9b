//! Live moves, in which a machine keeps running. The receiver gets the disks as a replica in sync, and then the memory.
//!
//! After that, both members have a paused guest. The write of the handover decides which of them continues.

mod check;
mod receive;

pub use check::check;
pub use check::check_arrival;
pub(super) use receive::Arrival;

use crate::data::moves;
use crate::instances::state::{self, Stop};
use crate::instances::watch;
use crate::replicas::scope;
use base::id::{InstanceId, MoveId};
use host::instance::Machine;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::Object;
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::host_parts::OnHost;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::time::timeout;

/// The time for which a move waits until the machine is protected again.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(60);

/// The treatment of a running instance in a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Live {
    /// It restarts.
    Never,
    /// A machine keeps running unless something prevents that.
    IfPossible,
    /// The move fails unless it keeps running.
    Required,
}

impl Live {
    /// Returns the treatment for a value of `cluster.evacuate`.
    pub fn of_mode(mode: &str) -> Self {
        match mode {
            "live-migrate" => Self::Required,
            "auto" => Self::IfPossible,
            _ => Self::Never,
        }
    }

    /// Returns whether an instance of this member should keep running.
    pub fn applies(self, ctx: &Context, id: InstanceId) -> bool {
        match self {
            Self::Never => false,
            Self::IfPossible => Machine::new(ctx.runtime().as_ref(), id).is_running(),
            Self::Required => ctx.runtime().is_running(id),
        }
    }
}

/// Returns the memory of a machine for the receiver of its move.
pub async fn send_memory(
    ctx: &Context,
    id: InstanceId,
    transfer: MoveId,
) -> Result<impl AsyncRead + use<>> {
    let _locked = ctx.jobs.lock([memory_lock(id)]).await;
    moves::require_open(ctx, transfer).await?;

    Machine::new(ctx.runtime().as_ref(), id).leave().await.map_err(failed)
}

/// Returns an error unless a machine has sent all of its memory. QEMU continues the guest after any failure.
pub async fn confirm_memory(ctx: &Context, id: InstanceId) -> Result<()> {
    Machine::new(ctx.runtime().as_ref(), id).finish_transfer().await.map_err(failed)
}

/// Continues a machine that a closed move has left to this member.
pub(super) async fn stay(ctx: &Context, id: InstanceId) -> Result<()> {
    let _locked = ctx.jobs.lock([memory_lock(id)]).await;
    let machine = Machine::new(ctx.runtime().as_ref(), id);
    if !machine.is_moving() {
        return Ok(());
    }

    watch::watch(ctx, id);
    match machine.stay().await {
        Err(error) if machine.is_running() => Err(error).context("continue the virtual machine"),
        _ => Ok(()),
    }
}

/// Ends a machine that a closed move has given to another member.
pub(super) async fn discard(ctx: &Context, id: InstanceId) -> Result<()> {
    if !ctx.runtime().is_running(id) {
        return Ok(());
    }

    let _killing = ctx.jobs.lock([watch::kill_lock(id)]).await;
    state::halt(ctx, id, Stop::Forced).await
}

/// Waits until a moved machine with synchronous replicas can fail over again, or warns the client.
pub(super) async fn await_resync(ctx: &Context, id: InstanceId, progress: &Progress) {
    let is_pending = |tx: &mut Tx<'_>| {
        let scope = scope::by_id(tx, id)?;
        let is_guarded = scope.report.is_some_and(|report| report.is_guarded);
        let is_protected = scope.replicas.iter().any(|replica| scope.has_all_writes(replica))
            && (is_guarded || !scope.needs_guard());
        Ok(scope.is_synchronous() && !is_protected)
    };
    let resynced = async {
        let mut changes = ctx.db.changes();
        while changes.follow(Box::pin(ctx.db.read_local(is_pending))).await.unwrap_or(false) {
            changes.next().await;
        }
    };

    if !matches!(progress.unless_cancelled(timeout(RESYNC_TIMEOUT, resynced)).await, Ok(Ok(()))) {
        let text = "The replicas are still catching up; \"lxc protect status\" shows when they are current";
        Notes::new(progress).add(text.to_owned());
    }
}

/// Returns what is locked while a guest begins to leave, so that this cannot follow the end of its move.
fn memory_lock(id: InstanceId) -> Object {
    Object::named("memory of instance", &id.to_string())
}

fn failed(error: std::io::Error) -> Error {
    Error::internal(error).prefix("Failed to move the running machine")
}
