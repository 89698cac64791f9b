//! Creating instances from backups.

use super::create::is_address;
use super::{attached, disk, foreign_keys, proxmox};
use crate::data::foreign::{Foreign, Upload};
use crate::data::{exports, snapshot_names};
use crate::instances::create::{Draft, Origin, build};
use crate::instances::{identities, task, values};
use crate::volumes::substitutes::{self, Destination};
use base::id::SnapshotId;
use host::facts;
use lxd_member::context::Context;
use lxd_member::db::tables::profiles;
use lxd_member::db::tables::snapshots::{Saved, Snapshot, TakenBy};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::operations::Notes;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::projects::{self, Place};
use lxd_resources::model::{expand, grants, placement};
use lxd_resources::pools;
use shared_api::config::instance::{APPLY_TEMPLATE, EVACUATED_FROM};
use shared_api::config::usable::changed;
use shared_api::config::{Devices, Map, device};
use shared_api::exports::{Index, Overrides};
use shared_api::instances::{InstanceKind, InstancePut, InstanceSnapshot, InstancesPost, NEVER};
use shared_api::name::InstanceName;
use shared_api::operations::Operation;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A backup or an instance of another cluster, from which an instance is created.
pub(in crate::instances) struct Restored {
    pub data: Foreign,
    pub snapshots: Vec<Snapshot>,
    /// The event whose templates LXD has not applied yet.
    pub template_event: Option<String>,
    /// The limit for the length of the disk, if the instance has one.
    pub disk_bytes: Option<u64>,
}

/// Creates an instance from a backup on this member. Empty names stand for those in the backup.
pub async fn restore_backup(
    ctx: &Context,
    place: Place<'_>,
    mut upload: Upload,
    name: &str,
    pool: &str,
    overrides: &Overrides,
) -> Result<Operation> {
    let of_proxmox = Box::pin(proxmox::describe(ctx, &place, &mut upload, overrides)).await?;
    let upload = Arc::new(upload);
    let index = &upload.index;
    exports::check_format(index)?;
    let name = if name.is_empty() { index.name.clone() } else { name.to_owned() };
    let checked = name.parse::<InstanceName>();
    checked.map_err(|error| Error::invalid(error).prefix("Failed importing backup"))?;
    if !pool.is_empty() && pools::find_on_host(ctx, pool).await?.is_none() {
        return Err(Error::not_found("Storage pool not found: Storage pool not found"));
    }
    let mut draft = draft(ctx, &place, name, index, pool, overrides).await?;
    let template_event = draft.request.instance.config.remove(APPLY_TEMPLATE);

    let original = configuration(index)?;
    let mut snapshots = saved(&draft, index)?;
    for Snapshot { saved, .. } in &mut snapshots {
        overrides.apply_to_snapshot(&original, &mut saved.devices, &mut saved.profiles);
    }
    let mut notes =
        foreign_keys::adapt(draft.kind()?, &mut draft.request.instance, &mut snapshots)?;
    let data = Foreign::Upload(Arc::clone(&upload));
    let added = attached::add(ctx, &mut draft, index, &data, overrides, &mut snapshots);
    notes.extend(Box::pin(added).await?.warnings);
    let found = Box::pin(find_substitutes(ctx, &draft, index, overrides)).await?;

    let keys = &draft.request.instance.config;
    let group = ctx.db.read(|tx| placement::missing(tx, place.project, keys)).await?;
    notes.extend(group.map(|name| placement::describe_missing(place.project, &name)));

    let disk_bytes = disk::limit_of(ctx, &draft).await?;
    let origin = Origin::Backup(Box::new(Restored { data, snapshots, template_event, disk_bytes }));
    let mut task = task("Restoring backup", place.project, &draft.name);
    task.may_cancel = true;
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        let built = build(&ctx, &draft, &origin).await;
        built.map_err(|error| error.prefix("Create instance from backup"))?;
        substitutes::report(&progress, &draft.name, &found);
        identities::report_released(&ctx, &draft, &Notes::new(&progress)).await;
        for note in of_proxmox.into_iter().chain(notes) {
            Notes::new(&progress).add(note);
        }

        draft.disks.iter().for_each(|disk| disk.announce(&ctx, &draft.who));
        let source = instance_url(&draft.project, &draft.name);
        ctx.events.lifecycle_in(&draft.project, "instance-created", source, &draft.who, None);
        Ok(())
    })
}

/// Returns the configuration in a backup.
pub(in crate::instances) fn configuration(index: &Index) -> Result<InstancePut> {
    let found = index.config.as_ref().and_then(|config| config.container.clone());
    let missing = || Error::invalid("The index of the backup has no configuration");
    found.map(InstancePut::from).ok_or_else(missing)
}

/// Returns the type of the instance in a backup.
pub(in crate::instances) fn kind_of(index: &Index) -> Result<InstanceKind> {
    index.kind.parse().map_err(Error::invalid)
}

/// Checks the values in which a new instance differs from its original. The others may only need a repair later.
pub(in crate::instances) fn check_changes(old: &InstancePut, new: &InstancePut) -> Result<()> {
    let mut keys = changed(&old.config, &new.config);
    keys.retain(|_, value| !value.is_empty());
    values::check_values(&keys, &changed(&old.devices, &new.devices))
}

