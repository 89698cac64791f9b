//! The names by which objects refer to each other, when their targets are renamed or deleted.
//!
//! The write that changes a target calls [`apply`]. Custom volumes call [`volumes::follow`] instead, because their names
//! are only unique on one member.

mod list;
mod routes;
pub mod volumes;

pub use list::{LINKS, Link, Referent, Referrer, Rule};

use super::names::network_url;
use super::projects::{self, DEFAULT};
use base::id::InstanceId;
use host::network::capabilities;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::db::tables::snapshots::Saved;
use lxd_member::db::tables::{
    instances, key_users, notification_targets, projects as project_table, snapshots,
};
use lxd_member::error::{Error, Result};
use shared_api::config::dependencies;
use shared_api::config::project_networks::SUBNETS;
use shared_api::paths;
use std::collections::BTreeSet;

/// The target of links.
#[derive(Clone, Copy, Debug)]
pub struct Named<'a> {
    pub kind: Referent,
    /// The owning project, which is `default` for objects of the whole cluster.
    pub project: &'a str,
    pub name: &'a str,
}

/// A change that ends the name of an object.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    RenameTo(&'a str),
    Delete,
}

impl<'a> Named<'a> {
    /// Returns an object that belongs to no project.
    pub const fn in_cluster(kind: Referent, name: &'a str) -> Self {
        Self { kind, project: DEFAULT, name }
    }
}

/// Updates the links to an object.
///
/// # Errors
/// Invalid if a link rejects the change.
pub fn apply(tx: &mut Tx<'_>, object: Named<'_>, change: Change<'_>) -> Result<()> {
    for link in LINKS.iter().filter(|link| link.target == object.kind) {
        let rule = match change {
            Change::RenameTo(_) => link.on_rename,
            Change::Delete => link.on_deletion,
        };

        let update = Update { link, object, change };
        match (link.holder, rule) {
            (Referrer::Instance | Referrer::Profile, Rule::Follow)
                if object.kind == Referent::PlacementGroup =>
            {
                update.follow_in_own_project(tx)?;
            }
            (Referrer::Instance, Rule::Follow) if object.kind == Referent::Instance => {
                update.follow_in_lists(tx)?;
            }
            (Referrer::Instance, Rule::Follow) => update.follow_in_instances(tx)?,
            (Referrer::Snapshot, Rule::Follow) => update.follow_in_snapshots(tx)?,
            (Referrer::Project, Rule::Follow | Rule::Reject) => {
                update.apply_to_projects(tx, rule)?;
            }
            (Referrer::Route, Rule::Follow) => update.follow_in_routes(tx)?,
            (Referrer::Network, Rule::Reject) => update.reject_in_networks(tx)?,
            (Referrer::NotificationTarget, _) => update.apply_to_notification_targets(tx, rule)?,
            _ => {}
        }
    }
    Ok(())
}

/// Updates the links to an instance that is deleted, or that leaves its project.
pub fn release_instance(tx: &mut Tx<'_>, Instance { project, name, .. }: &Instance) -> Result<()> {
    apply(tx, Named { kind: Referent::Instance, project, name }, Change::Delete)
}

/// Deletes the rows of an instance, and updates the links to it. A missing instance is ignored.
pub fn delete_instance(tx: &mut Tx<'_>, id: InstanceId) -> Result<()> {
    if let Some(row) = instances::by_id(tx, id)? {
        release_instance(tx, &row)?;
    }
    instances::delete(tx, id)
}

/// Updates the links to a network, and to its interface on the hosts.
pub fn apply_to_network(tx: &mut Tx<'_>, network: &Object, change: Change<'_>) -> Result<()> {
    let scope = Scope::of_key(&network.name);
    let name = name_of(&network.name);
    apply(tx, Named { kind: Referent::Network, project: scope.project(), name }, change)?;

    if capabilities(&network.kind).has_interface {
        apply(tx, Named::in_cluster(Referent::Interface, name), change)?;
    }
    Ok(())
}

/// Returns an error if a link needs the interface of a network, which a rename deletes before it changes the database.
pub fn check_interface(tx: &mut Tx<'_>, network: &Object) -> Result<()> {
    if !capabilities(&network.kind).has_interface {
        return Ok(());
    }
    apply(tx, Named::in_cluster(Referent::Interface, &network.name), Change::Delete)
}

/// A change of an object, for one link to it.
struct Update<'a> {
    link: &'a Link,
    object: Named<'a>,
    change: Change<'a>,
}

