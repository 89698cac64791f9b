//! Copies of volumes and snapshots, also of those of other members and in other pools.

use super::create::{Draft, Origin, announce, build};
use super::users::require_unused;
use super::{Subject, given_or, one, task};
use crate::app::data::moved_backups::{self, Holder};
use crate::app::data::transfer::{Fetch, Purpose, parts};
use crate::app::model::locks::volume_lock;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::instances::State;
use crate::db::tables::snapshots::{self, SavedVolume, Snapshot};
use crate::db::tables::volumes::{self as table, Volume};
use crate::error::{Error, Result};
use crate::jobs::Locked;
use crate::operations::Progress;
use crate::peers::lookup::{self, OtherMember};
use base::id::{MoveId, SnapshotId, VolumeId};
use host::storage::{self, volumes};
use serde::{Deserialize, Serialize};
use shared_api::operations::Operation;
use shared_api::volumes::{CUSTOM, VolumeSource};

/// A new volume with the contents of another one, as members describe it to each other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VolumeCopy {
    pub(super) draft: Draft,
    /// The id of the original.
    pub(super) source: VolumeId,
    /// The snapshot whose contents the copy gets, or `None` for those of the volume.
    pub(super) snapshot: Option<String>,
    pub(super) has_snapshots: bool,
    /// Whether the copy replaces the original, which its member has locked.
    pub(super) is_move: bool,
}

/// An existing volume. It is locked until the copy is complete.
pub(super) struct Original {
    row: Volume,
    snapshot: Option<String>,
    /// The snapshots to copy, as those of the copy.
    pub(super) snapshots: Vec<Snapshot<SavedVolume>>,
    /// The id of the copy, if it replaces the original.
    moves_to: Option<VolumeId>,
    /// Its member, or `None` if that is this one. Other members lock it themselves while they send its data.
    owner: Option<OtherMember>,
    progress: Progress,
    _locked: Option<Locked>,
}

/// Creates a volume on this member with the contents of another one.
pub(super) async fn copy(
    ctx: &Context,
    subject: Subject<'_>,
    mut draft: Draft,
    source: VolumeSource,
) -> Result<Operation> {
    let (found, snapshot) = find_source(ctx, subject, &source).await?;
    // Clients may omit the content type and the size.
    draft.is_block = found.is_block;
    if found.is_block {
        draft.config.retain(|key, _| !key.starts_with("security."));
        if let Some(size) = found.config.get("size") {
            draft.config.entry("size".to_owned()).or_insert_with(|| size.clone());
        }
    }
    let has_snapshots = snapshot.is_none() && !source.volume_only;
    let copy = VolumeCopy { draft, source: found.id, snapshot, has_snapshots, is_move: false };
    let (own, who) = (ctx.clone(), subject.who.clone());
    let mut task = task("Copying storage volume", subject.project);
    task.may_cancel = true;
    ctx.operations.spawn(task, move |progress| async move {
        let draft = copy.draft.clone();
        create_copy(&own, copy, progress).await?;
        announce(&own, &who, &draft, &own.events.location());
        Ok(())
    })
}

/// Returns the volume that is to be copied, and the name of its snapshot if that is to be copied instead.
pub(super) async fn find_source(
    ctx: &Context,
    subject: Subject<'_>,
    source: &VolumeSource,
) -> Result<(Volume, Option<String>)> {
    let (name, snapshot) = match source.name.split_once('/') {
        Some((name, snapshot)) => (name, Some(snapshot.to_owned())),
        None => (source.name.as_str(), None),
    };
    let (pool, project) =
        (given_or(&source.pool, subject.pool), given_or(&source.project, subject.project));
    let original = Subject { pool: &pool, project: &project, kind: CUSTOM, name, ..subject };
    let own = ctx.events.location();
    let found = ctx.db.read(|tx| {
        let mut found = original.find_all(tx)?;
        if !source.location.is_empty() {
            found.retain(|volume| volume.member == source.location);
        } else if found.iter().any(|volume| volume.member == own) {
            found.retain(|volume| volume.member == own);
        }
        one(found, name)?.ok_or_else(|| {
            Error::not_found(format_args!(
                "Storage volume \"{name}\" in project \"{project}\" of type \"custom\" does not exist on pool \
                 \"{pool}\": Storage volume not found"
            ))
        })
    });
    Ok((found.await?, snapshot))
}

