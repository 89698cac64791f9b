//! All places where one object names another. `tests/links` renames and deletes the target of each, and fails for a key
//! that accepts a name but is missing here.

use Rule::{ById, Follow, Impossible, InUse, Keep, Reject};
use shared_api::config::instance::EVACUATED_FROM;
use shared_api::config::project_networks::{SUBNETS, UPLINKS};
use shared_api::config::protect::{POLICY, TARGET};
use shared_api::config::restrictions::GROUPS;
use shared_api::config::route::ACCESS_SERVICE;
use shared_api::config::route::delegation::INGRESSES;
use shared_api::config::{dependencies, placement, separation, shared_network};

/// A key or field with which one kind of object names another.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    pub holder: Referrer,
    /// A key of the holder or of its devices, or a field in the API. A `*` stands for any text.
    pub field: &'static str,
    pub target: Referent,
    pub on_rename: Rule,
    pub on_deletion: Rule,
}

/// A kind of object that names others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Referrer {
    Acl,
    Certificate,
    Group,
    Image,
    Instance,
    Member,
    Network,
    NotificationTarget,
    /// One side of a mutual peering. The target of a pending peer need not exist.
    Peer,
    Policy,
    Profile,
    Project,
    Route,
    Server,
    /// The saved configuration of an instance. Its policy and backup target do not count, because a restore keeps the
    /// present ones.
    Snapshot,
    Volume,
}

/// A kind of object that others name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Referent {
    Acl,
    BackupTarget,
    Group,
    Ingress,
    Instance,
    /// The interface that a managed network has on the hosts.
    Interface,
    Member,
    Network,
    Peer,
    PlacementGroup,
    Policy,
    Pool,
    Profile,
    Project,
    Volume,
    Zone,
}

/// The effect of a link on the rename or deletion of its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The API cannot rename the target.
    Impossible,
    /// The database stores the target's id, so the link shows the new name or disappears.
    ById,
    /// The target's use case counts the holder as a user, and rejects the request.
    InUse,
    /// This module writes the new name into the holder, or removes the name.
    Follow,
    /// This module rejects the request.
    Reject,
    /// The holder keeps the name. That of a snapshot is checked when the snapshot is restored.
    Keep,
}

