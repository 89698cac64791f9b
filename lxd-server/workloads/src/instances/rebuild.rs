//! Replacing the root file system of an instance by an image: `lxc rebuild`.
//!
//! The new files are first complete as a temporary snapshot, and then take the place of the former ones at once.

use super::exports::lost;
use super::origin::{RequestedOrigin, unpack_image};
use super::{available_pool, directory, lock_named, rebuild_restart, reconnect, task};
use crate::data::claims::{self, User};
use crate::data::failed_over;
use crate::data::replacement::failed_exchange;
use crate::data::snapshots::SnapshotContents;
use base::clock;
use base::failpoint::reached;
use base::id::{InstanceId, SnapshotId};
use host::instance::{application, defer_templates};
use host::storage::Pool;
use host::storage::volumes::{self, Draft, Exchange, Origin, Quota, temporary};
use lxd_member::access::{Action, Caller, EntityType, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::images as image_table;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::{failovers, replicas};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::history::Entry;
use lxd_member::jobs::{Finish, Job, Outcome};
use lxd_member::operations::Progress;
use lxd_member::volume_names::instance_volume;
use lxd_resources::images::{self, Selector};
use lxd_resources::model::delete_protection;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, files_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::project_limits;
use lxd_resources::model::projects::Place;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::pools::{mounted_pool, no_pool};
use serde::{Deserialize, Serialize};
use shared_api::config::{Map, oci};
use shared_api::instances::application::is_application;
use shared_api::instances::identity::{BASE_IMAGE, image_keys};
use shared_api::instances::{InstanceRebuildPost, InstanceSource};
use shared_api::operations::Operation;

/// Gives an instance of this member the files of an image, or none. It keeps its configuration, devices, snapshots and
/// attached volumes, and an application also keeps the data in the `Volumes` of its images. It must be stopped, unless the
/// request includes its restart.
pub async fn rebuild(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    InstanceRebuildPost { source, restart }: InstanceRebuildPost,
) -> Result<Operation> {
    let origin = parse_source(&source, &place)?;
    let found = ctx.db.read(|tx| expand::find(tx, place.project, name)).await?;
    match restart {
        Some(_) if source.kind == "none" => {
            return Err(Error::invalid("A rebuild with a restart needs an image"));
        }
        Some(_) => {
            authorize(place.who, Action::UpdateState, &Object::instance(place.project, name))?;
        }
        None => check(ctx, &found)?,
    }

    let task = task("Rebuilding instance", place.project, name);
    let who = place.who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        let image = fetch_image(&ctx, &who, &origin, &found.row, &progress).await?;
        let image = image.as_deref();
        match &restart {
            Some(restart) => {
                Box::pin(rebuild_restart::run(&ctx, &who, &found.row, image, restart)).await
            }
            None => replace(&ctx, &who, &found.row, image).await,
        }
    })
}

/// Returns the origin of the new files.
pub(super) fn parse_source(source: &InstanceSource, place: &Place<'_>) -> Result<RequestedOrigin> {
    if !matches!(source.kind.as_str(), "image" | "none") {
        return Err(Error::invalid(
            "The source of a rebuild must have the type \"image\" or \"none\"",
        ));
    }
    RequestedOrigin::parse(source, place)
}

/// Brings the image of an origin to this member, and returns its fingerprint if the client may use it.
pub(super) async fn fetch_image(
    ctx: &Context,
    who: &Caller,
    origin: &RequestedOrigin,
    row: &Instance,
    progress: &Progress,
) -> Result<Option<String>> {
    let image = origin.fetch_image(ctx, &row.project, Some(row.kind), progress).await?;
    if let Some(fingerprint) = &image {
        let image = Object::new(EntityType::Image, &row.project, fingerprint);
        authorize(who, Action::ViewSecrets, &image)?;
    }
    Ok(image)
}

fn check(ctx: &Context, found: &Expanded) -> Result<()> {
    if ctx.runtime().is_running(found.row.id) {
        return Err(Error::invalid("Instance must be stopped to be rebuilt"));
    }
    delete_protection::check(found, "rebuild it")
}

async fn replace(ctx: &Context, who: &Caller, named: &Instance, image: Option<&str>) -> Result<()> {
    let (_locked, found) = lock_named(ctx, named).await?;
    check(ctx, &found)?;
    let objects = [data_lock(named.id.volume()), files_lock(named.id)];
    let rebuilt = ctx.jobs.run(ctx, "Rebuilding instance", objects, async |job| {
        Box::pin(require_data(ctx, &found)).await?;
        let action = Box::pin(prepare(ctx, job, &found, image)).await?;
        reached("rebuild: prepared");
        job.must_finish(action).await
    });
    rebuilt.await.map(|()| announce(ctx, who, named))
}

