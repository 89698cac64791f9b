//! The values that tell instances apart: MAC addresses, names of interfaces on the host, the UUID and the id for cloud-init.

use super::addresses::Recipient;
use super::create::Draft;
use base::id::{InstanceId, ProjectId};
use host::network::is_generated_host_name;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::profiles::Profile;
use lxd_member::db::tables::scope::Scope;
use lxd_member::db::tables::{addresses, instances};
use lxd_member::error::{Error, Result};
use lxd_member::operations::Notes;
use lxd_resources::model::expand::{self, Expanded, UsedProfiles};
use lxd_resources::model::host_parts::OnHost;
use sha2::{Digest, Sha256};
use shared_api::config::{Devices, Map, interface_names};
use shared_api::instances::identity::{self, Identity, Kind};
use std::collections::BTreeMap;

pub(super) use shared_api::instances::identity::{CLOUD_INIT_ID, UUID};

/// The older names of the keys for cloud-init.
const CLOUD_INIT: [&str; 3] = ["user.network-config", "user.user-data", "user.vendor-data"];
/// A key whose changes LXD does not report to cloud-init.
const META_DATA: &str = "user.meta-data";

/// An instance that receives the devices of another one, of a snapshot or of a backup.
#[derive(Clone, Copy)]
pub(super) struct Holder<'a> {
    pub id: InstanceId,
    pub scope: &'a Scope,
    /// Its expanded devices until now.
    pub former: &'a Devices,
}

/// Takes the fixed MAC and IP addresses that other instances have out of the `expanded` devices, by overriding them in the
/// `own` ones. An interface then keeps its former address, or gets one from its network. Returns the warnings.
pub(super) fn release_taken(
    tx: &mut Tx<'_>,
    holder: Holder<'_>,
    own: &mut Devices,
    expanded: &Devices,
) -> Result<Vec<String>> {
    let former = fixed_addresses(holder.former, holder.scope);

    let mut warnings = Vec::new();
    for identity in fixed_addresses(expanded, holder.scope) {
        let Some((name, key)) = identity.option() else { continue };
        if former.iter().any(|old| old.is_same(&identity))
            || sharing(tx, holder.id, &identity)?.is_empty()
        {
            continue;
        }

        let nic = own.entry(name.to_owned()).or_insert_with(|| expanded[name].clone());
        let kept = former
            .iter()
            .find(|old| old.option() == identity.option() && old.scope == identity.scope);
        nic.remove(key);
        nic.extend(kept.map(|old| (key.to_owned(), old.value.clone())));
        warnings.push(released(&identity, name));
    }
    Ok(warnings)
}

/// Warns about the fixed addresses that a new instance has not received.
pub(super) async fn report_released(ctx: &Context, draft: &Draft, notes: &Notes) {
    let read = ctx.db.read_local(|tx| Ok((draft.devices(tx)?, expand::by_id(tx, draft.id)?)));
    // The instance may already have been deleted.
    let Ok((wanted, stored)) = read.await else { return };

    let kept = fixed_addresses(&stored.devices, &stored.scope);
    for identity in
        fixed_addresses(&wanted, &stored.scope).iter().filter(|identity| !kept.contains(identity))
    {
        notes.add(released(identity, identity.option().map_or("", |(name, _)| name)));
    }
}

/// Replaces the UUID, and removes the MAC addresses and interface names, that an instance is about to share with another
/// one. The values that it already has are kept.
pub(super) fn renew(tx: &mut Tx<'_>, id: InstanceId, config: &mut Map) -> Result<()> {
    let stored = instances::by_id(tx, id)?.map(|row| row.config).unwrap_or_default();
    for (key, value) in config.clone() {
        let Some(kind) = Kind::of_volatile(&key).filter(|_| stored.get(&key) != Some(&value))
        else {
            continue;
        };
        if addresses::holders(tx, id, kind, &value)?.is_empty() {
            continue;
        }
        match kind {
            Kind::Uuid => config.insert(key, derive(&[&value, &id.to_string()])),
            _ => config.remove(&key),
        };
    }
    Ok(())
}

/// Keeps the volatile keys of an instance that receives the whole configuration of another one. LXD's client sends that of
/// the original after it has refreshed a copy. Returns whether the configuration is that of another instance.
pub(super) fn keep_own(tx: &mut Tx<'_>, row: &instances::Instance, new: &mut Map) -> Result<bool> {
    let Some(uuid) = new.get(UUID).filter(|uuid| row.config.get(UUID) != Some(*uuid)) else {
        return Ok(false);
    };
    let mut is_foreign = false;
    for other in addresses::holders(tx, row.id, Kind::Uuid, uuid)? {
        is_foreign |= expand::by_id(tx, other)?.config.get(CLOUD_INIT_ID) == new.get(CLOUD_INIT_ID);
    }
    if is_foreign {
        identity::remove_own_keys(new);
        new.extend(row.config.clone().into_iter().filter(|(key, _)| identity::is_own_key(key)));
    }
    Ok(is_foreign)
}

