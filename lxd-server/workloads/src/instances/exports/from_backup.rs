//! Instances that receive the files and the configuration of an off-site backup.

use super::restore::{Restored, draft};
use super::{disk, lost};
use crate::data::claims;
use crate::data::download::Download;
use crate::data::failed_over;
use crate::data::foreign::Foreign;
use crate::data::replacement::{Replaced, Replacement};
use crate::instances::available_pool;
use crate::instances::create::{self, Origin, build};
use crate::instances::relocate::StartMoved;
use crate::instances::state::{self, Stop};
use crate::instances::{
    addresses, admission, delete, identities, require_named, snapshots, values,
};
use crate::volumes;
use base::failpoint::reached;
use base::id::{InstanceId, MemberId};
use host::facts;
use host::programs::cancellable;
use host::storage::volumes::Claim;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::failovers;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::snapshots::Saved;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::{Finish, Job, Outcome, Undo};
use lxd_member::operations::Progress;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::delete_protection;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, files_lock, instance_lock, volume_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::project_limits;
use lxd_resources::model::projects::Place;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::pools;
use serde::{Deserialize, Serialize};
use shared_api::config::instance::{APPLY_TEMPLATE, PARTLY_RESTORED, remove_state_keys};
use shared_api::config::restrictions::CheckedObject;
use shared_api::config::{Effective, Map, setting, start_protection};
use shared_api::exports::{Index, Overrides};
use shared_api::instances::identity::{is_own_key, remove_own_keys};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio_util::sync::CancellationToken;

/// Creates an instance with the name and pool in the index.
pub async fn create(
    ctx: &Context,
    place: Place<'_>,
    id: InstanceId,
    index: &Index,
    mut files: Download,
) -> Result<()> {
    let name = index.name.clone();
    let pool = index.pool.as_str();
    let mut draft = draft(ctx, &place, name, index, pool, &Overrides::default()).await?;
    draft.id = id;
    let template_event = draft.request.instance.config.remove(APPLY_TEMPLATE);

    let disk_bytes = disk::limit_of(ctx, &draft).await?;
    files.saved.disk_bytes = disk_bytes;
    let notes = files.notes.clone();
    let data = Foreign::Download(Box::new(files));
    let restored = Restored { data, snapshots: Vec::new(), template_event, disk_bytes };
    Box::pin(build(ctx, &draft, &Origin::Backup(Box::new(restored)))).await?;
    identities::report_released(ctx, &draft, &notes).await;

    let source = instance_url(&draft.project, &draft.name);
    ctx.events.lifecycle_in(&draft.project, "instance-created", source, place.who, None);
    Ok(())
}

/// Returns an error if an instance is protected from a replacement.
pub fn check_replaceable(found: &Expanded) -> Result<()> {
    delete_protection::check(found, "replace it")
}

/// Returns an error if an index describes an instance of another type than the one whose files it is to replace.
pub fn require_same_type(present: &Instance, index: &Index) -> Result<()> {
    let new = super::kind_of(index)?;
    if new != present.kind {
        return Err(Error::invalid(format_args!(
            "An instance of type \"{new}\" cannot replace \"{}\", which has the type \"{}\"; choose another name",
            present.name, present.kind
        )));
    }
    Ok(())
}

/// Returns an error if the parts of an instance are of different times.
pub(in crate::instances) fn require_complete(row: &Instance) -> Result<()> {
    if Effective::instance(&row.config).is_on(setting::instance::VOLATILE_RESTORE_INCOMPLETE) {
        return Err(Error::conflict(format_args!(
            "The instance is only partly restored; repeat the restore, or unset {PARTLY_RESTORED} to use it as it is"
        )));
    }
    Ok(())
}

/// Returns a locked instance whose files are about to be copied, after the end of any unfinished restore.
///
/// # Errors
/// Conflict if the instance is partly restored, which its copy would not show.
pub async fn read_complete(ctx: &Context, id: InstanceId) -> Result<Expanded> {
    ctx.jobs.settle(ctx, files_lock(id)).await?;

    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    require_complete(&found.row).map(|()| found)
}