impl Update<'_> {
    fn follow_in_instances(&self, tx: &mut Tx<'_>) -> Result<()> {
        let key = self.link.field;
        match self.change {
            Change::RenameTo(new) => instances::replace_value(tx, key, self.object.name, new),
            Change::Delete => instances::delete_value(tx, key, self.object.name),
        }
    }

    fn follow_in_own_project(&self, tx: &mut Tx<'_>) -> Result<()> {
        let Change::RenameTo(new) = self.change else { return Ok(()) };
        let project = projects::id(tx, self.object.project)?;
        key_users::replace(tx, project, self.link.field, self.object.name, new)
    }

    /// Updates a key with a list of names in the instances of the object's project.
    fn follow_in_lists(&self, tx: &mut Tx<'_>) -> Result<()> {
        let key = self.link.field;
        for user in key_users::list(tx, key)? {
            let changed = self.changed_list(&user.value);
            if user.project == self.object.project && changed != user.value {
                let project = projects::id(tx, &user.project)?;
                key_users::replace(tx, project, key, &user.value, &changed)?;
            }
        }
        Ok(())
    }

    fn follow_in_snapshots(&self, tx: &mut Tx<'_>) -> Result<()> {
        let affected = self.affected_projects(tx)?;

        for found in snapshots::mentioning(tx, self.object.name)? {
            let saved = self.changed_snapshot(found.saved.clone());
            if saved != found.saved && affected.contains(&found.project) {
                snapshots::set_saved(tx, found.id, &saved)?;
            }
        }
        Ok(())
    }

    /// Returns the projects whose instances mean the object when they use its name.
    fn affected_projects(&self, tx: &mut Tx<'_>) -> Result<BTreeSet<String>> {
        let mut affected = BTreeSet::new();
        for project in project_table::list(tx)? {
            let owner = match self.object.kind {
                Referent::Instance | Referent::PlacementGroup => project.name.clone(),
                Referent::Profile => projects::home(tx, &project.name)?.name,
                Referent::Acl | Referent::Network => {
                    Scope::of_config(&project.name, &project.config).project().to_owned()
                }
                _ => DEFAULT.to_owned(),
            };

            if owner == self.object.project {
                affected.insert(project.name);
            }
        }
        Ok(affected)
    }

    fn changed_snapshot(&self, mut saved: Saved) -> Saved {
        if self.object.kind == Referent::Profile {
            let profiles = saved.profiles.iter().filter_map(|name| self.changed_item(name));
            return Saved { profiles: profiles.collect(), ..saved };
        }

        let maps = saved.devices.values_mut().chain([&mut saved.config]);
        for list in maps.filter_map(|keys| keys.get_mut(self.link.field)) {
            *list = self.changed_list(list);
        }
        saved
    }

    /// Updates the restrictions that name an object of the cluster. For the networks that a project owns, they only list
    /// the names that its clients may choose.
    fn apply_to_projects(&self, tx: &mut Tx<'_>, rule: Rule) -> Result<()> {
        if self.object.project != DEFAULT {
            return Ok(());
        }

        let key = self.link.field;
        for mut project in project_table::list(tx)? {
            let Some(list) = project.config.get(key) else { continue };
            let changed = self.changed_list(list);
            let owns_networks = !Scope::of_config(&project.name, &project.config).is_default();
            if changed == *list || (key == list::NETWORK_ACCESS && owns_networks) {
                continue;
            }
            if rule == Rule::Reject {
                return Err(self.in_use(&paths::project(&project.name), key));
            }

            project.config.insert(key.to_owned(), changed);
            project_table::update(tx, &project)?;
        }
        Ok(())
    }

    fn apply_to_notification_targets(&self, tx: &mut Tx<'_>, rule: Rule) -> Result<()> {
        let key = self.link.field;
        for mut target in notification_targets::list(tx)? {
            let Some(list) = target.config.get(key) else { continue };
            let changed = self.changed_list(list);
            if changed == *list {
                continue;
            }
            if rule == Rule::Reject {
                return Err(
                    self.in_use(&paths::of_target(paths::NOTIFICATION_TARGET, &target.name), key)
                );
            }

            target.config.insert(key.to_owned(), changed);
            notification_targets::store(tx, &target)?;
        }
        Ok(())
    }

    fn reject_in_networks(&self, tx: &mut Tx<'_>) -> Result<()> {
        let name = self.object.name;
        for network in NETWORKS.list(tx)?.iter().filter(|network| network.name != name) {
            let of_members = network.parts.iter().flat_map(|part| &part.config);
            for (key, value) in network.config.iter().chain(of_members) {
                if value == name && self.link.is_key(key) {
                    return Err(self.in_use(&network_url(&network.name), key));
                }
            }
        }
        Ok(())
    }

    /// Returns a list with commas as it is after the change.
    fn changed_list(&self, list: &str) -> String {
        Vec::from_iter(list.split(',').filter_map(|item| self.changed_item(item))).join(",")
    }

    /// Returns an item of a list as it is after the change, or `None` if it is removed.
    fn changed_item(&self, item: &str) -> Option<String> {
        let name = match item.split_once(':') {
            Some((name, _)) if [SUBNETS, dependencies::KEY].contains(&self.link.field) => name,
            _ => item,
        };
        if name.trim() != self.object.name {
            return Some(item.to_owned());
        }

        match self.change {
            Change::RenameTo(new) => Some(item.replacen(self.object.name, new, 1)),
            Change::Delete => None,
        }
    }

    fn in_use(&self, url: &str, key: &str) -> Error {
        Error::invalid(format_args!(
            "\"{}\" is currently in use by {url}; remove it from \"{key}\" first",
            self.object.name
        ))
    }
}