/// Receives a volume that moves to this member.
pub fn receive(ctx: &Context, copy: VolumeCopy) -> Result<Operation> {
    let (own, mut task) = (ctx.clone(), task("Receiving storage volume", &copy.draft.project));
    task.may_cancel = true;
    ctx.operations.spawn(task, |progress| async move { create_copy(&own, copy, progress).await })
}

/// Creates a volume with the contents of another one, which may be on another member.
pub(super) async fn create_copy(ctx: &Context, copy: VolumeCopy, progress: Progress) -> Result<()> {
    let draft = copy.draft.clone();
    build(ctx, &draft, &Origin::Copy(Box::new(Original::find(ctx, copy, progress).await?))).await
}

impl Original {
    async fn find(ctx: &Context, copy: VolumeCopy, progress: Progress) -> Result<Self> {
        let VolumeCopy { draft, source, snapshot, has_snapshots, is_move } = copy;
        let locked = match is_move {
            true => None,
            false => Some(ctx.jobs.lock([volume_lock(source)]).await),
        };
        let mut found = Self::read(ctx, source, draft.id, progress).await?;
        if let Some(name) = &snapshot
            && !found.snapshots.iter().any(|snapshot| snapshot.name == *name)
        {
            return Err(Error::not_found("Snapshot not found"));
        }
        found.snapshots.retain(|_| has_snapshots);
        Ok(Self { snapshot, moves_to: is_move.then_some(draft.id), _locked: locked, ..found })
    }

    /// Returns a volume that the caller has locked, with its snapshots as those of the volume with the id `copy`.
    pub(super) async fn read(
        ctx: &Context,
        source: VolumeId,
        copy: VolumeId,
        progress: Progress,
    ) -> Result<Self> {
        let read = ctx.db.read(|tx| {
            let row = table::by_id(tx, source)?;
            Ok((row, snapshots::of_volume(tx, source)?))
        });
        let (row, mut snapshots) = read.await?;
        let row = row.ok_or_else(gone)?;
        for snapshot in &mut snapshots {
            (snapshot.id, snapshot.volume) = (SnapshotId::random(), copy);
        }
        let owner = match row.node == ctx.node.id() {
            true => None,
            false => Some(lookup::by_id(ctx, row.node).await?.ok_or_else(gone)?),
        };
        Ok(Self { row, snapshot: None, snapshots, moves_to: None, owner, progress, _locked: None })
    }

    /// Returns whether the copy replaces the original in the same project.
    pub(super) fn stays_in(&self, project: &str) -> bool {
        self.moves_to.is_some() && self.row.project == project
    }

    /// Copies the stored backups if the copy replaces the original.
    pub(super) async fn fetch_backups(&self, ctx: &Context) -> Result<()> {
        let Some(copy) = self.moves_to else { return Ok(()) };
        let Volume { id, project, pool, name, .. } = &self.row;
        match &self.owner {
            Some(member) => {
                Holder { member, project, pool: Some(pool), name }.fetch(ctx, copy).await
            }
            None => moved_backups::link(ctx, *id, copy).await,
        }
    }

    /// Copies the snapshots and then the contents to claimed `names`, of which `None` is a new volume.
    pub(super) async fn fetch(
        &self,
        ctx: &Context,
        pool: &storage::Pool,
        (claim, names): (&volumes::Claim, &[Option<String>]),
    ) -> Result<()> {
        let mut parts = parts(&self.snapshots);
        parts[self.snapshots.len()].clone_from(&self.snapshot);
        let data = Fetch {
            volume: self.row.id,
            pool: &self.row.pool,
            owner: self.owner.as_ref(),
            parts,
            names,
            purpose: self
                .moves_to
                .map(MoveId::to)
                .map_or(Purpose::Copy { live: false }, Purpose::Move),
            progress: &self.progress,
        };
        data.into_volume(ctx, pool, claim).await
    }

    /// Gives up the original if the copy replaces it. Its member deletes it then.
    pub(super) fn release(&self, tx: &mut Tx<'_>) -> Result<()> {
        if self.moves_to.is_none() {
            return Ok(());
        }
        let present = table::by_id(tx, self.row.id)?;
        present.filter(|present| present.state == State::Ready).ok_or_else(gone)?;
        require_unused(tx, self.row.id)?;
        table::set_state(tx, self.row.id, State::Deleting)
    }
}

fn gone() -> Error {
    Error::conflict("The volume was deleted or moved in the meantime")
}