/// Rejects a change that gives an instance an identity of another one.
pub(super) fn check_change(tx: &mut Tx<'_>, former: &Expanded, new: &Expanded) -> Result<()> {
    let former = of(former);
    // Fixed IP addresses are checked with those that the networks have assigned.
    let is_new = |identity: &Identity| {
        identity.kind != Kind::Ip && !former.iter().any(|old| old.is_same(identity))
    };
    for identity in of(new).into_iter().filter(is_new) {
        if !sharing(tx, new.row.id, &identity)?.is_empty() {
            return Err(Error::conflict(format_args!(
                "{identity} already defined on another instance"
            )));
        }
    }
    Ok(())
}

/// Rejects new addresses and interface names in devices if they could prevent the start of an instance that the client
/// may not change.
pub(super) fn check_foreign(
    tx: &mut Tx<'_>,
    who: &Caller,
    holder: &Recipient,
    former: &Devices,
    new: &Devices,
) -> Result<()> {
    if who.is_admin() {
        return Ok(());
    }

    let fixed = |devices: &Devices| identity::all(&Map::new(), devices, "", holder.scope.project());
    let former = fixed(former);
    for identity in
        fixed(new).into_iter().filter(|identity| !former.iter().any(|old| old.is_same(identity)))
    {
        let others = match identity.kind {
            Kind::Interface if is_generated_host_name(&identity.value) => {
                let text =
                    format!("{identity} is reserved for generated names; choose another one");
                return Err(Error::invalid(text));
            }
            // Instances move, so the name of an interface counts on all members. The firewall takes a MAC address for its
            // project on all networks.
            Kind::Interface | Kind::Mac => {
                addresses::holders(tx, holder.id, identity.kind, &identity.value)?
            }
            _ => sharing(tx, holder.id, &identity)?,
        };

        for other in others {
            let project = expand::by_id(tx, other)?.row.project;
            if !who.may(Action::Operate, Entity::Project(&project)) {
                let text = format!("{identity} already defined on another instance");
                return Err(Error::conflict(text));
            }
        }
    }
    Ok(())
}

/// Rejects the start of an instance while another one runs on this member with its MAC address.
pub(super) async fn check_start(ctx: &Context, found: &Expanded) -> Result<()> {
    for identity in of(found).into_iter().filter(|identity| identity.kind == Kind::Mac) {
        let others = ctx.db.read_local(|tx| sharing(tx, found.row.id, &identity)).await?;
        if others.into_iter().any(|id| ctx.runtime().is_running(id)) {
            return Err(Error::conflict(format_args!(
                "{identity} already defined on another NIC. To get a new one, run: {}",
                identity.remedy(&found.row.name)
            )));
        }
    }
    Ok(())
}

/// Returns the id that the guest API serves to cloud-init, from the expanded configuration of an instance.
///
/// Instances of earlier releases do not have the key. Their id is a hash of their configuration, which must not change.
pub(super) fn cloud_init_id(config: &Map) -> String {
    config.get(CLOUD_INIT_ID).cloned().unwrap_or_else(|| hash(config))
}

/// The expanded settings of an instance before or after a change.
#[derive(Clone, Copy)]
struct Version<'a> {
    config: &'a Map,
    devices: &'a Devices,
}

/// Returns a new id for cloud-init if a change of the expanded configuration requires it to run again. `name` is the id of
/// an instance whose key was removed, as in LXD.
fn next_cloud_init_id(name: &str, former: Version<'_>, new: Version<'_>) -> Option<String> {
    let id = former.config.get(CLOUD_INIT_ID);
    let has_other_nics = interface_names::all(former.config, former.devices)
        != interface_names::all(new.config, new.devices);

    match new.config.get(CLOUD_INIT_ID) {
        Some(chosen) if Some(chosen) != id => None,
        _ if has_other_nics => Some(derive(&[&cloud_init_id(former.config), &hash(new.config)])),
        _ if id.is_none() => None,
        _ if settings(former.config) != settings(new.config) => Some(hash(new.config)),
        Some(_) => None,
        None => Some(name.to_owned()),
    }
}

/// Lets cloud-init run again in a stored instance, if that is necessary since it had the expanded configuration `former`.
pub(super) fn update_cloud_init_id(
    tx: &mut Tx<'_>,
    id: InstanceId,
    former: &Expanded,
) -> Result<()> {
    let found = expand::by_id(tx, id)?;
    let before = Version { config: &former.config, devices: &former.devices };
    let after = Version { config: &found.config, devices: &found.devices };

    let next = next_cloud_init_id(&found.row.name, before, after);
    next.map_or(Ok(()), |next| set_cloud_init_id(tx, id, next))
}

/// A new id for cloud-init that the change of a profile has caused.
#[derive(Clone, Debug)]
pub struct Renewal {
    instance: InstanceId,
    former: Option<String>,
    new: String,
}

