//! The changes of a machine that only a round takes to its holders, because they do not pass through its disks.

use crate::replicas::scope::Scope;
use host::storage::volumes::points::Unmirrored;
use lxd_member::context::Context;
use lxd_resources::pools::volume_path;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// The pause between two looks at the files.
const PERIOD: Duration = Duration::from_secs(1);

/// A task that ends when a file beside the root disk changes. A pool that hangs only blocks this task.
pub(in crate::replicas) struct Watch(AbortOnDropHandle<()>);

impl Watch {
    /// Begins to watch a machine with synchronous replicas.
    pub(in crate::replicas) async fn begin(ctx: &Context, scope: &Scope) -> Option<Self> {
        let root = scope.volumes.first().filter(|_| scope.is_synchronous())?;
        let volume = volume_path(ctx, &root.pool, &root.name.on_host());

        // A volume that becomes unreadable counts as changed, and the round reports the cause.
        let first = Unmirrored::read(volume.clone()).await.ok();
        let task = tokio::spawn(async move {
            while Unmirrored::read(volume.clone()).await.ok() == first {
                sleep(PERIOD).await;
            }
        });
        Some(Self(AbortOnDropHandle::new(task)))
    }

    pub(in crate::replicas) fn has_seen_change(&self) -> bool {
        self.0.is_finished()
    }
}
