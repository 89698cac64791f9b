//! Bringing a copy of an instance up to date: `lxc copy --refresh`.

use super::copy::{Original, Wanted};
use super::expand::{self, Expanded};
use super::snapshots::{Contents, RemoveSnapshot, delete_locked};
use super::{available_pool, data_lock, root_size, task, volume};
use crate::app::everywhere::host_error;
use crate::caller::Caller;
use crate::context::Context;
use crate::db::new_id;
use crate::db::tables::instances::Instance;
use crate::db::tables::snapshots::{self as table, Snapshot};
use crate::error::{Error, Result};
use crate::failpoint::reached;
use crate::host::instance;
use crate::host::storage::volumes::{self, Volume};
use crate::host::storage::{self, Pool};
use crate::jobs::Job;
use serde::Serialize;
use shared_api::operations::Operation;

/// New contents of a volume. They are received as a snapshot of it, which then replaces the files of the volume at once.
pub(in crate::app) struct Replacement(Contents);

/// Replaces the files of a stopped instance of this member by those of the original. It gets the snapshots that it lacks, and
/// loses those that the original does not have, unless only the instance is wanted.
pub(super) fn refresh(
    ctx: &Context,
    who: &Caller,
    wanted: Wanted,
    copy: Instance,
) -> Result<Operation> {
    let (ctx, who, operations) = (ctx.clone(), who.clone(), ctx.operations.clone());
    operations.spawn(
        task("Creating instance", &copy.project, &copy.name),
        move |progress| async move {
            let mut original = wanted.find(&ctx, copy.id, &progress).await?;
            let read = ctx
                .db
                .read(|tx| Ok((expand::by_id(tx, copy.id)?, table::of_instance(tx, copy.id)?)));
            let (found, present) = read.await?;
            if found.row.node != ctx.node.id() {
                return Err(Error::not_found("Instance not found"));
            }
            if instance::container(&ctx.dir, copy.id).running().is_some() {
                let text = "Failed getting exclusive access to instance: Instance is running";
                return Err(Error::invalid(text));
            }
            let outdated = compare(&mut original.snapshots, &present);
            for old in outdated.into_iter().filter(|_| wanted.has_snapshots) {
                delete_locked(&ctx, &who, &found, old).await?;
            }
            replace(&ctx, &found, &original).await
        },
    )
}

/// Copies the new snapshots, and then the files in one step.
async fn replace(ctx: &Context, found: &Expanded, original: &Original) -> Result<()> {
    let (id, volume) = (found.row.id, volume(&found.row.project, &found.row.name));
    let pool = available_pool(ctx, found).await?;
    let replaced = ctx.jobs.run(ctx, "Refreshing instance", [data_lock(id)], async |job| {
        let new = Replacement::prepare(job, &pool, &volume, &original.snapshots).await?;
        original.copy(ctx, &pool, (&volume, Some(new.name()))).await?;
        // Its helpers would still use the old files.
        ctx.files.close(id).await;
        new.activate(ctx, &pool, &original.snapshots, root_size(&found.devices)).await
    });
    replaced.await
}

/// Removes the snapshots that the copy already has from those of the original. Returns those that only the copy has.
pub(in crate::app) fn compare<'a, C>(
    original: &mut Vec<Snapshot<C>>,
    copy: &'a [Snapshot<C>],
) -> Vec<&'a Snapshot<C>> {
    let is_same = |a: &Snapshot<C>, b: &Snapshot<C>| (&a.name, &a.created) == (&b.name, &b.created);
    let outdated = copy.iter().filter(|old| !original.iter().any(|new| is_same(new, old)));
    let outdated = outdated.collect();
    original.retain(|new| !copy.iter().any(|old| is_same(new, old)));
    outdated
}

impl Replacement {
    /// Records how to remove the new contents and snapshots if a later step fails.
    pub(in crate::app) async fn prepare<C>(
        job: &mut Job,
        pool: &Pool,
        volume: &Volume,
        snapshots: &[Snapshot<C>],
    ) -> Result<Self> {
        let id = new_id();
        let contents = |id, name| {
            let (pool, volume) = (pool.name.to_string(), volume.clone());
            Contents { id, pool, volume, name }
        };
        for new in snapshots {
            // Removing the new one later would remove this one.
            if volumes::has_snapshot(pool, volume, &new.name) {
                return Err(Error::conflict(format_args!(
                    "The copy has got a snapshot \"{}\" in the meantime",
                    new.name
                )));
            }
            job.undo(&RemoveSnapshot(contents(new.id, new.name.clone()))).await?;
        }
        let new = contents(id, format!(".new-{id}"));
        job.undo(&RemoveSnapshot(new.clone())).await?;
        Ok(Self(new))
    }

    /// Returns the name of the snapshot that has to receive the contents.
    pub(in crate::app) fn name(&self) -> &str {
        &self.0.name
    }

    /// Stores the snapshots that were received with the contents, and replaces the files of the volume. `size` is its limit
    /// in bytes.
    pub(in crate::app) async fn activate<C: Serialize + Sync>(
        self,
        ctx: &Context,
        pool: &Pool,
        snapshots: &[Snapshot<C>],
        size: Option<u64>,
    ) -> Result<()> {
        let host = |error: storage::Error| host_error(&error);
        let Contents { id, volume, name, .. } = self.0;
        volumes::check_snapshot_size(pool, &volume, &name, size).await.map_err(host)?;
        reached("refresh: copied");
        let insert = ctx
            .db
            .write_idempotent(|tx| snapshots.iter().try_for_each(|new| table::insert(tx, new)));
        insert.await?;
        let replaced = async {
            volumes::restore_snapshot(pool, &volume, &name, (size, id)).await?;
            volumes::delete_snapshot(pool, &volume, &name, id).await
        };
        replaced.await.map_err(host)
    }
}
