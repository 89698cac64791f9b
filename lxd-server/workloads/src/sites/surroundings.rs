//! The profiles, groups, networks and ACLs that the instances of a round need. A link never deletes one.

use super::guest;
use crate::instances::standby;
use crate::placement_groups;
use crate::profiles::{self, Values};
use base::limits::LINK_BRIDGES_MAX;
use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::db::tables::{
    network_acls, placement_groups as group_table, profiles as profile_table,
    projects as project_table, references,
};
use lxd_member::error::{Error, Result};
use lxd_resources::everywhere;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::expand::{Expanded, UsedProfiles};
use lxd_resources::model::projects::{self, Place};
use lxd_resources::networks::{Networks, acls};
use serde::{Deserialize, Serialize};
use shared_api::config::device::{self, get};
use shared_api::config::network::DEFAULT_TYPE;
use shared_api::config::project::{PROFILES, has};
use shared_api::config::restrictions::{CheckedObject, Former};
use shared_api::config::sites::keep_site_keys;
use shared_api::config::{Devices, Map, ovn, placement, stack};
use shared_api::name::NetworkName;
use shared_api::networks::{NetworkAclPut, NetworkAclsPost, NetworksPost};
use shared_api::placement::{PlacementGroup, PlacementGroupPut, PlacementGroupsPost};
use shared_api::profiles::{ProfilePut, ProfilesPost};
use std::collections::BTreeSet;

/// The key with the project for whose link a shared bridge or ACL was created.
const CREATOR: &str = "user.replica.project";
/// The keys that the bridge of a stack keeps. All others describe the hosts of one site.
const BRIDGE_KEYS: [&str; 5] =
    ["ipv4.address", "ipv4.nat", "ipv6.address", "ipv6.nat", "security.acls"];

/// The objects that some instances name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Surroundings {
    acls: Vec<NetworkAclsPost>,
    networks: Vec<NetworksPost>,
    groups: Vec<PlacementGroupsPost>,
    pub profiles: Vec<ProfilesPost>,
    /// The mark of a project that was created for a stack.
    mark: Option<String>,
}

impl Surroundings {
    /// Reads the objects. Of the networks that all projects share, only the bridges of stacks belong to a project.
    pub(super) fn read(tx: &mut Tx<'_>, project: &str, instances: &[Expanded]) -> Result<Self> {
        let mark = projects::find(tx, project)?.config.remove(stack::MARK);
        let mut all = Self { mark, ..Self::default() };
        let rows = Vec::from_iter(instances.iter().map(|instance| instance.row.clone()));
        let used = UsedProfiles::read(tx, &rows)?;
        for profile in rows.iter().flat_map(|row| used.of(row)) {
            let profile_table::Profile { name, description, mut config, devices } = profile.clone();
            keep_site_keys(&mut config, &Map::new());
            if all.profiles.iter().all(|known| known.name != name) {
                all.profiles.push(ProfilesPost { config, description, devices, name });
            }
        }

        let configs = instances.iter().map(|instance| &instance.config);
        let configs = configs.chain(all.profiles.iter().map(|profile| &profile.config));
        let groups = BTreeSet::from_iter(configs.filter_map(|keys| get(keys, placement::GROUP)));
        for mut group in group_table::list(tx, Some(project))? {
            group.config.retain(|key, _| ![stack::LOCK, stack::PROGRESS].contains(&key.as_str()));
            if groups.contains(group.name.as_str()) {
                let PlacementGroup { name, description, config, .. } = group;
                all.groups.push(PlacementGroupsPost { name, description, config });
            }
        }

        let devices = instances.iter().map(|instance| instance.devices.clone());
        let devices = devices.chain(all.profiles.iter().map(|profile| profile.devices.clone()));
        all.read_networks(tx, project, &Vec::from_iter(devices)).map(|()| all)
    }

