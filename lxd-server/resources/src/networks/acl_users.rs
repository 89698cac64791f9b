//! The users of network ACLs: networks, interfaces of profiles and instances, and selectors of other ACLs.

use super::{acls, ovn, scoped};
use crate::model::policy::Policy;
use crate::model::projects::url;
use lxd_member::access::Caller;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::db::tables::{network_acls, profiles, projects};
use lxd_member::error::Result;
use shared_api::config::acl::Selector;
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet};

/// An object that names an ACL. Networks and ACLs are identified by their keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum User {
    /// A network whose rules are in the firewall of each member.
    Bridge(String),
    /// A network whose rules are in OVN.
    Logical(String),
    Profile {
        project: String,
        name: String,
    },
    Instance {
        project: String,
        name: String,
    },
    Acl(String),
}

/// The users of the ACLs in one scope, by the names of the ACLs.
#[derive(Default)]
pub(super) struct Users(BTreeMap<String, BTreeSet<User>>);

impl User {
    pub(super) fn url(&self) -> String {
        match self {
            Self::Bridge(key) | Self::Logical(key) => scoped::url(key),
            Self::Profile { project, name } => url(paths::profile(name), project),
            Self::Instance { project, name } => url(paths::instance(name), project),
            Self::Acl(key) => acls::url(key),
        }
    }

    /// Returns whether a caller with the policy of its project may know this user.
    pub(super) fn is_seen_by(&self, who: &Caller, policy: &Policy) -> bool {
        match self {
            Self::Bridge(key) | Self::Logical(key) => policy.shows_network(name_of(key)),
            Self::Profile { project, .. } | Self::Instance { project, .. } => who.sees(project),
            Self::Acl(_) => true,
        }
    }

    /// Returns whether the rules of the ACL filter the traffic of this user in OVN.
    pub(super) const fn is_in_ovn(&self) -> bool {
        matches!(self, Self::Logical(_) | Self::Instance { .. })
    }
}

impl Users {
    pub(super) fn read(tx: &mut Tx<'_>, scope: &Scope) -> Result<Self> {
        let mut users = Self::default();
        for network in NETWORKS.list(tx)?.iter().filter(|network| scope.contains(&network.name)) {
            let user = if ovn::is_logical(&network.kind) { User::Logical } else { User::Bridge };
            users.add(acls::names(&network.config), &user(network.name.clone()));
        }
        for project in projects::list(tx)? {
            if Scope::of_config(&project.name, &project.config) != *scope {
                continue;
            }
            for profile in profiles::list(tx, project.id)? {
                let user = User::Profile { project: project.name.clone(), name: profile.name };
                users.add(profile.devices.values().flat_map(acls::names), &user);
            }
        }
        for nic in scoped::interfaces(tx)?.iter().filter(|nic| scope.contains(&nic.network)) {
            let row = &nic.instance.row;
            let user = User::Instance { project: row.project.clone(), name: row.name.clone() };
            users.add(acls::names(&nic.instance.devices[&nic.device]), &user);
        }
        for acl in network_acls::list(tx)?.iter().filter(|acl| scope.contains(&acl.name)) {
            let others = acls::selectors(acl).filter_map(|selector| match selector {
                Selector::Acl(name) if name != name_of(&acl.name) => Some(name),
                _ => None,
            });
            users.add(others, &User::Acl(acl.name.clone()));
        }
        Ok(users)
    }

    /// Returns the users of the ACL with this key.
    pub(super) fn of(&self, acl: &str) -> impl Iterator<Item = &User> {
        self.0.get(name_of(acl)).into_iter().flatten()
    }

    fn add<'a>(&mut self, acls: impl Iterator<Item = &'a str>, user: &User) {
        for name in acls {
            self.0.entry(name.to_owned()).or_default().insert(user.clone());
        }
    }
}