/// Publishes the events of a completed rebuild.
pub(super) fn announce(ctx: &Context, who: &Caller, named: &Instance) {
    let source = instance_url(&named.project, &named.name);
    ctx.events.record(Entry::new("instance-rebuilt", &source, who));
    ctx.events.lifecycle_only(&named.project, "instance-updated", source, who, None);
}

/// Returns an error if the instance has data that a rebuild keeps, and that is out of reach.
pub(super) async fn require_data(ctx: &Context, found: &Expanded) -> Result<()> {
    // The next round would replace the last copy of the snapshots.
    let Instance { id, node, pool, .. } = &found.row;
    if lost::is_lost(ctx, *id).await? {
        ctx.db.read(|tx| lost::require_no_replica(tx, *id, *node)).await?;
    }
    if !is_application(&found.config) {
        return Ok(());
    }

    reconnect::volumes(ctx, found).await?;
    if directory(ctx, &found.row).join("rootfs").is_dir() {
        return Ok(());
    }
    Err(Error::invalid(format_args!(
        "The files of the application are missing in storage pool \"{pool}\", so a rebuild cannot keep its data; \
         repair the pool, restore a backup, or delete the instance"
    )))
}

/// Creates the new files beside the former ones.
pub(super) async fn prepare(
    ctx: &Context,
    job: &mut Job,
    found: &Expanded,
    fingerprint: Option<&str>,
) -> Result<RebuildInstance> {
    begin(ctx, job, found, fingerprint).await?.complete(ctx, found).await
}

/// The new files of an instance, which still lack its data.
pub(super) struct NewFiles {
    draft: Draft,
    pool: Pool,
    quota: Quota,
    action: RebuildInstance,
}

/// Does the part of [`prepare`] during which the instance may still write its data.
pub(super) async fn begin(
    ctx: &Context,
    job: &mut Job,
    Expanded { row, config, devices, .. }: &Expanded,
    fingerprint: Option<&str>,
) -> Result<NewFiles> {
    let disk = RootDisk::new(row.kind, config, devices);
    let read = ctx.db.read(|tx| {
        let selector = fingerprint.map(|fingerprint| Selector::Fingerprint(fingerprint.to_owned()));
        let image =
            selector.map(|selector| images::find(tx, &row.project, &selector)).transpose()?;
        Ok((image, project_limits::quota(tx, &row.project, &row.pool, disk.room())?))
    });
    let (image, quota) = read.await?;
    let mut keys = Map::new();
    let mut architecture = row.architecture;
    if let Some(image) = image {
        images::require_kind(image.kind, Some(row.kind))?;
        architecture = images::require_runnable(image.architecture)?;
        keys.extend(
            image.properties.into_iter().map(|(key, value)| (format!("image.{key}"), value)),
        );
        keys.insert(BASE_IMAGE.to_owned(), image.fingerprint);
        oci::follow_image(&mut keys, false);
    }
    let pool = mounted_pool(ctx, &row.pool).await?.ok_or_else(no_pool)?;
    if let Some(fingerprint) = fingerprint {
        unpack_image(ctx, &pool, fingerprint, quota).await?;
    }
    let id = SnapshotId::random();
    let volume = instance_volume(&row.project, &row.name);
    let name = temporary(id);
    let claim = claims::snapshots(job, &pool, &volume, vec![name.clone()], User::Nobody).await?;
    let origin = fingerprint.map_or(Origin::Empty, Origin::Image);
    let draft = Draft::new(&pool, &claim, Some(&name), origin, id.temporary()).await;
    let draft = draft.map_err(claims::error)?;

    let files = SnapshotContents { id, pool: row.pool.clone(), volume, name };
    let action = RebuildInstance {
        instance: row.id,
        files,
        keys,
        architecture,
        exchange: None,
        leaves_files: false,
    };
    Ok(NewFiles { draft, pool, quota, action })
}

impl NewFiles {
    /// Writes the files to disk, so that their completion only has to write the data.
    pub(super) async fn flush(&mut self) -> Result<()> {
        self.draft.flush().await.map_err(claims::error)
    }

    pub(super) async fn discard(self) {
        // The next start of the pool deletes the files that remain.
        let _ = self.draft.discard().await;
    }

