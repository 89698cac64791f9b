//! The instances that use a changed profile. The transaction that stores the change checks them, and each member then
//! applies the change to its own.

use super::addresses::{self, Recipient, Sources};
use super::{admission, apply, create, identities, ports};
use crate::volumes::{Consumer, check_attached};
use base::id::{MemberId, ProjectId};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::profiles::Profile;
use lxd_member::error::{Error, Result};
use lxd_member::peers::notify::{self, Notice};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::projects;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::networks::targets::{self, Interfaces};
use shared_api::config::restrictions::Former;
use shared_api::config::usable::{self, Changes};
use shared_api::config::{Devices, Map, device};
use shared_api::paths;
use std::collections::HashMap;

/// The most instances that get the addresses of new bridged interfaces with the change of their profile. Thousands would
/// exceed the time of a transaction. The others get them at their start, or when their member applies the change.
const ADDRESSED_MAX: usize = 100;

/// The instances to which a member has to apply the change of a profile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// The devices may have changed, and with them the size of the root disks of stopped instances.
    #[default]
    All,
    /// The devices are unchanged. Stopped instances get the keys at their start.
    Running,
    /// Only free text has changed, which containers read from their member's copy of the database.
    None,
}

impl Reach {
    /// Returns the reach of a write that has replaced a profile.
    pub fn of(former: &Profile, new: &Profile) -> Self {
        // Equal contents can be those of a repeated request, whose first run has changed the devices.
        if former == new || former.devices != new.devices {
            return Self::All;
        }

        if checked_keys(former).eq(checked_keys(new)) { Self::None } else { Self::Running }
    }

    /// Returns the reach that a notification names.
    pub fn from_name(name: Option<&str>) -> Self {
        let narrow = [Self::Running, Self::None];
        narrow.into_iter().find(|reach| name == Some(reach.name())).unwrap_or_default()
    }

    const fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Running => "running",
            Self::None => "none",
        }
    }
}

/// Checks the instances that use a changed profile of the project `home`, and chooses addresses for their new network
/// interfaces. Their devices are only checked again if those of the profile have changed.
pub fn check_profile(
    tx: &mut Tx<'_>,
    who: &Caller,
    home: ProjectId,
    former: &Profile,
    new: &Profile,
) -> Result<()> {
    if former.devices == new.devices && checked_keys(former).eq(checked_keys(new)) {
        return Ok(());
    }

    let users = instances::with_profile(tx, home, &new.name)?;
    let mut all = expand::expand_all(tx, users)?;
    let is_neighbour =
        |instance: &Expanded, other: &Expanded| instance.row.project == other.row.project;
    let changed = usable::changed(&former.devices, &new.devices);
    let mut sources = Sources::default();

    // An address from the former network may belong to another instance on a logical one.
    for project in all.chunk_by_mut(is_neighbour) {
        if ports::are_needed(tx, &project[0].scope, &changed)? {
            project
                .iter_mut()
                .try_for_each(|instance| renew_addresses(tx, &mut sources, instance))?;
        }
    }

    let has_other_devices = former.devices != new.devices;
    let mut incomplete = Vec::new();
    for project in all.chunk_by(is_neighbour) {
        // The sums include all instances of the project, whichever one is checked.
        create::check_sums(tx, &project[0]).map_err(|error| blame(error, &project[0]))?;
        let holder = Recipient::of(&project[0]);
        identities::check_foreign(tx, who, &holder, &former.devices, &new.devices)?;
        let no_keys = &Map::new();
        let [held, wanted] = [former, new].map(|profile| Interfaces {
            scope: &holder.scope,
            config: no_keys,
            devices: &profile.devices,
        });
        targets::check(tx, who, &project[0].row.project, Some(held), wanted)?;

        let policy = Policy::of(tx, who, &project[0].row.project)?;
        let mut pools = HashMap::new();
        for instance in project {
            if has_other_devices {
                check_size(former, new, instance).map_err(|error| blame(error, instance))?;
                check_devices(tx, &mut pools, instance).map_err(|error| blame(error, instance))?;
            }
            check_config(&policy, [former, new], instance, &changed)
                .map_err(|error| blame(error, instance))?;
            if has_other_devices
                && !addresses::are_complete(&instance.row.config, &instance.devices)
            {
                incomplete.push(instance);
            }
        }
    }

    incomplete.truncate(ADDRESSED_MAX);
    incomplete.into_iter().try_for_each(|instance| complete_addresses(tx, &mut sources, instance))
}

/// Applies the changes of a profile to the running instances of all members that use it.
pub async fn apply_profile_everywhere(
    ctx: &Context,
    project: &str,
    name: &str,
    changes: &Changes,
    reach: Reach,
) -> Result<()> {
    let node = ctx.node.id();
    let read = ctx.db.read_local(|tx| {
        let home = projects::home(tx, project)?.id;
        let is_used_elsewhere = instances::is_profile_used_elsewhere(tx, home, name, node)?;
        Ok((users_on(tx, home, name, node, reach)?, is_used_elsewhere))
    });
    let (own, is_used_elsewhere) = read.await?;

    apply_here(ctx, &own, changes, reach).await?;
    if !is_used_elsewhere {
        return Ok(());
    }

    let keys = changes.keys.join(",");
    let devices = changes.devices.join(",");
    let reach = reach.name();
    let query = [("project", project), ("keys", &keys), ("devices", &devices), ("reach", reach)];
    let path = paths::with_query(&paths::internal_profile(name), &query);
    notify::members(ctx, Notice::Apply, &path).await
}