/// The files that replace those of an instance and of some of its volumes.
pub struct Downloads {
    pub root: Download,
    pub attached: Vec<(Volume, Download)>,
    pub touched: Touched,
}

/// Tells the caller of a failed replacement whether the former files may have changed. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct Touched(Arc<AtomicBool>);

impl Touched {
    pub fn get(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    fn set(&self, value: bool) {
        self.0.store(value, Ordering::SeqCst);
    }
}

/// Replaces the configuration and the files of an instance, and the files of some of its volumes. It keeps running until
/// all files have arrived, and is started again afterwards. An instance that another member has [`lost`] comes to this one.
pub async fn replace(
    ctx: &Context,
    who: &Caller,
    progress: &Progress,
    named: &Instance,
    index: &Index,
    downloads: Downloads,
) -> Result<()> {
    let Downloads { root: mut files, attached, touched } = downloads;
    let id = named.id;
    let node = ctx.node.id();
    files.saved.disk_bytes = disk::limit(named.kind, index.disk_bytes);

    let check = |tx: &mut Tx<'_>| admit(tx, who, id, node, index);
    let objects = attached.iter().map(|(volume, _)| volume_lock(volume.id));
    let objects = Vec::from_iter(objects.chain([data_lock(id.volume()), files_lock(id)]));
    // The instance can only start when the inner job has ended, so the outer one records that.
    let restarted = ctx.jobs.run(ctx, "Restoring instance", [instance_lock(id)], async |outer| {
        let found = require_place(ctx, named).await?;
        check_replaceable(&found)?;
        if ctx.runtime().is_running(id) {
            start_protection::check_restart(&found.config).map_err(Error::invalid)?;
        }
        let (_, disk) = ctx.db.read(check).await?;
        let replaced = ctx.jobs.run(ctx, "Replacing instance", objects, async |job| {
            let mut volumes = vec![download_root(ctx, job, &found.row, disk, &files).await?];
            for (volume, files) in &attached {
                volumes.push(volumes::from_backup::download(ctx, job, volume, files).await?);
            }
            reached("restore: downloaded");
            let (saved, _) = ctx.db.read(check).await?;
            for (volume, _) in &attached {
                volumes::from_backup::require_only_user(ctx, volume, id).await?;
            }
            progress.check_cancelled()?;
            let was_running = match found.row.node == node {
                true => ctx.runtime().is_running(id),
                false => lost::take(ctx, named).await?,
            };
            if was_running {
                outer.undo(&StartMoved(id)).await?;
            }
            if ctx.runtime().is_running(id) {
                state::stop(ctx, id, Stop::Forced).await?;
            }
            let action = ReplaceInstance {
                instance: id,
                saved,
                device: new_id(),
                volumes,
                is_first_attempt: true,
                touched: touched.clone(),
            };
            // From now on, a cancellation must not kill the programs that copy files.
            cancellable(CancellationToken::new(), job.must_finish(action)).await?;
            for (volume, _) in &attached {
                volumes::restore_size(ctx, volume).await?;
            }
            Ok(was_running)
        });
        let was_running = match Box::pin(replaced).await {
            // The rollback would try to start an instance whose parts are of different times.
            Err(error) if error.kind == Kind::Conflict => return Ok(Err(error)),
            replaced => replaced?,
        };
        let source = instance_url(&named.project, &named.name);
        ctx.events.lifecycle_in(&named.project, "instance-restored", source, who, None);
        if was_running {
            Box::pin(state::start(ctx, id)).await?;
        }
        Ok(Ok(()))
    });
    Box::pin(restarted).await?
}

/// Downloads and checks the new files of an instance that a job has locked.
async fn download_root(
    ctx: &Context,
    job: &mut Job,
    row: &Instance,
    disk: RootDisk,
    files: &Download,
) -> Result<Replacement> {
    let project = &row.project;
    let volume = &instance_volume(project, &row.name);
    let pool = pools::mounted_pool(ctx, &row.pool).await?.ok_or_else(pools::no_pool)?;
    let pool = &disk.pool_for(&pool);
    let root = Replaced { id: row.id.volume(), project, pool, volume, size: disk.limit() };
    let root = Replacement::download(ctx, job, root, files).await?;

    let quota =
        ctx.db.read_local(|tx| project_limits::quota(tx, project, &row.pool, disk.room())).await?;
    root.check_disk(pool, disk, quota.of_backup()).await.map(|()| root)
}

/// Returns a locked instance, if this member can receive its files.
async fn require_place(ctx: &Context, named: &Instance) -> Result<Expanded> {
    if let Some(failure) = pools::failure(ctx, &named.pool) {
        return Err(Error::invalid(format_args!(
            "Storage pool \"{}\" has failed ({failure}); replace its disk, or choose another member with --target",
            named.pool
        )));
    }
    let node = ctx.node.id();
    if named.node == node {
        if lost::is_lost(ctx, named.id).await? {
            ctx.db.read(|tx| lost::require_no_replica(tx, named.id, node)).await?;
        }
        return require_named(ctx, named).await;
    }

    let pool = pools::mounted_pool(ctx, &named.pool).await?.ok_or_else(pools::no_pool)?;
    Claim::volume(&pool, &instance_volume(&named.project, &named.name)).map_err(claims::error)?;
    ctx.db.read(|tx| lost::require_no_replica(tx, named.id, node)).await?;
    ctx.db.read(|tx| expand::by_id(tx, named.id)).await
}

/// Checks the configuration in a backup like that of a changed instance. Returns it with the size of its root disk.
fn admit(
    tx: &mut Tx<'_>,
    who: &Caller,
    id: InstanceId,
    node: MemberId,
    index: &Index,
) -> Result<(Saved, RootDisk)> {
    let present = Instance { node, ..expand::by_id(tx, id)?.row };
    let new = super::configuration(index)?;
    let mut config = new.config;
    super::forget_host(&mut config);
    remove_state_keys(&mut config);
    remove_own_keys(&mut config);
    disk::add_length(&mut config, index);
    config.remove(APPLY_TEMPLATE);
    let subject = CheckedObject::instance(present.kind, &present.name);
    admission::drop_host_keys(&Policy::of(tx, who, &present.project)?, subject, &mut config);
    config.extend(present.config.clone().into_iter().filter(|(key, _)| is_own_key(key)));
    let mut saved = Saved {
        architecture: facts::architecture_of(&new.architecture),
        ephemeral: new.ephemeral,
        profiles: new.profiles.unwrap_or_default(),
        config,
        devices: new.devices,
        ..Saved::of(&present, String::new())
    };
    let former = expand::by_id(tx, id)?;
    let wanted = snapshots::expand_saved(tx, vec![saved.applied_to(&present)])?.remove(0).devices;
    let holder = identities::Holder { id, scope: &former.scope, former: &former.devices };
    identities::release_taken(tx, holder, &mut saved.devices, &wanted)?;

    let mut after = snapshots::expand_saved(tx, vec![saved.applied_to(&present)])?.remove(0);
    values::check_privileges_of(after.row.kind, &after.config)?;
    create::check_change(tx, who, &after)?;
    addresses::add(tx, &addresses::Recipient::of(&after), &mut after.row.config, &after.devices)?;
    Ok((saved, RootDisk::of(&after)))
}

/// Replaces the files of a stopped instance and of its volumes, then its configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplaceInstance {
    instance: InstanceId,
    saved: Saved,
    /// The id of the first restored device.
    device: i64,
    volumes: Vec<Replacement>,
    /// False in a stored job, whose earlier attempt may have replaced the volume that fails now.
    #[serde(skip)]
    is_first_attempt: bool,
    #[serde(skip)]
    touched: Touched,
}

