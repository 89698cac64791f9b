//! The checks of values that a request sets in an instance or a profile. Values that are already stored are not checked
//! again, so they block neither other changes nor their repair.

use super::hardware::{self, Source};
use super::values::{check_privileges, check_privileges_of, check_values};
use base::id::InstanceId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::profiles;
use lxd_member::db::tables::snapshots::{Saved, Snapshot};
use lxd_member::error::{Error, Result};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::model::{grants, projects};
use shared_api::config::instance::EVACUATED_FROM;
use shared_api::config::restrictions::CheckedObject;
use shared_api::config::usable::{self, Changes, changed};
use shared_api::config::{Devices, Map, interface_names, machine, oci};
use shared_api::instances::InstanceKind;

/// The keys and devices of an instance that is not stored yet.
#[derive(Clone, Default)]
pub(super) struct Settings {
    pub config: Map,
    pub devices: Devices,
}

/// Checks the changes of an instance, including those that other profiles bring.
pub(super) fn check_update(policy: &Policy, old: &Expanded, new: &Expanded) -> Result<()> {
    let keys = changed(&old.config, &new.config);
    let mut devices = changed(&old.devices, &new.devices);
    check_values(&oci::checkable(&new.config, &keys), &devices)?;
    usable::check_paths(&old.devices, &new.devices).map_err(Error::invalid)?;
    RootDisk::of(new).check_change(root_disk::size(&old.devices))?;
    check_own_keys(new.row.kind, &new.config, &changed(&old.row.config, &new.row.config))?;

    for name in keys.keys().filter_map(|key| interface_names::device_of(key)) {
        devices.extend(new.devices.get(name).map(|nic| (name.to_owned(), nic.clone())));
    }
    usable::check_together(new.row.kind, &new.config, &new.devices, &devices)
        .map_err(Error::invalid)?;
    policy.check(|rules| {
        rules.check_schedule(CheckedObject::instance(new.row.kind, &new.row.name), &keys)
    })
}

/// Checks a new instance: its own keys and devices, and all together with those of its profiles. `original` has the
/// expanded settings from which it is copied, if any.
pub(super) fn check_new(
    policy: &Policy,
    kind: InstanceKind,
    name: &str,
    own: &Settings,
    expanded: &Settings,
    original: &Settings,
) -> Result<()> {
    let Settings { config, devices } = expanded;
    let keys = changed(&original.config, &own.config);
    check_values(&oci::checkable(config, &keys), &changed(&original.devices, &own.devices))?;
    usable::check_paths(&original.devices, devices).map_err(Error::invalid)?;
    check_own_keys(kind, config, &own.config)?;
    usable::check_together(kind, config, devices, devices).map_err(Error::invalid)?;
    policy.check(|rules| rules.check_schedule(CheckedObject::instance(kind, name), &own.config))
}

/// Returns an error unless this member can run instances of a type.
pub(super) async fn require_support(ctx: &Context, kind: InstanceKind) -> Result<()> {
    if kind.needs_hypervisor()
        && let Err(reason) = ctx.runtime().hypervisor().await
    {
        let advice =
            if ctx.node.is_clustered() { "; choose another member with --target" } else { "" };
        return Err(Error::invalid(format_args!(
            "Instance type \"{kind}\" is not supported on this server: {reason}{advice}"
        )));
    }
    Ok(())
}

/// Rejects the additions and removals that an instance only accepts while it is stopped.
pub(super) async fn check_running(ctx: &Context, old: &Expanded, new: &Expanded) -> Result<()> {
    if hardware::removes_tpm(old, new) {
        return Err(Error::invalid("The TPM cannot be removed when VM is running"));
    }

    for [from, to] in [[old, new], [new, old]] {
        let devices = changed(&from.devices, &to.devices);
        let changes = Changes::of(&changed(&from.config, &to.config), &devices);
        hardware::check_running(ctx, new, Source::Instance, &changes).await?;
    }
    Ok(())
}

/// Checks that this member can start an instance with changed keys and devices.
pub(super) async fn check_on_host(
    ctx: &Context,
    kind: InstanceKind,
    config: &Map,
    devices: &Devices,
    changes: &Changes,
) -> Result<()> {
    let config = &machine::applicable(kind, config);
    let mut keys = config.clone();
    keys.retain(|key, _| changes.keys.contains(key));
    // The member that changed a profile may allow privileged containers.
    check_privileges(&keys)?;
    ctx.runtime().check(config, devices, changes).await.map_err(Error::invalid)
}

/// Checks on this member the changes of a profile that an instance does not override.
pub(super) async fn check_inherited(
    ctx: &Context,
    id: InstanceId,
    changes: &Changes,
) -> Result<()> {
    if *changes == Changes::default() {
        return Ok(());
    }
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    let Expanded { row, config, devices, .. } = &found;
    let mut changes = changes.clone();
    changes.keys.retain(|key| !row.config.contains_key(key));
    changes.devices.retain(|name| !row.devices.contains_key(name));

    hardware::check_running(ctx, &found, Source::Profile, &changes).await?;
    check_on_host(ctx, row.kind, config, devices, &changes).await
}

/// Checks the snapshots that an instance receives from a backup or another instance. An administrator who restores one
/// would otherwise apply a configuration that its creator may not use.
pub(super) fn check_snapshots(
    tx: &mut Tx<'_>,
    who: &Caller,
    project: &str,
    kind: InstanceKind,
    name: &str,
    snapshots: &[Snapshot],
) -> Result<()> {
    if snapshots.is_empty() {
        return Ok(());
    }
    let policy = Policy::of(tx, who, project)?;
    let home = projects::home(tx, project)?.id;
    let known = profiles::list(tx, home)?;
    snapshots.iter().try_for_each(|snapshot| {
        let Saved { profiles, config, devices, .. } = &snapshot.saved;
        let used =
            profiles.iter().filter_map(|name| known.iter().find(|profile| profile.name == *name));
        let (config, devices) = expand::apply(used, config, devices);
        check_privileges_of(kind, &config)?;
        grants::check(tx, who, project, Some(snapshot.volume.instance()), &devices)?;
        let name = format!("{name}/{}", snapshot.name);
        policy.check(|rules| rules.check(CheckedObject::instance(kind, &name), &config, &devices))
    })
}

/// Removes the `volatile.*` keys of a new instance that refer to the host, unless the client may set low-level keys.
pub(super) fn drop_host_keys(policy: &Policy, subject: CheckedObject<'_>, config: &mut Map) {
    if !policy.allows(|rules| rules.allows_low_level(subject)) {
        let is_of_host = |key: &str| key.starts_with("volatile.") && key.ends_with(".host_name");
        config.retain(|key, _| !is_of_host(key) && key != EVACUATED_FROM);
    }
}

/// Rejects the `changed` own keys of an instance that only apply to other kinds of instances.
fn check_own_keys(kind: InstanceKind, config: &Map, changed: &Map) -> Result<()> {
    let checked = machine::check_own_keys(kind, changed);
    checked.and_then(|()| oci::check_own_keys(config, changed)).map_err(Error::invalid)
}
