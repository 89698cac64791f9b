//! The changes that a running machine reports of its disks, so that a round only reads these blocks.
//!
//! Without a report, the round reads the whole disk and compares checksums. A failure therefore only costs time.

use super::store_error;
use base::id::{InstanceId, PointId};
use host::instance::Machine;
use host::path::Directory;
use host::storage::volumes::replica::{Capture, Format, SectionHeader};
use host::storage::volumes::{ChangedRanges, block};
use lxd_member::context::Context;
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::error::Result;
use lxd_resources::pools::volume_path;
use std::path::{Path, PathBuf};

/// A disk whose next section is read from its file.
pub(super) struct Tracked<'a> {
    machine: Machine<'a>,
    disk: PathBuf,
    part: SectionHeader,
}

impl<'a> Tracked<'a> {
    /// Begins to record the changes for the section after the next one. Returns `None` if the machine records nothing.
    pub(super) async fn begin(
        ctx: &'a Context,
        id: InstanceId,
        volume: &Replicated,
        part: SectionHeader,
    ) -> Option<Self> {
        let machine = Machine::new(&*ctx.runtime, id);
        if part.format != Format::Files || volume.length.is_none() || !machine.is_running() {
            return None;
        }

        let disk = disk_of(ctx, volume);
        let begun = machine.track(disk.clone(), part.point, part.number).await;
        begun.inspect_err(|error| tracing::debug!(%id, %error, "Changes are not recorded")).ok()?;
        Some(Self { machine, disk, part })
    }

    /// Passes on the changes since the previous section. A copy of the volume must already have been taken.
    pub(super) async fn report(self, capture: &mut Capture) {
        let Self { machine, disk, part } = self;
        let changes = match (part.number.checked_sub(1), part.base) {
            (Some(previous), _) => machine.changes(disk, part.point, previous).await,
            (None, Some(base)) => machine.changes(disk, base, u32::MAX).await,
            (None, None) => return,
        };

        if let Ok(changes) = changes {
            let mut ranges = ChangedRanges::default();
            ranges.insert(Path::new(block::FILE), changes);
            capture.report(ranges);
        }
    }
}

/// Like [`Capture::fix`], for a disk that may be tracked.
pub(super) async fn fix(
    capture: &mut Capture,
    mut tracked: Option<Tracked<'_>>,
) -> Result<SectionHeader> {
    // A live volume is read at once, while its guest is paused.
    if let Some(tracked) = tracked.take_if(|_| capture.is_live()) {
        tracked.report(capture).await;
    }
    let part = capture.fix().await.map_err(store_error)?;

    // The guest may have written until the copy was taken.
    if let Some(tracked) = tracked {
        tracked.report(capture).await;
    }
    Ok(part)
}

/// Lets a machine forget the changes since all other points.
pub(super) async fn keep(ctx: &Context, id: InstanceId, points: &[PointId]) {
    let machine = Machine::new(&*ctx.runtime, id);
    if machine.is_running()
        && let Err(error) = machine.keep_marks(points).await
    {
        tracing::debug!(%id, %error, "Changes are still recorded");
    }
}

/// Returns the file with the disk of a block volume.
pub(super) fn disk_of(ctx: &Context, volume: &Replicated) -> PathBuf {
    volume_path(ctx, &volume.pool, &volume.name.on_host()).entry(block::FILE)
}