impl Finish for ReplaceInstance {
    const NAME: &'static str = "replace instance";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let id = self.instance;
        let node = ctx.node.id();

        // After an error, the job is repeated without its caller.
        self.touched.set(true);
        if let Some(outcome) = failed_over::outcome(ctx, id.volume()).await? {
            self.touched.set(false);
            return Ok(outcome);
        }
        // The file helpers of the instance would still use the old files.
        ctx.runtime().close_files(id).await;
        for (number, volume) in self.volumes.into_iter().enumerate() {
            match Box::pin(volume.finish(ctx)).await? {
                Outcome::Complete => reached("restore: replaced"),
                // An unfinished job would also block the restore that repairs the instance.
                Outcome::Impossible(error) if number > 0 || !self.is_first_attempt => {
                    let error = Error::conflict(format_args!(
                        "Only some volumes were restored, so repeat the restore: {}",
                        error.message
                    ));
                    return give_up(ctx, id, error).await;
                }
                impossible @ Outcome::Impossible(_) => {
                    self.touched.set(false);
                    return Ok(impossible);
                }
            }
        }
        let stored = ctx.db.write_idempotent(|tx| {
            failovers::require_kept(tx, id.volume(), node)?;
            let row = self.saved.applied_to(&expand::by_id(tx, id)?.row);
            snapshots::store_restored(tx, self.device, row)?;
            instances::delete_key(tx, id, PARTLY_RESTORED)
        });
        match stored.await {
            Err(error) if matches!(error.kind, Kind::Invalid | Kind::Conflict) => {
                give_up(ctx, id, error.prefix("Only the files were restored")).await
            }
            Err(error) => Err(error),
            Ok(()) => {
                Box::pin(crate::instances::loopback_ports::after_write(ctx, id)).await;
                resize(ctx, id).await
            }
        }
    }
}

