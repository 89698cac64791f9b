//! Copies of instances and snapshots, also of those of other members and in other pools.

use crate::access::{Action, Entity, authorize};
use crate::app::data::transfer::{Fetch, Purpose, parts};
use crate::app::model::expand::{self, Expanded};
use crate::app::model::locks::instance_lock;
use crate::app::model::projects::Place;
use crate::context::Context;
use crate::db::tables::snapshots::{self as table, Snapshot};
use crate::error::{Error, Result};
use crate::jobs::Locked;
use crate::operations::Progress;
use crate::peers::lookup::{self, OtherMember};
use base::id::{InstanceId, SnapshotId};
use host::storage::Pool;
use host::storage::volumes::Claim;
use shared_api::instances::InstanceSource;

/// The instance or snapshot that a client wants to copy.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    project: String,
    name: String,
    snapshot: Option<String>,
    /// Whether the snapshots of the instance are copied too.
    pub(super) has_snapshots: bool,
    /// Whether a running instance would have to be copied with its processes.
    live: bool,
    /// Whether an existing copy is brought up to date.
    pub(super) refresh: bool,
}

/// An existing instance or snapshot. It is locked until the copy is complete.
pub(super) struct Original {
    instance: Expanded,
    snapshot: Option<String>,
    /// The snapshots to copy, with new ids.
    pub(super) snapshots: Vec<Snapshot>,
    live: bool,
    /// Its owner, or `None` if that is this member. Other members lock it themselves while they send its data.
    owner: Option<OtherMember>,
    progress: Progress,
    _locked: Locked,
}

impl Wanted {
    pub(super) fn parse(source: &InstanceSource, place: &Place<'_>) -> Result<Self> {
        if source.source.is_empty() {
            return Err(Error::invalid("Must specify a source instance"));
        }
        let project = if source.project.is_empty() { place.project } else { &source.project };
        authorize(place.who, Action::View, Entity::Project(project))?;
        let (name, snapshot) = match source.source.split_once('/') {
            Some((name, snapshot)) => (name, Some(snapshot.to_owned())),
            None => (source.source.as_str(), None),
        };
        if source.refresh && snapshot.is_some() {
            return Err(Error::invalid("Only instances can be refreshed, not snapshots"));
        }
        let has_snapshots = snapshot.is_none() && !source.instance_only && !source.container_only;
        let (project, name) = (project.to_owned(), name.to_owned());
        let (live, refresh) = (source.live, source.refresh);
        Ok(Self { project, name, snapshot, has_snapshots, live, refresh })
    }

    /// Finds the original for the instance with the id `copy`. An existing one is locked, too.
    pub(super) async fn find(
        &self,
        ctx: &Context,
        copy: InstanceId,
        progress: &Progress,
    ) -> Result<Original> {
        let Self { project, name, .. } = self;
        let found = ctx.db.read(|tx| expand::find(tx, project, name)).await.map_err(|error| {
            error.prefix(format_args!(
                "Failed to fetch instance \"{name}\" in project \"{project}\""
            ))
        })?;
        let id = found.row.id;
        if id == copy {
            return Err(Error::invalid("The instance is its own copy"));
        }
        let owner = match found.row.node == ctx.node.id() {
            true => None,
            false => lookup::by_id(ctx, found.row.node).await?,
        };
        let both =
            [owner.is_none().then(|| instance_lock(id)), self.refresh.then(|| instance_lock(copy))];
        let locked = ctx.jobs.lock(both.into_iter().flatten()).await;
        let read = ctx.db.read(|tx| Ok((expand::by_id(tx, id)?, table::of_instance(tx, id)?)));
        let (instance, mut snapshots) = read.await?;
        if instance.row.node != found.row.node {
            return Err(Error::conflict("The instance has moved to another member"));
        }
        if let Some(wanted) = &self.snapshot
            && !snapshots.iter().any(|snapshot| snapshot.name == *wanted)
        {
            return Err(super::snapshots::missing(project, name, wanted));
        }
        snapshots.retain(|_| self.has_snapshots);
        for snapshot in &mut snapshots {
            (snapshot.id, snapshot.volume) = (SnapshotId::random(), copy.volume());
            // Addresses and UUIDs belong to one instance.
            let config = &mut snapshot.saved.config;
            config.retain(|key, _| !key.starts_with("volatile.") || key == "volatile.base_image");
        }
        let (snapshot, live) = (self.snapshot.clone(), self.live);
        Ok(Original {
            instance,
            snapshot,
            snapshots,
            live,
            owner,
            progress: progress.clone(),
            _locked: locked,
        })
    }
}

impl Original {
    /// Copies the snapshots and then the files to claimed `names`, of which `None` is a new volume. A running instance is
    /// paused, unless a snapshot is copied.
    pub(super) async fn copy(
        &self,
        ctx: &Context,
        target: &Pool,
        (claim, names): (&Claim, &[Option<String>]),
    ) -> Result<()> {
        let mut parts = parts(&self.snapshots);
        parts[self.snapshots.len()].clone_from(&self.snapshot);
        let data = Fetch {
            volume: self.instance.row.id.volume(),
            pool: &self.instance.row.pool,
            owner: self.owner.as_ref(),
            parts,
            names,
            purpose: Purpose::Copy { live: self.live },
            progress: &self.progress,
        };
        data.into_volume(ctx, target, claim).await
    }
}