    /// Creates the missing objects at the standby, and updates the others.
    pub(super) async fn apply(&self, ctx: &Context, place: Place<'_>) -> Result<()> {
        let scope = ctx.db.read(|tx| Scope::of(tx, place.project)).await?;
        for acl in &self.acls {
            apply_acl(ctx, place, &scope, acl).boxed().await?;
        }
        for network in &self.networks {
            create_network(ctx, place, &scope, network).boxed().await?;
        }
        for group in &self.groups {
            apply_group(ctx, place, group).boxed().await?;
        }

        // A link has no say in the profiles of other projects.
        let project = ctx.db.read(|tx| projects::find(tx, place.project)).await?;
        let guest = ctx.db.read(|tx| guest(tx, place.project, PROFILES)).await?;
        if has(&project.config, PROFILES) && guest.is_none() {
            for profile in &self.profiles {
                apply_profile(ctx, place, &scope, profile).boxed().await?;
            }
        }

        let Some(mark) = self.mark.as_ref().filter(|_| !project.config.contains_key(stack::MARK))
        else {
            return Ok(());
        };
        let marked = ctx.db.write_idempotent(|tx| {
            let mut found = projects::find(tx, place.project)?;
            found.config.insert(stack::MARK.to_owned(), mark.clone());
            project_table::update(tx, &found)
        });
        marked.await.map(drop)
    }

    fn read_networks(&mut self, tx: &mut Tx<'_>, project: &str, all: &[Devices]) -> Result<()> {
        let scope = Scope::of(tx, project)?;
        let is_own = |config: &Map| !scope.is_default() || config.contains_key(stack::MARK);

        let names = all.iter().flat_map(device::networks).map(|(_, name)| name);
        for name in BTreeSet::from_iter(names) {
            let found = NETWORKS.by_name(tx, &scope.key(name))?;
            let Some(found) = found.filter(|network| is_own(&network.config)) else { continue };
            self.networks.push(NetworksPost {
                name: name.to_owned(),
                description: found.description,
                kind: found.kind,
                config: found.config,
                ..NetworksPost::default()
            });
        }

        let users = self.networks.iter().map(|network| &network.config);
        let names = users.chain(all.iter().flat_map(Devices::values)).flat_map(acls::names);
        for name in BTreeSet::from_iter(names) {
            let found = network_acls::by_name(tx, &scope.key(name))?;
            let Some(acl) = found.filter(|acl| is_own(&acl.config)) else { continue };
            let name = name_of(&acl.name).to_owned();
            let NetworkAclPut { description, egress, ingress, config } = acl.into();
            self.acls.push(NetworkAclsPost { name, description, egress, ingress, config });
        }
        Ok(())
    }
}

/// Creates or updates an ACL. A shared one only changes if it belongs to a stack, and no other project depends on it.
async fn apply_acl(
    ctx: &Context,
    place: Place<'_>,
    scope: &Scope,
    offered: &NetworkAclsPost,
) -> Result<()> {
    let key = scope.key(&offered.name);
    let Some(present) = ctx.db.read(|tx| network_acls::by_name(tx, &key)).await? else {
        let mut request = offered.clone();
        if scope.is_default() {
            let others = ctx.db.read(network_acls::list).await?;
            claim(&mut request.config, place.project, others.iter().map(|acl| &acl.config))?;
        }
        return acls::create(ctx, place.who, &key, request).await;
    };

    let present = NetworkAclPut::from(present);
    let NetworkAclsPost { egress, ingress, .. } = offered.clone();
    let new = NetworkAclPut { egress, ingress, ..present.clone() };
    let is_own = |tx: &mut Tx<'_>| is_exclusive(tx, place.project, &key, &present.config);
    if new == present || scope.is_default() && !ctx.db.read(is_own).await? {
        return Ok(());
    }
    acls::update(ctx, place.who, &key, |_| Ok(()), Edit::Replace(new)).await
}

/// Returns whether a shared ACL with these keys is that of a stack, and only guards networks that one project uses.
fn is_exclusive(tx: &mut Tx<'_>, project: &str, acl: &str, config: &Map) -> Result<bool> {
    let mut guarded = NETWORKS.list(tx)?;
    guarded.retain(|network| acls::names(&network.config).any(|name| name == acl));
    let mut users = references::networks(tx)?;
    users.retain(|user| guarded.iter().any(|network| network.name == user.target));

    let is_ours = get(config, CREATOR) == Some(project)
        || config.contains_key(stack::MARK) && !users.is_empty();
    Ok(is_ours && users.iter().all(|user| user.project == project))
}

