//! Creating backups.

use super::backup_url;
use crate::data::exports::{check_name, compression, reserve, store};
use crate::data::reading::{LocalVolume, Reading, parts, read_together};
use crate::data::streamed_exports::{self, Destination, Export};
use crate::instances::{available_pool, get, identities, lock_here, on_host, task};
use crate::volumes::exclusive::{Disk, Selection, disks_of};
use crate::volumes::{devices_of, export_index};
use host::export::NewExport;
use host::instance;
use host::storage::volumes::disk_length;
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::profiles;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::jobs::Job;
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, volume_lock};
use lxd_resources::model::placement::Together;
use lxd_resources::model::{links, projects};
use shared_api::config::Map;
use shared_api::config::instance::{
    APPLY_TEMPLATE, ATTACHED_VOLUMES, PARTLY_RESTORED, remove_state_keys,
};
use shared_api::exports::{Compression, Config, Index, InstanceBackupsPost};
use shared_api::instances::NEVER;
use shared_api::instances::identity::DISK_SIZE;
use shared_api::operations::Operation;
use shared_api::profiles::Profile;
use shared_api::storage::Pool;
use shared_api::volumes::{BLOCK, FILESYSTEM, Volume, VolumeSnapshot};
use std::path::PathBuf;
use uuid::Uuid;

/// Creates a backup of an instance of this member.
pub async fn create_backup(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceBackupsPost,
) -> Result<Operation> {
    let row = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row;
    projects::require_allowed(&ctx.db, project, "backup").await?;
    if !request.name.is_empty() {
        check_name(&request.name)?;
    }
    let order = Order::new(ctx, who, project, &request).await?;
    let backup = reserve(ctx, row.id.volume(), name, &request)?;
    let mut task = task("Backing up instance", project, name);
    task.may_cancel = true;
    // LXD's client reads the name from this URL, although there is nothing at it.
    let url = format!("/1.0/backups/{}", backup.name);
    task.resources.insert("backups".to_owned(), vec![url]);
    let project = project.to_owned();
    let name = name.to_owned();
    let who = who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        store(&ctx, row.id.volume(), &backup, async |new| {
            let (_locked, found) = progress.unless_cancelled(lock_here(&ctx, &row)).await??;
            let to = Destination::Stored { directory: new, project: &found.row.project };
            Box::pin(order.write(&ctx, &progress, &found, to)).await
        })
        .await?;
        let source = backup_url(&project, &name, &backup.name);
        ctx.events.lifecycle_in(&project, "instance-backup-created", source, &who, None);
        Ok(())
    })
}

/// Returns a backup of an instance of this member without storing it.
pub async fn export(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceBackupsPost,
) -> Result<Export> {
    let row = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row;
    projects::require_allowed(&ctx.db, project, "backup").await?;
    let order = Order::new(ctx, who, project, &request).await?;
    let own = ctx.clone();
    let task = task("Backing up instance", project, name);
    let started = streamed_exports::start(ctx, task, move |progress, to| async move {
        let (_locked, found) = progress.unless_cancelled(lock_here(&own, &row)).await??;
        Box::pin(order.write(&own, &progress, &found, to)).await
    });
    started.await
}

/// The contents and the format of a requested backup.
struct Order {
    who: Caller,
    instance_only: bool,
    volumes: Selection,
    compression: Compression,
}

impl Order {
    async fn new(
        ctx: &Context,
        who: &Caller,
        project: &str,
        request: &InstanceBackupsPost,
    ) -> Result<Self> {
        let mode = &request.disk_volumes_mode;
        Ok(Self {
            who: who.clone(),
            instance_only: request.instance_only || request.container_only,
            volumes: Selection::parse("disk_volumes_mode", mode, Selection::All)?,
            compression: compression(ctx, project, &request.compression_algorithm).await?,
        })
    }

    /// Writes a backup of a locked instance and of its volumes, all from one moment.
    async fn write(
        &self,
        ctx: &Context,
        progress: &Progress,
        found: &Expanded,
        to: Destination<'_>,
    ) -> Result<()> {
        let id = found.row.id;
        let found = &super::from_backup::read_complete(ctx, id).await?;
        let pool = available_pool(ctx, found).await?;
        let mut index = index(ctx, found, &pool.driver, self.instance_only).await?;
        let disks = self.choose(ctx, progress, found).await?;

        let mut objects = Vec::from_iter(disks.iter().map(|disk| volume_lock(disk.volume.id)));
        objects.extend(ctx.runtime().is_running(id).then(|| data_lock(id.volume())));
        let source = LocalVolume::instance(id, &found.row.project, &found.row.name);
        let mut all = vec![Reading { source, pool, parts: parts(&index.snapshots, None) }];

        let steps = async move |job: &mut Job| {
            for Disk { volume, .. } in &disks {
                let described = export_index(ctx, volume, !self.instance_only).await?;
                let parts = parts(&described.snapshots, None);
                let (source, pool) = LocalVolume::find(ctx, volume.id, &parts).await?;
                all.push(Reading { source, pool, parts });
                index.attached.push(described);
            }

            let read = async move |volumes: Vec<PathBuf>| {
                to.write(ctx, &NewExport { index, volumes }, &self.compression).await
            };
            Box::pin(read_together(ctx, job, id, &all, read)).await
        };
        ctx.jobs.run(ctx, "Reading volume", objects, steps).await
    }

