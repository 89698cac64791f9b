//! Volumes as clients see them, including those of instances.

use super::{CUSTOM, NamedVolume, home, kind, load, pool, type_name};
use host::storage::volumes;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::objects::POOLS;
use lxd_member::db::tables::snapshots::{self, SavedVolume, Snapshot};
use lxd_member::db::tables::volumes::{self as table, Kind};
use lxd_member::error::{Error, Result};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::names::{instance_url, located};
use lxd_resources::model::projects;
use lxd_resources::model::volume_users::{User, users, users_of};
use shared_api::config::device;
use shared_api::paths;
use shared_api::size::Size;
use shared_api::volumes::{Volume, VolumeState, VolumeStateUsage};

/// Returns the volumes of a pool and their snapshots, sorted by project, type and name. `project` is `None` for all
/// projects that the caller may see, and `of_type` for all types. Without a `pool`, each volume names its own.
pub async fn list(
    ctx: &Context,
    who: &Caller,
    pool: Option<&str>,
    project: Option<&str>,
    of_type: Option<&str>,
) -> Result<Vec<Volume>> {
    let read = ctx.db.read(|tx| {
        of_type.map(kind).transpose()?;
        if let Some(pool) = pool {
            POOLS.by_name(tx, pool)?.ok_or_else(|| Error::not_found("Storage pool not found"))?;
        }
        let home = project.map(|project| home(tx, who, project)).transpose()?;
        let mut found = table::list(tx)?;
        found.retain(|volume| {
            let project = if volume.kind == Kind::Custom { home.as_deref() } else { project };
            pool.is_none_or(|pool| pool == volume.pool)
                && of_type.is_none_or(|wanted| wanted == type_name(volume))
                && project.is_none_or(|project| project == volume.project)
        });
        who.retain_visible(&mut found, super::object);
        Ok((users(tx, &found)?, snapshots::of_volumes(tx, &found)?, found))
    });
    let (mut users, mut snapshots, found) = read.await?;
    snapshots.sort_by(|a, b| (a.volume, &a.name).cmp(&(b.volume, &b.name)));
    let mut all = Vec::new();
    for volume in found {
        let id = volume.id;
        let pool = if pool.is_none() { volume.pool.clone() } else { String::new() };
        let volume = Volume { pool, ..show(volume, users.remove(&id).unwrap_or_default()) };
        let first = snapshots.partition_point(|snapshot| snapshot.volume < id);
        let taken = snapshots[first..].iter().take_while(|snapshot| snapshot.volume == id);
        let taken = Vec::from_iter(taken.map(|snapshot| show_snapshot(&volume, snapshot)));
        all.push(volume);
        all.extend(taken);
    }
    Ok(all)
}

/// Returns a volume of this member.
pub async fn get(ctx: &Context, subject: NamedVolume<'_>) -> Result<Volume> {
    let node = ctx.node.id();
    let read = ctx.db.read(|tx| {
        let found = subject.find(tx, node)?;
        let users = users_of(tx, found.id)?;
        Ok(show(found, users))
    });
    read.await
}

/// Returns the used space of a volume of this member, if its pool measures it.
pub async fn state(ctx: &Context, subject: NamedVolume<'_>) -> Result<VolumeState> {
    let node = ctx.node.id();
    let found = ctx.db.read(|tx| subject.find(tx, node)).await?;
    let volume = load(ctx, found.id).await?;
    let usage = volumes::volume_usage(&pool(ctx, &volume.pool).await?, &volume.on_host()).await;
    let used = usage.map_err(host_error)?;
    let total = device::get(&volume.config, "size").and_then(|size| size.parse().ok());
    let total = total.map_or(0, Size::bytes);
    Ok(VolumeState { usage: used.map(|used| VolumeStateUsage { used, total }) })
}

/// Returns the URL of a volume, or of the snapshot that its name contains.
pub fn url(pool: &str, volume: &Volume) -> String {
    let path = match volume.name.split_once('/') {
        Some((name, snapshot)) => {
            paths::storage_volume_snapshot(pool, &volume.kind, name, snapshot)
        }
        None => paths::storage_volume(pool, &volume.kind, &volume.name),
    };
    located(path, &volume.project, &volume.location)
}

/// Returns a volume as clients see it.
pub(super) fn show(volume: table::Volume, users: Vec<User>) -> Volume {
    let mut used_by: Vec<String> = users.into_iter().map(|user| user.url).collect();
    if volume.kind == Kind::Container {
        used_by.push(instance_url(&volume.project, &volume.name));
    }

    Volume {
        kind: type_name(&volume).to_owned(),
        content_type: volume.content_type().to_owned(),
        config: volume.config,
        description: volume.description,
        name: volume.name,
        used_by,
        location: volume.member,
        project: volume.project,
        ..Volume::default()
    }
}

fn show_snapshot(volume: &Volume, snapshot: &Snapshot<SavedVolume>) -> Volume {
    let mut used_by = Vec::new();
    if volume.kind != CUSTOM {
        let path = paths::instance_snapshot(&volume.name, &snapshot.name);
        used_by.push(projects::url(path, &volume.project));
    }

    Volume {
        config: snapshot.saved.config.clone(),
        description: snapshot.saved.description.clone(),
        name: format!("{}/{}", volume.name, snapshot.name),
        used_by,
        ..volume.clone()
    }
}