/// Returns the instance with the configuration of the backup.
pub(super) async fn draft(
    ctx: &Context,
    place: &Place<'_>,
    name: String,
    index: &Index,
    pool: &str,
    overrides: &Overrides,
) -> Result<Draft> {
    let mut instance = configuration(index)?;
    instance.config.extend(index.addresses.clone().into_iter().filter(|(key, _)| is_address(key)));
    forget_host(&mut instance.config);
    disk::add_length(&mut instance.config, index);
    // Without an id, LXD serves the name to cloud-init. Earlier releases, whose pools have no status here, served a hash.
    let described = index.config.as_ref().and_then(|config| config.pool.as_ref());
    if described.is_none_or(|pool| !pool.status.is_empty()) {
        instance.config.entry(identities::CLOUD_INIT_ID.to_owned()).or_insert(name.clone());
    }
    let names = overrides.profiles.clone().or(instance.profiles.clone()).unwrap_or_default();
    let read = ctx.db.read(|tx| {
        let home = projects::home(tx, place.project)?;
        let mut used = Vec::new();
        for name in &names {
            used.extend(profiles::by_name(tx, home.id, name)?);
        }
        Ok(expand::apply(used.iter(), &Map::new(), &Devices::new()).1)
    });
    let mut expanded: Devices = read.await?;
    let original = instance.clone();
    overrides.apply(&mut instance, &expanded);
    check_changes(&original, &instance)?;
    expanded.extend(instance.devices.clone());
    disk::check_size(kind_of(index)?, &instance.config, &expanded, &original.devices, overrides)?;
    let names_pool = device::root(&expanded).is_ok_and(|(root, _)| {
        overrides.devices.get(root).is_some_and(|new| new.contains_key("pool"))
    });
    let pool = match pool {
        "" if names_pool => None,
        "" => choose_pool(ctx, place.project, index, &expanded).await?,
        named => Some(named.to_owned()),
    };
    if let Some(pool) = pool
        && let Some(devices) = expand::with_pool(&instance.devices, &expanded, &pool)
    {
        instance.devices = devices;
    }

    let kind = kind_of(index)?.to_string();
    let request = InstancesPost { instance, name, kind, ..InstancesPost::default() };
    Ok(Draft::new(place, request))
}

/// Removes keys that describe the former host, and restores those that an export has renamed.
pub(in crate::instances) fn forget_host(config: &mut Map) {
    crate::instances::hardware::import(config);

    let is_kept = |key: &str| {
        let is_host = key.ends_with(".host_name") || key.starts_with("volatile.last_state.");
        !is_host && !key.starts_with("volatile.idmap.") && key != EVACUATED_FROM
    };
    config.retain(|key, _| is_kept(key));
}

/// Returns the snapshots of the backup, with the root disk of the new instance.
pub(in crate::instances) fn saved(draft: &Draft, index: &Index) -> Result<Vec<Snapshot>> {
    let described = index.config.iter().flat_map(|config| &config.snapshots);
    let taken = described.filter(|snapshot| index.snapshots.contains(&snapshot.name));
    let save = |snapshot: &InstanceSnapshot| {
        snapshot_names::check(&snapshot.name)?;
        let mut config = snapshot.config.clone();
        forget_host(&mut config);
        let root = device::root(&draft.request.instance.devices).ok();
        let mut devices = snapshot.devices.clone();
        devices.extend(root.map(|(name, root)| (name.to_owned(), root.clone())));
        let date = |time: jiff::Timestamp| match time == NEVER {
            true => String::new(),
            false => time.to_string(),
        };
        Ok(Snapshot {
            id: SnapshotId::random(),
            volume: draft.id.volume(),
            name: snapshot.name.clone(),
            created: snapshot.created_at.to_string(),
            expires: date(snapshot.expires_at),
            saved: Saved {
                architecture: facts::architecture_of(&snapshot.architecture),
                ephemeral: snapshot.ephemeral,
                profiles: snapshot.profiles.clone(),
                config,
                devices,
                last_used: date(snapshot.last_used_at),
                taken_by: TakenBy::Hand,
                volumes: BTreeMap::new(),
                inferred: BTreeSet::new(),
            },
        })
    };
    taken.map(save).collect()
}

/// Returns the first pool that exists: that of the original, of the root disk in `devices`, or of the default profile.
async fn choose_pool(
    ctx: &Context,
    project: &str,
    index: &Index,
    devices: &Devices,
) -> Result<Option<String>> {
    for name in [index.pool.clone(), root_pool(devices).unwrap_or_default()] {
        if pools::find_on_host(ctx, &name).await?.is_some() {
            return Ok(Some(name));
        }
    }

    let profile = ctx.db.read(|tx| {
        let home = projects::home(tx, project)?;
        profiles::by_name(tx, home.id, projects::DEFAULT)
    });
    Ok(profile.await?.and_then(|profile| root_pool(&profile.devices)))
}

fn root_pool(devices: &Devices) -> Option<String> {
    let (_, root) = device::root(devices).ok()?;
    root.get("pool").cloned()
}

/// Returns the volumes that an imported instance gets instead of its former ones, except those that the client has chosen.
pub(in crate::instances) async fn find_substitutes(
    ctx: &Context,
    draft: &Draft,
    index: &Index,
    overrides: &Overrides,
) -> Result<Vec<Volume>> {
    let node = ctx.node.id();

    let found = ctx.db.read(|tx| {
        let mut devices = draft.devices(tx)?;
        // The error must not reveal the volumes of another project.
        grants::check(tx, &draft.who, &draft.project, None, &devices)?;

        devices.retain(|disk, _| {
            overrides.devices.get(disk).is_none_or(|new| !new.contains_key("source"))
        });
        let to = Destination { node, project: &draft.project, devices: &devices };
        substitutes::find_imported(tx, index, to)
    });
    found.await
}