impl Renewal {
    /// Restores the former id, unless it has changed again. Otherwise a rejected change would replace the SSH host keys.
    pub(crate) fn undo(&self, tx: &mut Tx<'_>) -> Result<()> {
        let row = instances::by_id(tx, self.instance)?;
        if row.is_none_or(|row| row.config.get(CLOUD_INIT_ID) != Some(&self.new)) {
            return Ok(());
        }

        match &self.former {
            Some(former) => set_cloud_init_id(tx, self.instance, former.clone()),
            None => instances::delete_key(tx, self.instance, CLOUD_INIT_ID),
        }
    }
}

/// Names the new interfaces of the instances that a stored change of a profile affects, and lets cloud-init run again in
/// them. `home` is the id of its project.
pub fn follow_profile(
    tx: &mut Tx<'_>,
    home: ProjectId,
    former: &Profile,
    new: &Profile,
) -> Result<Vec<Renewal>> {
    if settings(&former.config) == settings(&new.config) && former.devices == new.devices {
        return Ok(Vec::new());
    }
    let users = instances::with_profile(tx, home, &new.name)?;
    let used = UsedProfiles::read(tx, &users)?;
    let mut names = BTreeMap::new();
    let mut renewals = Vec::new();
    for row in &users {
        let before =
            used.of(row).map(|profile| if profile.name == new.name { former } else { profile });
        let (before, former_devices) = expand::apply(before, &row.config, &row.devices);
        let (mut after, devices) = expand::apply(used.of(row), &row.config, &row.devices);
        let chosen = interface_names::choose(&row.config, &former_devices, &devices);
        for key in chosen.keys().filter(|key| row.config.contains_key(*key)) {
            instances::delete_key(tx, row.id, key)?;
        }
        after.extend(chosen.clone());
        names.insert(row.id, chosen);

        let before = Version { config: &before, devices: &former_devices };
        let after = Version { config: &after, devices: &devices };
        if let Some(next) = next_cloud_init_id(&row.name, before, after) {
            set_cloud_init_id(tx, row.id, next.clone())?;
            let former = row.config.get(CLOUD_INIT_ID).cloned();
            renewals.push(Renewal { instance: row.id, former, new: next });
        }
    }
    instances::add_keys_to_each(tx, &names)?;
    Ok(renewals)
}

/// Returns a UUID that only depends on some texts.
pub(super) fn derive(texts: &[&str]) -> String {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(texts.concat())[..16]);
    uuid::Builder::from_random_bytes(bytes).into_uuid().to_string()
}

fn set_cloud_init_id(tx: &mut Tx<'_>, id: InstanceId, value: String) -> Result<()> {
    instances::delete_key(tx, id, CLOUD_INIT_ID)?;
    instances::add_keys(tx, id, &Map::from([(CLOUD_INIT_ID.to_owned(), value)]))
}

/// Returns an id that changes with the keys for cloud-init.
fn hash(config: &Map) -> String {
    let keys =
        config.iter().filter(|(key, _)| *key == UUID || *key == META_DATA || is_cloud_init(key));
    let text = keys.map(|(key, value)| format!("{}{key}{}{value}", key.len(), value.len()));
    derive(&[&String::from_iter(text)])
}

/// Returns the keys after whose change cloud-init has to run again.
fn settings(config: &Map) -> Vec<(&String, &String)> {
    config.iter().filter(|(key, _)| is_cloud_init(key)).collect()
}

fn is_cloud_init(key: &str) -> bool {
    key.starts_with("cloud-init.") || CLOUD_INIT.contains(&key)
}

fn of(found: &Expanded) -> Vec<Identity> {
    let Expanded { row, config, devices, scope } = found;
    identity::all(config, devices, &row.member, scope.project())
}

/// Returns the MAC and IP addresses that are options of devices.
fn fixed_addresses(devices: &Devices, scope: &Scope) -> Vec<Identity> {
    let mut all = identity::all(&Map::new(), devices, "", scope.project());
    all.retain(|identity| identity.kind != Kind::Interface);
    all
}

fn released(address: &Identity, device: &str) -> String {
    format!("Another instance has the {address}, so device \"{device}\" gets a different one")
}

/// Returns the ids of the other instances that have an identity.
fn sharing(tx: &mut Tx<'_>, id: InstanceId, identity: &Identity) -> Result<Vec<InstanceId>> {
    let mut sharing = Vec::new();
    for other in addresses::holders(tx, id, identity.kind, &identity.value)? {
        if of(&expand::by_id(tx, other)?).iter().any(|theirs| theirs.is_same(identity)) {
            sharing.push(other);
        }
    }
    Ok(sharing)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> Map {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn instances_of_earlier_releases_keep_their_id_for_cloud_init() {
        let config =
            [(UUID, "u"), ("cloud-init.user-data", "a"), (META_DATA, "b"), ("user.x", "c")];
        assert_eq!(cloud_init_id(&map(&config)), "c71ebbc3-6927-4c02-b694-91033ee815f0");
    }
}
