//! The instance or custom volume whose data a copy, a refresh or a move receives.

use super::moved_exports;
use super::reading::parts;
use super::transfer::{Delivery, Fetch, Purpose, fetch_together};
use base::id::{SnapshotId, VolumeId};
use host::allowance::Allowance;
use host::storage::Pool;
use host::storage::volumes::Claim;
use lxd_member::context::Context;
use lxd_member::db::tables::snapshots::{self, Snapshot};
use lxd_member::db::tables::volumes::{self as table, Volume};
use lxd_member::error::Result;
use lxd_member::jobs::Locked;
use lxd_member::operations::Progress;
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_resources::model::allowances;
use serde::de::DeserializeOwned;

/// An existing volume on any member, whose snapshots have configurations of type `C`.
pub(crate) struct Original<C> {
    pub row: Volume,
    /// The snapshots to copy, as those of the copy.
    pub snapshots: Vec<Snapshot<C>>,
    /// The snapshot whose contents the copy gets, or `None` for those of the volume.
    pub snapshot: Option<String>,
    /// The project in which the copy gets the stored backups, although the original stays.
    pub backups_for: Option<String>,
    purpose: Purpose,
    /// The id of the copy. An instance keeps its id when it moves.
    copy: VolumeId,
    /// The owner, or `None` if that is this member. Other members lock the volume themselves while they send its data.
    owner: Option<OtherMember>,
    progress: Progress,
    locked: Option<Locked>,
}

impl<C: DeserializeOwned + Send + Sync + 'static> Original<C> {
    /// Returns the volume `id` as the original of the volume `copy`, or `None` if it is gone. The caller has locked it, if
    /// it is on this member.
    pub(crate) async fn read(
        ctx: &Context,
        id: VolumeId,
        copy: VolumeId,
        purpose: Purpose,
        progress: &Progress,
    ) -> Result<Option<Self>> {
        let read = ctx.db.read(|tx| Ok((table::by_id(tx, id)?, snapshots::of::<C>(tx, id)?)));
        let (Some(row), mut snapshots) = read.await? else { return Ok(None) };
        for snapshot in snapshots.iter_mut().filter(|_| copy != id) {
            (snapshot.id, snapshot.volume) = (SnapshotId::random(), copy);
        }

        let mut owner = None;
        if row.node != ctx.node.id() {
            let Some(member) = lookup::by_id(ctx, row.node).await? else { return Ok(None) };
            owner = Some(member);
        }

        Ok(Some(Self {
            row,
            snapshots,
            snapshot: None,
            backups_for: None,
            purpose,
            copy,
            owner,
            progress: progress.clone(),
            locked: None,
        }))
    }

    /// Keeps locks until the original is dropped.
    pub(crate) fn holding(self, locked: Option<Locked>) -> Self {
        Self { locked, ..self }
    }

    /// Returns the locks for a caller that needs them for longer than the original.
    pub(crate) const fn take_locks(&mut self) -> Option<Locked> {
        self.locked.take()
    }

    /// Returns whether one of the snapshots to copy has this name.
    pub(crate) fn has_snapshot(&self, name: &str) -> bool {
        self.snapshots.iter().any(|snapshot| snapshot.name == name)
    }

    /// Returns whether the copy replaces the original.
    pub(crate) const fn is_moving(&self) -> bool {
        !matches!(self.purpose, Purpose::Copy { .. })
    }

    /// Creates the claimed volume and its snapshots. A move also brings the stored backups. Running instances are paused,
    /// unless a snapshot is copied.
    pub(crate) async fn fetch(&self, ctx: &Context, pool: &Pool, claim: &Claim) -> Result<()> {
        if self.is_moving() || self.backups_for.is_some() {
            self.fetch_backups(ctx).await?;
        }
        fetch_together(ctx, vec![self.delivery(pool, claim)]).await
    }

    /// Returns the data for the claimed volume and its snapshots.
    pub(crate) fn delivery<'a>(&'a self, pool: &'a Pool, claim: &'a Claim) -> Delivery<'a> {
        Delivery { data: self.data(parts(self.snapshot_names(), None)), pool, claim }
    }

    /// Stores the backups of the original as those of the copy.
    pub(crate) async fn fetch_backups(&self, ctx: &Context) -> Result<()> {
        let allowance = match &self.backups_for {
            Some(project) => {
                allowances::of(ctx, project, "export", allowances::Purpose::Files).await?
            }
            None => Allowance::new("export"),
        };
        moved_exports::fetch(ctx, &self.row, self.owner.as_ref(), self.copy, &allowance).await
    }

    /// Returns the snapshots and then the contents as data that is received under `names`.
    pub(super) fn data(&self, names: Vec<Option<String>>) -> Fetch<'_> {
        Fetch {
            volume: self.row.id,
            project: &self.row.project,
            pool: &self.row.pool,
            owner: self.owner.as_ref(),
            parts: parts(self.snapshot_names(), self.snapshot.clone()),
            names,
            purpose: self.purpose,
            progress: Some(&self.progress),
        }
    }

    fn snapshot_names(&self) -> impl Iterator<Item = &String> {
        self.snapshots.iter().map(|snapshot| &snapshot.name)
    }
}
