//! Changing instances.

use super::list::{show, writable};
use super::{
    addresses, admission, apply, dependencies, hardware, identities, lock_here, snapshots, task,
};
use crate::volumes::substitutes;
use base::failpoint::reached;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::{instances, profiles};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::history::{self, Detailed};
use lxd_member::operations::Notes;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::placement;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::projects::{self, Place};
use lxd_resources::model::protect;
use lxd_resources::model::root_disk;
use lxd_resources::networks::targets;
use lxd_resources::owned;
use serde::Deserialize;
use shared_api::architecture::Architecture;
use shared_api::config::hardware::{self as hardware_keys, Platform};
use shared_api::config::restrictions::CheckedObject;
use shared_api::config::usable::{self, Changes};
use shared_api::config::{self, Devices, Map, interface_names, oci};
use shared_api::instances::InstancePut;
use shared_api::instances::application::is_application;
use shared_api::operations::Operation;
use std::collections::HashMap;

/// A change of a part of an instance. Missing fields stay as they are, an empty value removes a key, and a device
/// replaces the one with the same name, or removes it if it is `null`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    architecture: String,
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
    #[serde(deserialize_with = "config::lenient_devices")]
    devices: Devices,
    ephemeral: Option<bool>,
    profiles: Option<Vec<String>>,
    description: Option<String>,
}

/// Replaces the writable part of an instance. `unchanged` fails if the client has seen another version.
pub async fn replace(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    unchanged: impl Fn(&InstancePut) -> Result<()> + Sync,
    request: InstancePut,
) -> Result<Operation> {
    if !request.restore.is_empty() {
        if request.stateful {
            return Err(Error::invalid("Stateful snapshots are not supported by this server"));
        }
        return snapshots::restore(ctx, place, name, &request).await;
    }
    if request.restore_dry_run {
        return Err(Error::invalid("\"restore_dry_run\" needs a snapshot in \"restore\""));
    }
    change(ctx, place, name, &unchanged, &|_| request.clone()).await?;

    let pending = pending(ctx, place, name).await?;
    ctx.operations.spawn(task("Updating instance", place.project, name), |progress| async move {
        if !pending.is_empty() {
            Notes::new(&progress)
                .add(format!("Pending until the next start: {}", pending.join(", ")));
        }
        Ok(())
    })
}

/// Changes a part of an instance. `unchanged` fails if the client has seen another version.
pub async fn patch(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    unchanged: impl Fn(&InstancePut) -> Result<()> + Sync,
    request: Patch,
) -> Result<()> {
    change(ctx, place, name, &unchanged, &|present| {
        let Patch { architecture, config, devices, ephemeral, profiles, description } =
            request.clone();
        let mut new = InstancePut { architecture, ..present.clone() };
        new.config.extend(config.clone());
        new.config.retain(|key, value| !value.is_empty() || !config.contains_key(key));
        new.devices.extend(devices);
        new.devices.retain(|_, device| !device.is_empty());
        new.ephemeral = ephemeral.unwrap_or(new.ephemeral);
        new.profiles = profiles.or(new.profiles);
        new.description = description.unwrap_or(new.description);
        new
    })
    .await
}

async fn change(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    unchanged: &(dyn Fn(&InstancePut) -> Result<()> + Sync),
    change: &(dyn Fn(&InstancePut) -> InstancePut + Sync),
) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let found = ctx.db.read_local(|tx| expand::find(tx, place.project, name)).await?;
    let (_locked, former) = lock_here(ctx, &found.row).await?;
    change_locked(ctx, place, &former, unchanged, change).await
}

/// Changes an instance that the caller has locked and read.
pub(super) async fn change_locked(
    ctx: &Context,
    place: Place<'_>,
    former: &Expanded,
    unchanged: &(dyn Fn(&InstancePut) -> Result<()> + Sync),
    change: &(dyn Fn(&InstancePut) -> InstancePut + Sync),
) -> Result<()> {
    let name = &former.row.name;
    let requested = change(&writable(&show(former.clone(), &HashMap::new()).instance));
    let platform = match former.row.kind.needs_hypervisor()
        && hardware_keys::is_incomplete(&requested.config)
    {
        true => Some(Box::pin(owned::shared_platform(ctx, place.who, place.project)).await?),
        false => None,
    };

    let device_id = new_id();
    let changed = ctx.db.write("change instance", |tx| {
        let present = expand::find(tx, place.project, name)?;
        let writable = writable(&show(present.clone(), &HashMap::new()).instance);
        unchanged(&writable)?;
        let changed = checked(tx, place.who, &present, change(&writable), platform.as_ref())?;
        if present.devices != changed.devices {
            targets::keep(tx, &present)?;
            substitutes::release(tx, &present, &changed.devices)?;
        }
        store(tx, device_id, &changed.row)?;
        protect::follow_change(tx, &present, &changed)?;
        identities::update_cloud_init_id(tx, changed.row.id, &present)?;

        let new = instances::by_id(tx, present.row.id)?;
        let detail = new.map(|new| describe(&present.row, &new)).unwrap_or_default();
        Ok(Detailed { value: (), detail })
    });
    let detail = changed.await?.detail;
    reached("instance: changed");
    if let Err(error) = Box::pin(apply_change(ctx, former)).await {
        let device_id = new_id();
        let restore = |tx: &mut Tx<'_>| store(tx, device_id, &former.row);
        let restored = ctx.db.finish_request(Err(error), restore).await;
        apply::apply(ctx, former.row.id, None).await?;
        return restored;
    }
    let source = instance_url(place.project, name);
    ctx.events.lifecycle_with(place.project, "instance-updated", source, place.who, detail);
    Ok(())
}