    /// Completes and checks the files, and returns the action that puts them in place.
    pub(super) async fn complete(self, ctx: &Context, found: &Expanded) -> Result<RebuildInstance> {
        let Self { draft, pool, quota, action } = self;
        let SnapshotContents { volume, name, .. } = &action.files;
        let disk = RootDisk::of(found);
        complete(ctx, &found.row, draft).await?;

        let checked = volumes::check_snapshot_size(&pool, volume, name, disk.limit()).await;
        checked.map_err(claims::error)?;
        if action.keys.contains_key(BASE_IMAGE) {
            disk.check_snapshot(&pool, volume, name, quota).await?;
        }

        let exchange = Exchange::of(&pool, volume, name, disk.limit());
        Ok(RebuildInstance { exchange, ..action })
    }
}

/// Adds the data of an application to the new files, and completes them.
async fn complete(ctx: &Context, row: &Instance, draft: Draft) -> Result<()> {
    // An upload that is still running would be copied in part. The copy of a running instance is only a trial.
    if !ctx.runtime().is_running(row.id) {
        ctx.runtime().close_files(row.id).await;
    }

    match application::keep_data(&directory(ctx, row), draft.files()).await {
        Ok(true) => draft.flush_changes().await.map_err(claims::error)?,
        Ok(false) => {}
        Err(error) => {
            // The next start of the pool deletes the files that remain.
            let _ = draft.discard().await;
            return Err(host_error(&error));
        }
    }
    draft.complete().await.map(drop).map_err(claims::error)
}

/// Replaces the files of a stopped instance, then the keys that describe its image.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RebuildInstance {
    instance: InstanceId,
    /// The temporary snapshot with the new files.
    pub(super) files: SnapshotContents,
    keys: Map,
    /// LXD's id of the architecture.
    architecture: i64,
    /// The way to replace the files without copying them, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exchange: Option<Exchange>,
    /// Whether the caller deletes `files` afterwards. A resumed job has no caller.
    #[serde(skip)]
    leaves_files: bool,
}

impl Finish for RebuildInstance {
    const NAME: &'static str = "rebuild instance";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        if let Some(outcome) = failed_over::outcome(ctx, self.instance.volume()).await? {
            return Ok(outcome);
        }
        let SnapshotContents { id, volume, name, .. } = &self.files;
        let found = ctx.db.read_local(|tx| expand::by_id(tx, self.instance)).await?;
        let pool = available_pool(ctx, &found).await?;
        // The temporary snapshot only exists until the files are replaced.
        if volumes::has_snapshot(&pool, volume, name) {
            // The file helpers of the instance would still use the old files.
            ctx.runtime().close_files(self.instance).await;
            let limit = RootDisk::of(&found).limit();
            let replaced =
                volumes::replace_volume(&pool, volume, name, limit, self.exchange, id.temporary());
            if let Err(error) = replaced.await {
                return failed_exchange(error);
            }
            reached("rebuild: replaced");
            defer_templates(&volume.path(&pool.path()), "create")
                .await
                .context("prepare the templates")?;
            if self.leaves_files && self.exchange.is_some() {
                let moved = volumes::set_snapshot_aside(&pool, volume, name, id.temporary()).await;
                moved.map_err(claims::error)?;
            } else {
                self.files.delete(ctx).await?;
            }
        }
        let now = clock::now().to_string();
        let node = ctx.node.id();
        let stored = ctx.db.write_idempotent(|tx| {
            failovers::require_kept(tx, self.instance.volume(), node)?;
            replicas::outdate(tx, self.instance.volume())?;
            self.store(tx, &now)
        });
        stored.await?;
        root_disk::finish(ctx, &pool, self.instance).await
    }
}

impl RebuildInstance {
    /// Leaves the deletion of [`Self::files`] to the caller, where it would take long.
    pub(super) fn without_deletion(self) -> Self {
        Self { leaves_files: true, ..self }
    }

    fn store(&self, tx: &mut Tx<'_>, now: &str) -> Result<()> {
        set_image(tx, self.instance, &self.keys)?;
        instances::set_architecture(tx, self.instance, self.architecture)?;
        self.keys.get(BASE_IMAGE).map_or(Ok(()), |image| image_table::set_last_used(tx, image, now))
    }
}

/// Replaces the keys that describe the image of an instance.
pub fn set_image(tx: &mut Tx<'_>, id: InstanceId, keys: &Map) -> Result<()> {
    for key in image_keys(&expand::by_id(tx, id)?.row.config).keys() {
        instances::delete_key(tx, id, key)?;
    }
    instances::add_keys(tx, id, keys)
}