/// Gives the block disk of a restored instance its length.
pub(crate) async fn resize(ctx: &Context, id: InstanceId) -> Result<Outcome> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    root_disk::finish(ctx, &available_pool(ctx, &found).await?, id).await
}

/// Stops and deletes an instance that a restore test has created, if it exists.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DeleteTested(pub InstanceId);

impl Undo for DeleteTested {
    const NAME: &'static str = "delete tested instance";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let id = self.0;
        // As a job, this waits for the rollback of an interrupted creation.
        let deleted = ctx.jobs.run(ctx, "Ending restore test", [instance_lock(id)], async |_| {
            let row = ctx.db.read(|tx| instances::by_id(tx, id)).await?;
            let Some(row) = row.filter(|row| row.node == ctx.node.id()) else { return Ok(()) };
            if ctx.runtime().is_running(id) {
                state::stop(ctx, id, Stop::Forced).await?;
            }
            delete::delete_locked(ctx, &row).await?;
            let source = instance_url(&row.project, &row.name);
            ctx.events.lifecycle_in(
                &row.project,
                "instance-deleted",
                source,
                &Caller::Daemon,
                None,
            );
            Ok(())
        });
        Box::pin(deleted).await
    }
}

/// Ends a replacement halfway. Until the instance is marked, the unfinished job prevents its start.
pub(crate) async fn give_up(ctx: &Context, id: InstanceId, error: Error) -> Result<Outcome> {
    let node = ctx.node.id();
    let mark = Map::from([(PARTLY_RESTORED.to_owned(), "true".to_owned())]);

    let marked = ctx.db.write_idempotent(|tx| {
        // After a failover, the instance has the data of its replica.
        if instances::by_id(tx, id)?.is_none_or(|row| row.node != node) {
            return Ok(());
        }
        instances::delete_key(tx, id, PARTLY_RESTORED)?;
        instances::add_keys(tx, id, &mark)
    });
    marked.await?;
    Ok(Outcome::Impossible(error))
}
