//! All places where one object names another. `tests/links` renames and deletes the target of each, and fails for a key
//! that accepts a name but is missing here.

use Rule::{ById, Follow, Impossible, InUse, Keep, Reject};
use shared_api::config::instance::EVACUATED_FROM;
use shared_api::config::placement;
use shared_api::config::project_networks::{SUBNETS, UPLINKS};
use shared_api::config::protect::{POLICY, TARGET};
use shared_api::config::restrictions::GROUPS;

/// A key or field with which one kind of object names another.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    pub holder: Holder,
    /// A key of the holder or of its devices, or a field in the API. A `*` stands for any text.
    pub field: &'static str,
    pub target: Target,
    pub on_rename: Rule,
    pub on_deletion: Rule,
}

/// A kind of object that names others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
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
    Server,
    /// The saved configuration of an instance. Its policy and backup target do not count, because a restore keeps the
    /// present ones.
    Snapshot,
    Volume,
}

/// A kind of object that others name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Acl,
    BackupTarget,
    Group,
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
    /// The snapshot keeps the name, which is checked when it is restored.
    Keep,
}

/// All links, with their rules for a rename and for a deletion.
pub const LINKS: &[Link] = &[
    link(Holder::Acl, "source", Target::Acl, InUse, InUse),
    link(Holder::Acl, "source", Target::Network, InUse, InUse),
    link(Holder::Acl, "source", Target::Peer, Impossible, InUse),
    link(Holder::Acl, "destination", Target::Acl, InUse, InUse),
    link(Holder::Acl, "destination", Target::Network, InUse, InUse),
    link(Holder::Acl, "destination", Target::Peer, Impossible, InUse),
    link(Holder::Certificate, "projects", Target::Project, ById, ById),
    link(Holder::Group, "members", Target::Member, ById, ById),
    link(Holder::Image, "profiles", Target::Profile, ById, ById),
    link(Holder::Instance, "profiles", Target::Profile, ById, InUse),
    link(Holder::Instance, "pool", Target::Pool, Impossible, InUse),
    link(Holder::Instance, "source", Target::Volume, InUse, InUse),
    link(Holder::Instance, "network", Target::Network, InUse, InUse),
    link(Holder::Instance, "parent", Target::Interface, InUse, InUse),
    link(Holder::Instance, "security.acls", Target::Acl, InUse, InUse),
    link(Holder::Instance, placement::GROUP, Target::PlacementGroup, Follow, InUse),
    link(Holder::Instance, POLICY, Target::Policy, Impossible, InUse),
    link(Holder::Instance, TARGET, Target::BackupTarget, Impossible, InUse),
    link(Holder::Instance, EVACUATED_FROM, Target::Member, Follow, Follow),
    link(Holder::Member, "groups", Target::Group, ById, InUse),
    link(Holder::Network, "network", Target::Network, InUse, InUse),
    link(Holder::Network, "parent", Target::Interface, Reject, Reject),
    link(Holder::Network, "tunnel.*.interface", Target::Interface, Reject, Reject),
    link(Holder::Network, "security.acls", Target::Acl, InUse, InUse),
    link(Holder::Network, "dns.zone.forward", Target::Zone, Impossible, InUse),
    link(Holder::Network, "dns.zone.reverse.ipv4", Target::Zone, Impossible, InUse),
    link(Holder::Network, "dns.zone.reverse.ipv6", Target::Zone, Impossible, InUse),
    link(Holder::NotificationTarget, "projects", Target::Project, Follow, Reject),
    link(Holder::Peer, "target_network", Target::Network, InUse, InUse),
    link(Holder::Peer, "target_project", Target::Project, InUse, InUse),
    link(Holder::Policy, TARGET, Target::BackupTarget, Impossible, InUse),
    link(Holder::Profile, "pool", Target::Pool, Impossible, InUse),
    link(Holder::Profile, "source", Target::Volume, InUse, InUse),
    link(Holder::Profile, "network", Target::Network, InUse, InUse),
    link(Holder::Profile, "parent", Target::Interface, InUse, InUse),
    link(Holder::Profile, "security.acls", Target::Acl, InUse, InUse),
    link(Holder::Profile, placement::GROUP, Target::PlacementGroup, Follow, InUse),
    link(Holder::Profile, POLICY, Target::Policy, Impossible, InUse),
    link(Holder::Profile, TARGET, Target::BackupTarget, Impossible, InUse),
    link(Holder::Project, POLICY, Target::Policy, Impossible, InUse),
    // Removing the last name from one of these lists would lift the restriction.
    link(Holder::Project, GROUPS, Target::Group, Follow, Reject),
    link(Holder::Project, NETWORK_ACCESS, Target::Network, Follow, Reject),
    link(Holder::Project, SUBNETS, Target::Network, Follow, Reject),
    link(Holder::Project, UPLINKS, Target::Network, Follow, Reject),
    link(Holder::Server, "storage.backups_volume", Target::Volume, InUse, InUse),
    link(Holder::Server, "storage.images_volume", Target::Volume, InUse, InUse),
    link(Holder::Snapshot, "profiles", Target::Profile, Follow, Follow),
    link(Holder::Snapshot, "source", Target::Volume, Follow, Keep),
    link(Holder::Snapshot, "network", Target::Network, Follow, Keep),
    link(Holder::Snapshot, "parent", Target::Interface, Follow, Keep),
    link(Holder::Snapshot, "security.acls", Target::Acl, Follow, Keep),
    link(Holder::Snapshot, placement::GROUP, Target::PlacementGroup, Follow, Keep),
    link(Holder::Volume, "pool", Target::Pool, Impossible, InUse),
    link(Holder::Volume, POLICY, Target::Policy, Impossible, InUse),
    link(Holder::Volume, TARGET, Target::BackupTarget, Impossible, InUse),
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
    holder: Holder,
    field: &'static str,
    target: Target,
    on_rename: Rule,
    on_deletion: Rule,
) -> Link {
    Link { holder, field, target, on_rename, on_deletion }
}
