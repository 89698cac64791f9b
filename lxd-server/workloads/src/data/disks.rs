//! Captures the disks of running machines with a short pause.
//!
//! A machine reports which blocks it has written. Without a report, the whole disk counts as changed, so a failure only
//! costs time.

use super::shared;
use base::clock;
use base::id::{InstanceId, VolumeId};
use base::limits::{LIVE_COPY_ROUND_GOAL, PRECOPY_ROUNDS_MAX};
use host::instance::{Changes, Cursor, Machine};
use host::storage::Pool;
use host::storage::volumes::pieces::{Layout, Versions};
use host::storage::volumes::{LiveCopy, Volume, block};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::new_id;
use lxd_member::error::Result;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

/// A volume of this member with the instances that can change it.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub id: VolumeId,
    pub pool: &'a Pool,
    pub volume: &'a Volume,
    pub is_block: bool,
    pub users: &'a [InstanceId],
}

/// A block volume that is being captured.
pub struct Disk<'a> {
    ctx: &'a Context,
    source: Source<'a>,
    history: History,
    live_copy: Option<LiveCopy>,
}

/// A disk at the moment of a pause.
pub struct Captured {
    pub versions: Versions,
    pub live_copy: Option<LiveCopy>,
}

/// The changes of a disk up to its latest observation.
pub(crate) struct History {
    position: Position,
    versions: Versions,
}

/// The knowledge with which the next changes of a disk are found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Unknown,
    /// No guest could write, and the file had this ctime.
    Idle(Timestamp),
    /// A machine records its writes since this moment.
    Recorded {
        writer: InstanceId,
        cursor: Cursor,
    },
}

impl Source<'_> {
    /// Returns whether a machine that uses the volume is running.
    pub fn is_in_use(self, ctx: &Context) -> bool {
        self.users.iter().any(|id| Machine::new(ctx.runtime().as_ref(), *id).is_running())
    }

    /// Writes the cached data of a block volume to disk, which a pause would otherwise do.
    pub(super) async fn write_back(self) -> Result<()> {
        block::write_back(self.pool, self.volume).await.map_err(host_error)
    }
}

impl<'a> Disk<'a> {
    /// Begins a capture. A simultaneous one would make all changes unknown for both.
    pub fn new(ctx: &'a Context, source: Source<'a>) -> Self {
        let history = shared::state(ctx).disks.lock().remove(&source.id);
        Self { ctx, source, history: history.unwrap_or_else(History::unknown), live_copy: None }
    }

    /// Adds a live copy for a pool that cannot copy at once. With a `base`, it only has the pieces that differ from that.
    pub fn add_live_copy(&mut self, base: Option<Layout>) -> Result<()> {
        let Source { pool, volume, .. } = self.source;
        self.live_copy = Some(LiveCopy::new(pool, volume, base).map_err(host_error)?);
        Ok(())
    }

    pub fn has_live_copy(&self) -> bool {
        self.live_copy.is_some()
    }

    /// Completes the capture. The users must be paused, unless the disk has no live copy and is only read for a first pass.
    pub async fn finish(mut self) -> Result<Captured> {
        let changes = self.take_changes().await?;
        if let Some(live_copy) = &mut self.live_copy {
            live_copy.update(changes, &self.history.versions).await.map_err(host_error)?;
            live_copy.complete().await.map_err(host_error)?;
        }

        let Self { ctx, source, history, live_copy } = self;
        let versions = history.versions.clone();

        let mut all = shared::state(ctx).disks.lock();
        all.insert(source.id, history);
        all.retain(|_, history| history.is_continued(ctx));
        Ok(Captured { versions, live_copy })
    }

    async fn round(&mut self) -> Result<()> {
        self.source.write_back().await?;
        if self.live_copy.is_none() {
            return Ok(());
        }

        let changes = self.take_changes().await?;
        // The next changes will be unknown as well, so the pause has to copy everything.
        let is_futile = self.history.position == Position::Unknown;
        if let Some(live_copy) = self.live_copy.as_mut().filter(|_| !is_futile) {
            live_copy.update(changes, &self.history.versions).await.map_err(host_error)?;
            live_copy.write_back().await.map_err(host_error)?;
        }
        Ok(())
    }

    /// Returns the changes since the previous call, or `None` if they are unknown, and renews the versions.
    async fn take_changes(&mut self) -> Result<Option<Vec<Range<u64>>>> {
        let cursor = Cursor(new_id());
        let mut reports = self.ask_users(cursor).await;

        match reports.pop() {
            None => {
                let time = block::changed_at(self.source.pool, self.source.volume).await;
                Ok(self.history.rest(time.map_err(host_error)?))
            }
            Some(Report { writer, changes: Some(changes) }) if reports.is_empty() => {
                Ok(self.history.record(Position::Recorded { writer, cursor }, changes))
            }
            Some(_) => {
                self.history = History::unknown();
                Ok(None)
            }
        }
    }

    /// Returns the reports of the machines that may write to the disk.
    async fn ask_users(&self, next: Cursor) -> Vec<Report> {
        let since = match self.history.position {
            Position::Recorded { cursor, .. } => Some(cursor),
            Position::Idle(_) | Position::Unknown => None,
        };

        let mut reports = Vec::new();
        for &writer in self.source.users {
            let machine = Machine::new(self.ctx.runtime().as_ref(), writer);
            if !machine.is_running() {
                continue;
            }

            let file = block::path(self.source.pool, self.source.volume);
            let changes = machine.take_changes(file, since, next).await;
            let changes =
                changes.inspect_err(|error| tracing::debug!(%error, "Changes are not recorded"));
            reports.push(Report { writer, changes: changes.ok() });
        }

        reports.retain(|report| report.changes != Some(Changes::Unwritable));
        reports
    }
}

/// Prepares disks for the pause in which they are [finished](Disk::finish), while their guests run.
pub async fn catch_up(disks: &mut BTreeMap<VolumeId, Disk<'_>>) -> Result<()> {
    for _ in 0..PRECOPY_ROUNDS_MAX {
        let started = Instant::now();
        for disk in disks.values_mut() {
            disk.round().await?;
        }

        if started.elapsed() < LIVE_COPY_ROUND_GOAL {
            break;
        }
    }
    Ok(())
}

/// The answer of a machine.
struct Report {
    writer: InstanceId,
    /// `None` after an error, as with the supervisor of 0.4.
    changes: Option<Changes>,
}

impl History {
    fn unknown() -> Self {
        Self { position: Position::Unknown, versions: Versions::new(clock::now()) }
    }

    /// Notes that no guest writes to the disk, whose file has this ctime, and returns the changes.
    fn rest(&mut self, changed_at: Timestamp) -> Option<Vec<Range<u64>>> {
        let position = Position::Idle(changed_at);
        let is_unchanged = self.position == position;

        *self = Self { position, versions: Versions::new(changed_at) };
        is_unchanged.then(Vec::new)
    }

    /// Notes the report of the only writer, and returns the changes.
    fn record(&mut self, position: Position, changes: Changes) -> Option<Vec<Range<u64>>> {
        let Changes::Ranges(ranges) = changes else {
            *self = Self { position, ..Self::unknown() };
            return None;
        };

        self.position = position;
        self.versions.renew(&ranges, clock::now());
        Some(ranges)
    }

    /// Returns whether a later capture can use the history.
    fn is_continued(&self, ctx: &Context) -> bool {
        matches!(self.position, Position::Recorded { writer, .. } if ctx.runtime().is_running(writer))
    }
}
