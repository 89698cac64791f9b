//! Creating snapshots.

use super::snapshot_url;
use super::volumes::changed_volumes;
use crate::data::dates::limit_expiry;
use crate::data::snapshot_names::{self, choose, used_names};
use crate::data::snapshots::{self, Target};
use crate::instances::exports::from_backup::require_complete;
use crate::instances::{available_pool, require_here, task};
use crate::volumes::exclusive::{Disk, Selection};
use crate::volumes::parts::{self, Part};
use base::clock;
use base::failpoint::reached;
use base::id::SnapshotId;
use lxd_member::access::{Action, Caller, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::snapshots::{self as table, Saved, Snapshot, TakenBy};
use lxd_member::db::tables::volumes::{self, Volume};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::Job;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::locks::{data_lock, instance_locks, volume_lock};
use lxd_resources::model::{links, projects, protect};
use shared_api::config::Map;
use shared_api::instances::InstanceSnapshotsPost;
use shared_api::operations::Operation;

/// Takes a snapshot of an instance of this member.
pub async fn create_snapshot(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceSnapshotsPost,
) -> Result<Operation> {
    if request.stateful {
        let text = "Stateful snapshots are not supported by this server";
        return Err(Error::invalid(text));
    }
    if !request.name.is_empty() {
        snapshot_names::check(&request.name)?;
    }
    let volumes = Selection::of_snapshot("disk_volumes_mode", &request.disk_volumes_mode)?;
    let row = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row;
    projects::require_allowed(&ctx.db, project, "snapshot").await?;

    let task = task("Snapshotting instance", project, name);
    let ctx = ctx.clone();
    let who = who.clone();
    let operations = ctx.operations.clone();
    operations.spawn(task, move |_| async move {
        let order = Order { who: &who, request: &request, volumes, taken_by: TakenBy::Hand };
        take(&ctx, &row, order).await
    })
}

/// The settings and the cause of a new snapshot.
#[derive(Clone, Copy)]
pub(super) struct Order<'a> {
    pub who: &'a Caller,
    pub request: &'a InstanceSnapshotsPost,
    pub volumes: Selection,
    pub taken_by: TakenBy,
}

/// A locked instance with the volumes that its snapshot includes.
struct LockedInstance {
    row: Instance,
    disks: Vec<Disk>,
}

/// The planned snapshot of one instance.
struct Share {
    /// The instance with the keys of its policy.
    found: Expanded,
    root: Volume,
    saved: Saved,
}

/// Takes a snapshot. After a crash, it is complete with all its parts and those of its group, or none of them exists.
pub(super) async fn take(ctx: &Context, row: &Instance, order: Order<'_>) -> Result<()> {
    let group = ctx.db.read_local(|tx| {
        let found = expand::by_id(tx, row.id)?;
        order.volumes.group(tx, &found)
    });
    let mut ids = group.await?.ids;
    let _locked = ctx.jobs.lock(instance_locks(&ids)).await;

    // The keys of the requested instance decide the name and the expiry.
    ids.sort_by_key(|id| *id != row.id);
    let mut subjects = Vec::new();
    let mut objects = Vec::new();
    for id in ids {
        let found = require_here(ctx, id, &row.project).await?;
        if id != row.id {
            let other = Object::instance(&row.project, &found.row.name);
            authorize(order.who, Action::ManageSnapshots, &other)?;
        }

        let disks = ctx.db.read_local(|tx| order.volumes.disks(tx, &found)).await?;
        objects.push(data_lock(id.volume()));
        for disk in &disks {
            disk.authorize(order.who, Action::ManageSnapshots)?;
            objects.push(volume_lock(disk.volume.id));
        }
        subjects.push(LockedInstance { row: found.row, disks });
    }

    let steps = async |job: &mut Job| Box::pin(order.run(ctx, job, &subjects)).await;
    ctx.jobs.run(ctx, "Snapshotting instance", objects, steps).await
}