    /// Returns the volumes that the backup includes, and warns about the others.
    async fn choose(
        &self,
        ctx: &Context,
        progress: &Progress,
        found: &Expanded,
    ) -> Result<Vec<Disk>> {
        let id = found.row.id;
        let mut included = Vec::new();
        for disk in ctx.db.read_local(|tx| disks_of(tx, found, &Together::alone(id))).await? {
            if self.volumes == Selection::All && disk.is_part_of(id) {
                disk.authorize(&self.who, Action::ManageBackups)?;
                included.push(disk);
                continue;
            }

            Notes::new(progress).add(format!(
                "The backup does not include the attached volume {}/{}; use \"lxc storage volume export\"",
                disk.volume.pool, disk.volume.name
            ));
        }
        Ok(included)
    }
}

/// Returns the devices of an instance whose volumes it shares with others.
fn shared_disks(tx: &mut Tx<'_>, found: &Expanded) -> Result<Vec<String>> {
    let mut disks = disks_of(tx, found, &Together::alone(found.row.id))?;
    disks.retain(|disk| disk.carrier.is_none());

    let names = |disk: &Disk| devices_of(&found.devices, &disk.volume.pool, &disk.volume.name);
    Ok(disks.iter().flat_map(names).collect())
}

/// Removes the keys that LXD rejects. The restored instance uses its name as the id for cloud-init unless that is a UUID.
fn remove_foreign_keys(config: &mut Map) {
    crate::instances::hardware::export(config);
    config.remove(ATTACHED_VOLUMES);
    config.retain(|key, _| !is_address(key) && key != PARTLY_RESTORED && key != DISK_SIZE);
    config.retain(|key, id| key != identities::CLOUD_INIT_ID || Uuid::try_parse(id).is_ok());
}

/// Returns whether a key contains an address that a network has assigned.
pub(super) fn is_address(key: &str) -> bool {
    key.starts_with("volatile.")
        && (key.ends_with(".ipv4.address") || key.ends_with(".ipv6.address"))
}

fn show_profile(profile: profiles::Profile) -> Profile {
    let profiles::Profile { config, description, devices, name, .. } = profile;
    Profile { config, description, devices, name, ..Profile::default() }
}

/// Describes an instance of this member.
pub async fn index(
    ctx: &Context,
    found: &Expanded,
    driver: &str,
    instance_only: bool,
) -> Result<Index> {
    let row = &found.row;
    let shown = get(ctx, &row.project, &row.name).await?;
    let mut snapshots = shown.snapshots.unwrap_or_default();
    snapshots.retain(|_| !instance_only);
    let mut container = shown.instance;
    let on_host = on_host(ctx, found)?;
    let has_disk = row.kind.has_block_disks();
    if !has_disk {
        // LXD changes the owners of the files if they differ from those that an instance needs.
        let owners = instance::owners(&on_host).map_err(host_error)?;
        container.config.insert("volatile.last_state.idmap".to_owned(), owners);
    }

    let id = identities::cloud_init_id(&container.expanded_config);
    container.config.insert(identities::CLOUD_INIT_ID.to_owned(), id);
    let addresses =
        container.config.clone().into_iter().filter(|(key, _)| is_address(key)).collect();
    let configs = snapshots.iter_mut().map(|snapshot| &mut snapshot.config);
    configs.chain([&mut container.config]).for_each(remove_foreign_keys);
    [&mut container.config, &mut container.expanded_config].into_iter().for_each(remove_state_keys);
    let expanded = snapshots.iter_mut().map(|snapshot| &mut snapshot.expanded_config);
    for config in expanded.chain([&mut container.expanded_config]) {
        config.remove(DISK_SIZE);
    }

    let pending = instance::pending_templates(&on_host.volume).context("read the templates")?;
    container.config.extend(pending.map(|event| (APPLY_TEMPLATE.to_owned(), event)));
    let used = ctx.db.read_local(|tx| {
        let home = projects::home(tx, &row.project)?;
        profiles::list(tx, home.id)
    });
    let mut used = used.await?;
    used.retain(|profile| row.profiles.contains(&profile.name));

    let content_type = if has_disk { BLOCK } else { FILESYSTEM }.to_owned();
    let name = |name: &String| VolumeSnapshot {
        description: String::new(),
        expires_at: None,
        name: name.clone(),
        config: Map::new(),
        content_type: content_type.clone(),
        created_at: NEVER,
    };
    let names = Vec::from_iter(snapshots.iter().map(|snapshot| snapshot.name.clone()));
    let kind = row.kind.to_string();
    let name_of = row.name.clone();
    let shared_disks = ctx.db.read_local(|tx| shared_disks(tx, found)).await?;
    let ids = ctx.db.read_local(|tx| links::volumes::identify(tx, found)).await?;
    Ok(Index {
        name: row.name.clone(),
        backend: driver.to_owned(),
        pool: row.pool.clone(),
        addresses,
        shared_disks,
        volume_ids: ids.into_iter().map(|(disk, id)| (disk, id.get())).collect(),
        disk_bytes: disk_length(&on_host.volume),
        kind: kind.clone(),
        config: Some(Config {
            container: Some(container),
            snapshots,
            pool: Some(Pool {
                name: row.pool.clone(),
                driver: driver.to_owned(),
                status: "Created".to_owned(),
                ..Pool::default()
            }),
            profiles: used.into_iter().map(show_profile).collect(),
            volume: Some(Volume {
                name: name_of,
                kind,
                content_type: content_type.clone(),
                ..Volume::default()
            }),
            volume_snapshots: names.iter().map(name).collect(),
        }),
        snapshots: names,
        ..Index::default()
    })
}