/// Creates a network if it is missing.
async fn create_network(
    ctx: &Context,
    place: Place<'_>,
    scope: &Scope,
    offered: &NetworksPost,
) -> Result<()> {
    let _: NetworkName = offered.name.parse().map_err(Error::invalid)?;
    let key = scope.key(&offered.name);
    let others = ctx.db.read(|tx| NETWORKS.list(tx)).await?;
    if others.iter().any(|network| network.name == key) {
        return Ok(());
    }

    let NetworksPost { description, kind, mut config, .. } = offered.clone();
    config.retain(|key, _| !key.starts_with("volatile.") && key != ovn::HWADDR);
    if scope.is_default() {
        if kind != DEFAULT_TYPE {
            return Err(Error::invalid(format_args!("The standby lacks the network \"{key}\"")));
        }
        config.retain(|key, _| BRIDGE_KEYS.contains(&key.as_str()) || key.starts_with("user."));
        claim(&mut config, place.project, others.iter().map(|network| &network.config))?;
    }

    let request = NetworksPost { name: key, description, kind, config, ..NetworksPost::default() };
    let created = everywhere::create::<Networks>(ctx, place.who, request).await;
    created.map_err(|error| {
        error.prefix(format_args!("Failed to create network \"{}\"", offered.name))
    })
}

/// Marks a new shared object with its project, unless that has its limit among the `others`.
fn claim<'a>(config: &mut Map, project: &str, others: impl Iterator<Item = &'a Map>) -> Result<()> {
    if others.filter(|other| get(other, CREATOR) == Some(project)).count() >= LINK_BRIDGES_MAX {
        return Err(Error::invalid(format_args!(
            "The link has already created {LINK_BRIDGES_MAX} networks or ACLs for this project"
        )));
    }
    config.insert(CREATOR.to_owned(), project.to_owned());
    Ok(())
}

async fn apply_group(ctx: &Context, place: Place<'_>, offered: &PlacementGroupsPost) -> Result<()> {
    let Place { project, who } = place;
    let PlacementGroupsPost { name, description, config } = offered.clone();
    let all = ctx.db.read(|tx| group_table::list(tx, Some(project))).await?;

    match all.iter().find(|group| group.name == name) {
        None => placement_groups::create(ctx, who, project, offered.clone()).await,
        Some(present) if (&present.description, &present.config) == (&description, &config) => {
            Ok(())
        }
        Some(_) => {
            let edit = Edit::Replace(PlacementGroupPut { description, config });
            placement_groups::update(ctx, who, project, &name, |_| Ok(()), edit).await
        }
    }
}

async fn apply_profile(
    ctx: &Context,
    place: Place<'_>,
    scope: &Scope,
    offered: &ProfilesPost,
) -> Result<()> {
    let read = ctx.db.read(|tx| {
        let home = projects::id(tx, place.project)?;
        let present = profile_table::by_name(tx, home, &offered.name)?;
        let old = present.clone().unwrap_or_default();

        let mut new = offered.clone();
        keep_site_keys(&mut new.config, &old.config);
        keep_site_devices(tx, scope, &mut new.devices, &old.devices)?;

        let subject = CheckedObject::Profile(&new.name);
        let former = Former { config: &old.config, devices: &old.devices };
        standby::check_restrictions(tx, place, subject, former, &new.config, &new.devices)?;
        Ok((present, new))
    });
    let (present, new) = read.await?;

    let Some(old) = present else {
        return profiles::create(ctx, place, new, Values::Stored).await.map(drop);
    };
    let ProfilesPost { config, description, devices, name } = new;
    if (&old.config, &old.devices) == (&config, &devices) {
        return Ok(());
    }
    let edit = Edit::Replace(ProfilePut { config, description, devices });
    profiles::update(ctx, place, &name, |_| Ok(()), edit, Values::Stored).await
}

/// Keeps the choices of the standby's administrator in a profile: the pool, and a NIC instead of one without a network.
fn keep_site_devices(
    tx: &mut Tx<'_>,
    scope: &Scope,
    devices: &mut Devices,
    present: &Devices,
) -> Result<()> {
    let pool = device::root(present).ok().and_then(|(_, root)| root.get("pool"));
    if let (Ok((name, _)), Some(pool)) = (device::root(&devices.clone()), pool) {
        devices.entry(name.to_owned()).or_default().insert("pool".to_owned(), pool.clone());
    }

    for (name, network) in device::networks(&devices.clone()) {
        if let Some(own) = present.get(name)
            && NETWORKS.by_name(tx, &scope.key(network))?.is_none()
        {
            devices.insert(name.to_owned(), own.clone());
        }
    }
    Ok(())
}