/// Checks the changes of a profile for the instances of this member that use it, and applies them to the running ones.
pub async fn apply_profile_here(
    ctx: &Context,
    project: &str,
    name: &str,
    changes: &Changes,
    reach: Reach,
) -> Result<()> {
    // The read also brings this member up to date, so that its containers see the change when the request ends.
    let own = ctx.db.read(|tx| {
        let home = projects::home(tx, project)?.id;
        users_on(tx, home, name, ctx.node.id(), reach)
    });
    apply_here(ctx, &own.await?, changes, reach).await
}

/// Returns the instances of a member to which the change of a profile may have to be applied.
fn users_on(
    tx: &mut Tx<'_>,
    home: ProjectId,
    name: &str,
    node: MemberId,
    reach: Reach,
) -> Result<Vec<Instance>> {
    match reach {
        Reach::All | Reach::Running => instances::with_profile_on(tx, home, name, node),
        Reach::None => Ok(Vec::new()),
    }
}

async fn apply_here(
    ctx: &Context,
    own: &[Instance],
    changes: &Changes,
    reach: Reach,
) -> Result<()> {
    for row in own {
        let _locked = ctx.jobs.lock([instance_lock(row.id)]).await;
        let applied = async {
            admission::check_inherited(ctx, row.id, changes).await?;

            // The lock excludes a start that has read the former profile.
            if reach == Reach::Running && !ctx.runtime().is_running(row.id) {
                return Ok(());
            }

            let own = |name: &String| row.devices.contains_key(name);
            let inherited = changes.devices.iter().filter(|name| !own(name)).cloned();
            apply::apply_changed(ctx, row.id, None, inherited.collect()).await
        };
        applied.await.map_err(|error| {
            error.prefix(format_args!("Failed to update instance \"{}\"", row.name))
        })?;
    }
    Ok(())
}

/// Returns the keys of a profile that can make one of its instances invalid. The others are free text.
fn checked_keys(profile: &Profile) -> impl Iterator<Item = (&String, &String)> {
    profile.config.iter().filter(|(key, _)| !key.starts_with("user."))
}

/// Checks the devices of an instance. `pools` has the devices that have passed in its project, with the pools of their
/// root disks. Instances with equal devices get the same result, because each of them sees the others in the database.
fn check_devices<'a>(
    tx: &mut Tx<'_>,
    pools: &mut HashMap<&'a Devices, String>,
    instance: &'a Expanded,
) -> Result<()> {
    let Expanded { row, devices, .. } = instance;
    if !pools.contains_key(devices) {
        let pool = create::check_devices(tx, &row.project, row.id, devices)?;
        addresses::check_fixed(tx, &Recipient::of(instance), devices)?;
        pools.insert(devices, pool);
    }
    check_attached(tx, Consumer::of(row), devices)?;
    apply::require_same_pool(row, &pools[devices])
}

/// Checks the size of the root disk, if an instance inherits that disk and the profile has changed its size.
fn check_size(former: &Profile, new: &Profile, instance: &Expanded) -> Result<()> {
    let size = root_disk::size(&former.devices);
    if size == root_disk::size(&new.devices) || device::root(&instance.row.devices).is_ok() {
        return Ok(());
    }
    RootDisk::of(instance).check_change(size)
}

/// Checks the keys of an instance together with its devices. `changed` has the new devices of the profile.
fn check_config(
    policy: &Policy,
    [former, new]: [&Profile; 2],
    one: &Expanded,
    changed: &Devices,
) -> Result<()> {
    let Expanded { row, config, devices, .. } = one;

    // A removed key or device can uncover that of an earlier profile, so it counts as changed.
    let mut kept_config = config.clone();
    kept_config.retain(|key, _| former.config.get(key) == new.config.get(key));
    let mut kept_devices = devices.clone();
    kept_devices.retain(|name, _| former.devices.get(name) == new.devices.get(name));

    let kept = Former { config: &kept_config, devices: &kept_devices };
    create::check_rules(policy, row.kind, &row.name, Some(kept), config, devices)?;
    usable::check_paths(&kept_devices, devices).map_err(Error::invalid)?;
    usable::check_together(row.kind, config, devices, changed).map_err(Error::invalid)
}

/// Stores the addresses that an instance lacks, and replaces those that are no longer valid.
fn renew_addresses(tx: &mut Tx<'_>, sources: &mut Sources, instance: &mut Expanded) -> Result<()> {
    let holder = Recipient::of(instance);
    let former = instance.row.config.clone();
    addresses::add_from(tx, sources, &holder, &mut instance.row.config, &instance.devices)?;
    let mut new = instance.row.config.clone();
    new.retain(|key, value| former.get(key) != Some(value));
    new.keys().try_for_each(|key| instances::delete_key(tx, holder.id, key))?;
    instances::add_keys(tx, holder.id, &new)
}

/// Stores the addresses that an instance lacks.
fn complete_addresses(tx: &mut Tx<'_>, sources: &mut Sources, instance: &Expanded) -> Result<()> {
    let mut new = instance.row.config.clone();
    addresses::add_from(tx, sources, &Recipient::of(instance), &mut new, &instance.devices)?;
    new.retain(|key, _| !instance.row.config.contains_key(key));
    instances::add_keys(tx, instance.row.id, &new)
}

fn blame(error: Error, instance: &Expanded) -> Error {
    error.prefix(format_args!("Instance \"{}\" uses this profile", instance.row.name))
}
