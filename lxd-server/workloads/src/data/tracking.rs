//! The changes that a running machine reports of its disks, so that a round only reads these blocks.
//!
//! Without a report, the round reads the whole disk and compares checksums. A failure therefore only costs time.

use super::shared;
use base::id::InstanceId;
use host::instance::Machine;
use host::storage::volumes::points::{Capture, Format, SectionHeader};
use host::storage::volumes::{ChangedRanges, block};
use lxd_member::context::Context;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::error::Result;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use std::path::{Path, PathBuf};

/// A disk whose next section is read from its file.
pub(super) struct Tracked<'a> {
    machine: Machine<'a>,
    disk: PathBuf,
    header: SectionHeader,
}

impl<'a> Tracked<'a> {
    /// Begins to record the changes for the section after the next one. Returns `None` if `writer` records nothing.
    pub(super) async fn begin(
        ctx: &'a Context,
        writer: Option<InstanceId>,
        capture: &Capture,
    ) -> Option<Self> {
        let id = writer.filter(|_| capture.source().is_in_use())?;
        let machine = Machine::new(ctx.runtime().as_ref(), id);
        let header = capture.header;
        if header.format != Format::Files || !machine.is_running() {
            return None;
        }

        let disk = block::path(capture.pool(), capture.source().volume());
        let begun = machine.track(disk.clone(), header.point, header.number).await;
        begun.inspect_err(|error| tracing::debug!(%id, %error, "Changes are not recorded")).ok()?;
        Some(Self { machine, disk, header })
    }

    /// Passes on the changes since the previous section. A copy of the volume must already have been taken.
    pub(super) async fn report(self, capture: &mut Capture) {
        let Self { machine, disk, header } = self;
        let changes = match (header.number.checked_sub(1), header.base) {
            (Some(previous), _) => machine.changes(disk, header.point, previous).await,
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
pub(super) async fn fix(capture: &mut Capture, mut tracked: Option<Tracked<'_>>) -> Result<()> {
    // A live volume is read at once, while its guest is paused.
    if let Some(tracked) = tracked.take_if(|_| capture.is_live()) {
        tracked.report(capture).await;
    }
    capture.fix().await.map_err(host_error)?;

    // The guest may have written until the copy was taken.
    if let Some(tracked) = tracked {
        tracked.report(capture).await;
    }
    Ok(())
}

/// Lets a machine forget the changes since all points that no replica or standby has or receives.
pub(crate) async fn forget_unused(ctx: &Context, id: InstanceId) {
    let machine = Machine::new(ctx.runtime().as_ref(), id);
    if !machine.is_running() {
        return;
    }

    let Ok(all) = ctx.db.read_local(|tx| replicas::of_instance(tx, id)).await else { return };
    let mut points = Vec::from_iter(all.iter().flat_map(Replica::points));
    points.extend(shared::state(ctx).standby_points.lock().get(&id).into_iter().flatten());
    if let Err(error) = machine.keep_marks(&points).await {
        tracing::debug!(%id, %error, "Changes are still recorded");
    }
}
