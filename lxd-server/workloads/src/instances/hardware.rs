//! The virtual hardware of machines: its choice, and the changes that a running machine accepts.

use super::identities;
use base::id::InstanceId;
use host::instance::MachineSize;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Result};
use lxd_resources::model::expand::Expanded;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::projects;
use shared_api::config::device::get;
use shared_api::config::hardware::{GENERATION, LATEST, PREFIX, Platform, VERSION};
use shared_api::config::limits::Memory;
use shared_api::config::usable::Changes;
use shared_api::config::{Map, idmap, machine};

/// The beginning of the keys for the hardware in an export. LXD and Incus reject volatile keys that they do not know.
const EXPORTED: &str = "user.";

/// The object that a client has changed.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Instance,
    /// The change is rolled back if another instance cannot apply it.
    Profile,
}

/// Gives a new machine the latest hardware.
pub(super) fn equip(config: &mut Map, platform: &Platform) {
    config.insert(VERSION.to_owned(), LATEST.to_owned());
    platform.complete(config);
}

/// Sets the keys that a stored machine lacks. `seed` differs between machines.
pub(super) fn complete(config: &mut Map, platform: &Platform, seed: &str) {
    platform.complete(config);
    if get(config, GENERATION).is_none() {
        renew_generation(config, seed);
    }
}

/// Gives a machine a new generation, unless its hardware has none. Different `seed`s lead to different ones.
pub(super) fn renew_generation(config: &mut Map, seed: &str) {
    let former = config.remove(GENERATION).unwrap_or_default();
    if get(config, VERSION).is_some() {
        config.insert(GENERATION.to_owned(), identities::derive(&[&former, seed]));
    }
}

/// Lets the guest of a stored instance know that its disks have returned to an earlier state.
pub fn note_rollback(tx: &mut Tx<'_>, id: InstanceId) -> Result<()> {
    let row = instances::by_id(tx, id)?;
    let Some(former) = row.and_then(|mut row| row.config.remove(GENERATION)) else { return Ok(()) };

    instances::delete_key(tx, id, GENERATION)?;
    instances::add_keys(
        tx,
        id,
        &Map::from([(GENERATION.to_owned(), identities::derive(&[&former]))]),
    )
}

/// Renames the keys for the hardware and the ids, so that any server accepts them in an export.
pub(super) fn export(config: &mut Map) {
    config.remove(GENERATION);
    let keys = Vec::from_iter(config.extract_if(.., |key, _| is_renamed(key)));
    config.extend(keys.into_iter().map(|(key, value)| (format!("{EXPORTED}{key}"), value)));
}

/// Undoes [`export`].
pub(super) fn import(config: &mut Map) {
    let is_exported = |key: &str| key.strip_prefix(EXPORTED).is_some_and(is_renamed);
    let keys = Vec::from_iter(config.extract_if(.., |key, _| is_exported(key)));
    config.extend(keys.into_iter().map(|(key, value)| (key[EXPORTED.len()..].to_owned(), value)));
}

/// Rejects the changes that an instance does not accept while it runs.
pub(super) async fn check_running(
    ctx: &Context,
    new: &Expanded,
    source: Source,
    changes: &Changes,
) -> Result<()> {
    let size = ctx.runtime().machine_state(new.row.id).and_then(|state| state.size);
    let Some(MachineSize { cpus, memory }) = size else { return Ok(()) };

    // After a decrease, or an increase that is rolled back, the project would count less than the guest has.
    let project = ctx.db.read_local(|tx| projects::find(tx, &new.row.project)).await?;
    let has_less_memory =
        matches!(machine::memory(&new.config), Memory::Bytes(bytes) if bytes < memory);
    let has_fewer_cpus = machine::cpus(&new.config) < cpus.into();
    for (key, is_lower) in [("limits.cpu", has_fewer_cpus), ("limits.memory", has_less_memory)] {
        let verb = match source {
            _ if !changes.keys.iter().any(|changed| changed == key)
                || get(&project.config, key).is_none() =>
            {
                continue;
            }
            Source::Instance if !is_lower => continue,
            Source::Instance => "lowered",
            Source::Profile => "changed through a profile",
        };
        return Err(Error::invalid(format_args!(
            "Key \"{key}\" cannot be {verb} when VM is running, because its project has that limit"
        )));
    }
    Ok(())
}

/// Returns whether a change of an instance's own devices has removed its TPM.
pub(super) fn removes_tpm(former: &Expanded, new: &Expanded) -> bool {
    let is_tpm = |device: &Map| get(device, "type") == Some("tpm");
    former.devices.iter().filter(|(_, device)| is_tpm(device)).any(|(name, _)| {
        let is_own_change = former.row.devices.get(name) != new.row.devices.get(name);
        is_own_change && !new.devices.get(name).is_some_and(is_tpm)
    })
}

fn is_renamed(key: &str) -> bool {
    key.starts_with(PREFIX) || key == idmap::IS_ISOLATED
}