/// All links, with their rules for a rename and for a deletion.
pub const LINKS: &[Link] = &[
    link(Referrer::Acl, "source", Referent::Acl, InUse, InUse),
    link(Referrer::Acl, "source", Referent::Network, InUse, InUse),
    link(Referrer::Acl, "source", Referent::Peer, Impossible, InUse),
    link(Referrer::Acl, "destination", Referent::Acl, InUse, InUse),
    link(Referrer::Acl, "destination", Referent::Network, InUse, InUse),
    link(Referrer::Acl, "destination", Referent::Peer, Impossible, InUse),
    link(Referrer::Certificate, "projects", Referent::Project, ById, ById),
    link(Referrer::Group, "members", Referent::Member, ById, ById),
    link(Referrer::Image, "profiles", Referent::Profile, ById, ById),
    link(Referrer::Instance, "profiles", Referent::Profile, ById, InUse),
    link(Referrer::Instance, "pool", Referent::Pool, Impossible, InUse),
    link(Referrer::Instance, "source", Referent::Volume, InUse, InUse),
    link(Referrer::Instance, "network", Referent::Network, InUse, InUse),
    link(Referrer::Instance, "parent", Referent::Interface, InUse, InUse),
    link(Referrer::Instance, "security.acls", Referent::Acl, InUse, InUse),
    link(Referrer::Instance, placement::GROUP, Referent::PlacementGroup, Follow, InUse),
    link(Referrer::Instance, POLICY, Referent::Policy, Impossible, InUse),
    link(Referrer::Instance, TARGET, Referent::BackupTarget, Impossible, InUse),
    link(Referrer::Instance, EVACUATED_FROM, Referent::Member, Follow, Follow),
    link(Referrer::Instance, dependencies::KEY, Referent::Instance, Follow, Keep),
    link(Referrer::Instance, separation::BLOCKED, Referent::Instance, Follow, Keep),
    link(Referrer::Instance, shared_network::KEY, Referent::Instance, Follow, Keep),
    link(Referrer::Member, "groups", Referent::Group, ById, InUse),
    link(Referrer::Network, "network", Referent::Network, InUse, InUse),
    link(Referrer::Network, "parent", Referent::Interface, Reject, Reject),
    link(Referrer::Network, "tunnel.*.interface", Referent::Interface, Reject, Reject),
    link(Referrer::Network, "security.acls", Referent::Acl, InUse, InUse),
    link(Referrer::Network, "dns.zone.forward", Referent::Zone, Impossible, InUse),
    link(Referrer::Network, "dns.zone.reverse.ipv4", Referent::Zone, Impossible, InUse),
    link(Referrer::Network, "dns.zone.reverse.ipv6", Referent::Zone, Impossible, InUse),
    link(Referrer::NotificationTarget, "projects", Referent::Project, Follow, Reject),
    link(Referrer::Peer, "target_network", Referent::Network, InUse, InUse),
    link(Referrer::Peer, "target_project", Referent::Project, InUse, InUse),
    link(Referrer::Policy, TARGET, Referent::BackupTarget, Impossible, InUse),
    link(Referrer::Profile, "pool", Referent::Pool, Impossible, InUse),
    link(Referrer::Profile, "source", Referent::Volume, InUse, InUse),
    link(Referrer::Profile, "network", Referent::Network, InUse, InUse),
    link(Referrer::Profile, "parent", Referent::Interface, InUse, InUse),
    link(Referrer::Profile, "security.acls", Referent::Acl, InUse, InUse),
    link(Referrer::Profile, placement::GROUP, Referent::PlacementGroup, Follow, InUse),
    link(Referrer::Profile, POLICY, Referent::Policy, Impossible, InUse),
    link(Referrer::Profile, TARGET, Referent::BackupTarget, Impossible, InUse),
    link(Referrer::Project, POLICY, Referent::Policy, Impossible, InUse),
    link(Referrer::Project, INGRESSES, Referent::Ingress, Impossible, Reject),
    // Removing the last name from one of these lists would lift the restriction.
    link(Referrer::Project, GROUPS, Referent::Group, Follow, Reject),
    link(Referrer::Project, NETWORK_ACCESS, Referent::Network, Follow, Reject),
    link(Referrer::Project, SUBNETS, Referent::Network, Follow, Reject),
    link(Referrer::Project, UPLINKS, Referent::Network, Follow, Reject),
    link(Referrer::Route, "backends", Referent::Instance, Follow, Follow),
    link(Referrer::Route, ACCESS_SERVICE, Referent::Instance, Follow, Follow),
    link(Referrer::Server, "storage.backups_volume", Referent::Volume, InUse, InUse),
    link(Referrer::Server, "storage.images_volume", Referent::Volume, InUse, InUse),
    link(Referrer::Snapshot, "profiles", Referent::Profile, Follow, Follow),
    link(Referrer::Snapshot, "source", Referent::Volume, Follow, Keep),
    link(Referrer::Snapshot, "network", Referent::Network, Follow, Keep),
    link(Referrer::Snapshot, "parent", Referent::Interface, Follow, Keep),
    link(Referrer::Snapshot, "security.acls", Referent::Acl, Follow, Keep),
    link(Referrer::Snapshot, placement::GROUP, Referent::PlacementGroup, Follow, Keep),
    link(Referrer::Snapshot, dependencies::KEY, Referent::Instance, Follow, Keep),
    link(Referrer::Snapshot, separation::BLOCKED, Referent::Instance, Follow, Keep),
    link(Referrer::Snapshot, shared_network::KEY, Referent::Instance, Follow, Keep),
    link(Referrer::Volume, "pool", Referent::Pool, Impossible, InUse),
    link(Referrer::Volume, POLICY, Referent::Policy, Impossible, InUse),
    link(Referrer::Volume, TARGET, Referent::BackupTarget, Impossible, InUse),
];

/// The networks that a project may use.
pub(super) const NETWORK_ACCESS: &str = "restricted.networks.access";

impl Link {
    /// Returns whether a key of the holder is this link.
    pub(super) fn is_key(&self, key: &str) -> bool {
        match self.field.split_once('*') {
            Some((start, end)) => key.starts_with(start) && key.ends_with(end),
            None => key == self.field,
        }
    }
}

const fn link(
    holder: Referrer,
    field: &'static str,
    target: Referent,
    on_rename: Rule,
    on_deletion: Rule,
) -> Link {
    Link { holder, field, target, on_rename, on_deletion }
}