impl Order<'_> {
    /// Takes the snapshots of instances that are locked together with their disks, with one name and at one moment.
    async fn run(self, ctx: &Context, job: &mut Job, subjects: &[LockedInstance]) -> Result<()> {
        let Self { who, request, .. } = self;
        let mut shares = Vec::new();
        let mut used = Vec::new();
        for subject in subjects {
            let share = self.plan(ctx, subject).await?;
            if !subject.disks.is_empty() || subjects.len() > 1 {
                require_complete(&share.found.row)?;
            }

            let pool = available_pool(ctx, &share.found).await?;
            let known = ctx.db.read_local(|tx| table::names(tx, share.root.id)).await?;
            used.extend(used_names(&pool, &share.root.on_host(), known, &request.name)?);
            shares.push(share);
        }
        let model = describe(&shares[0].found, &used, request, shares[0].saved.clone())?;

        let mut targets = Vec::new();
        let mut wholes = Vec::new();
        let mut all = Vec::new();
        for (Share { root, saved, .. }, subject) in shares.into_iter().zip(subjects) {
            let id = SnapshotId::random();
            let mut new = Snapshot { id, volume: root.id, saved, ..model.clone() };
            targets.push(Target::claim(ctx, job, &root, new.id, &new.name).await?);

            let mut list = Map::new();
            for disk in &subject.disks {
                let part = Part::new(ctx, disk, &new).await?;
                let Snapshot { id, name, .. } = &part.snapshot;
                targets.push(Target::claim(ctx, job, &part.volume, *id, name).await?);
                list.insert(disk.name.clone(), name.clone());
                all.push(part);
            }
            parts::set_listed(&mut new.saved, &list)?;
            wholes.push(new);
        }
        let users = Vec::from_iter(subjects.iter().map(|subject| subject.row.id));
        snapshots::take(ctx, job, &targets, &users).await?;

        let node = ctx.node.id();
        let stored = ctx.db.write_idempotent(|tx| {
            all.iter().try_for_each(|part| table::insert_on(tx, &part.snapshot, node))?;
            wholes.iter().try_for_each(|new| table::insert_on(tx, new, node))
        });
        stored.await?;
        reached("snapshot: stored");

        for LockedInstance { row: Instance { project, name, .. }, .. } in subjects {
            let source = snapshot_url(project, name, &model.name);
            ctx.events.lifecycle_in(project, "instance-snapshot-created", source, who, None);
        }
        all.iter().for_each(|part| part.announce_creation(ctx, who));
        Ok(())
    }

    /// Reads an instance whose volumes are locked by now.
    async fn plan(self, ctx: &Context, subject: &LockedInstance) -> Result<Share> {
        let id = subject.row.id;
        let taken_by = self.taken_by;
        let last_used = ctx.local.last_used().await?.remove(&id).unwrap_or_default();
        let read = ctx.db.read(|tx| {
            let found = expand::by_id(tx, id)?;
            if self.volumes.disks(tx, &found)? != subject.disks {
                return Err(changed_volumes());
            }

            let volumes = links::volumes::identify(tx, &found)?;
            let saved = Saved { taken_by, volumes, ..Saved::of(&found.row, last_used.clone()) };
            let root = volumes::by_id(tx, id.volume())?.context("read the root volume")?;
            let mut applied = protect::applied(tx, found.clone())?;
            limit_expiry(&mut applied.config, &found.config, taken_by);
            Ok(Share { found: applied, root, saved })
        });
        read.await
    }
}

fn describe(
    found: &Expanded,
    present: &[String],
    request: &InstanceSnapshotsPost,
    saved: Saved,
) -> Result<Snapshot> {
    let now = clock::now();
    let present: Vec<&str> = present.iter().map(String::as_str).collect();
    let (name, expires) = choose(&found.config, &present, &request.name, request.expires_at, now)?;
    if present.contains(&name.as_str()) {
        return Err(Error::conflict(format_args!(
            "Failed creating instance snapshot record \"{name}\": Add instance snapshot info to the database: \
             This \"instances_snapshots\" entry already exists"
        )));
    }
    let id = SnapshotId::random();
    let volume = found.row.id.volume();
    Ok(Snapshot { id, volume, name, created: now.to_string(), expires, saved })
}