/// Returns the changes that an instance of this member only applies at its next start.
async fn pending(ctx: &Context, place: Place<'_>, name: &str) -> Result<Vec<String>> {
    let row = ctx.db.read_local(|tx| instances::by_name(tx, place.project, name)).await?;
    let Some(row) = row.filter(|row| row.kind.needs_hypervisor()) else { return Ok(Vec::new()) };

    let mut found = ctx.runtime().inspect(&[row.id], false).unwrap_or_default();
    Ok(found.remove(&row.id).unwrap_or_default().pending)
}

/// Names the changed keys and devices of an instance, and its profiles if they have changed.
fn describe(old: &instances::Instance, new: &instances::Instance) -> String {
    let profiles = new.profiles.iter().filter(|_| new.profiles != old.profiles);
    history::join([
        history::changed("keys", &old.config, &new.config),
        history::changed("devices", &old.devices, &new.devices),
        history::list("profiles", profiles),
    ])
}

/// Checks the stored changes of an instance on this host, and applies them.
async fn apply_change(ctx: &Context, former: &Expanded) -> Result<()> {
    let id = former.row.id;
    let new = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    if ctx.runtime().is_running(id) {
        admission::check_running(ctx, former, &new).await?;
    }

    let Expanded { row, config, devices, .. } = new;
    let changes = Changes::of(
        &usable::changed(&former.config, &config),
        &usable::changed(&former.devices, &devices),
    );
    admission::check_on_host(ctx, row.kind, &config, &devices, &changes).await?;
    Box::pin(super::loopback_ports::after_write(ctx, id)).await;
    apply::apply(ctx, id, Some(former)).await
}

/// Returns an instance as a change would store it, or the reason why the change is rejected.
pub(super) fn checked(
    tx: &mut Tx<'_>,
    who: &Caller,
    present: &Expanded,
    new: InstancePut,
    platform: Option<&Platform>,
) -> Result<Expanded> {
    if !new.architecture.is_empty() {
        let wanted: Architecture = new.architecture.parse().map_err(Error::invalid)?;
        if wanted.id() != present.row.architecture {
            return Err(Error::invalid("The \"architecture\" of an instance cannot be changed"));
        }
    }

    let home = projects::home(tx, &present.row.project)?;
    let names = new.profiles.unwrap_or_default();
    let mut used = Vec::new();
    for name in &names {
        let profile = profiles::by_name(tx, home.id, name)?;
        used.push(profile.ok_or_else(|| Error::not_found("Profile not found"))?);
    }
    let mut row = present.row.clone();
    row.config = new.config;
    oci::remove_empty(&mut row.config, is_application(&present.row.config));
    config::instance::remove_state_keys(&mut row.config);
    let is_refreshed = identities::keep_own(tx, &present.row, &mut row.config)?;
    root_disk::keep_record(&mut row.config, &present.row.config);
    hardware_keys::keep(&mut row.config, &present.row.config);
    let subject = CheckedObject::instance(row.kind, &row.name);
    let policy = Policy::of(tx, who, &row.project)?;
    policy.check(|rules| rules.check_volatile(subject, &present.row.config, &row.config))?;
    oci::follow_image(&mut row.config, is_application(&present.row.config));
    if let Some(platform) = platform {
        hardware::complete(&mut row.config, platform, &row.id.to_string());
    }
    let changed_keys = usable::changed(&present.row.config, &row.config);
    protect::check_names(tx, &changed_keys)?;
    protect::check_schedules(tx, who, &row.project, subject, &changed_keys)?;
    dependencies::check(tx, &row.project, &row.name, &changed_keys)?;
    row.devices = new.devices;
    if is_refreshed {
        config::disk_source::keep_copied(&row.name, &present.row.devices, &mut row.devices);
        let (_, wanted) = expand::apply(used.iter(), &row.config, &row.devices);
        let holder =
            identities::Holder { id: row.id, scope: &present.scope, former: &present.devices };
        identities::release_taken(tx, holder, &mut row.devices, &wanted)?;
    }
    (row.ephemeral, row.description, row.profiles) = (new.ephemeral, new.description, names);
    let (config, devices) = expand::apply(used.iter(), &row.config, &row.devices);
    let requested = Expanded {
        row: row.clone(),
        config,
        devices: devices.clone(),
        scope: present.scope.clone(),
    };
    identities::check_change(tx, present, &requested)?;
    interface_names::keep(&mut row.config, &present.row.config, &present.devices);
    interface_names::remove_unused(&mut row.config, &devices);
    row.config.extend(interface_names::choose(&row.config, &present.devices, &devices));
    addresses::add(tx, &addresses::Recipient::of(present), &mut row.config, &devices)?;
    let (config, devices) = expand::apply(used.iter(), &row.config, &row.devices);
    let changed = Expanded { row, config, devices, scope: requested.scope };
    protect::require_kept(tx, who, &changed.row.project, &present.config, &changed.config)?;
    apply::check(tx, who, &changed)?;
    admission::check_update(&policy, present, &changed)?;
    placement::check_change(tx, present, &changed)?;
    Ok(changed)
}

/// Stores the content of an instance. Profiles that no longer exist are left out. Devices get ids from `device_id` on.
pub(super) fn store(tx: &mut Tx<'_>, device_id: i64, row: &instances::Instance) -> Result<()> {
    let home = projects::home(tx, &row.project)?.id;
    let mut ids = Vec::new();
    for name in &row.profiles {
        ids.extend(profiles::id(tx, home, name)?);
    }
    instances::update(tx, device_id, row, &ids)
}
