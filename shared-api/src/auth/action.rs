//! The actions that routes need and that entitlements allow.

/// Something that a caller wants to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Use the public part of the API. The use case asks for a password or a secret, or only shows public objects.
    Discover,
    /// Read the lists that a joining server compares with its own. For other callers, this is the same as `View`.
    Inspect,
    /// Read an object, without the objects that it contains.
    View,
    /// Read the reports that cover everything in a project or in the cluster.
    Observe,
    /// Read the keys of an object that usually hold passwords, or the files of an image.
    ViewSecrets,
    ViewEvents,
    ViewOperations,
    ViewPermissions,
    ViewWarnings,
    /// List the interfaces of hosts that are not managed networks.
    ViewInterfaces,
    ReadMetrics,
    Create,
    Edit,
    Delete,
    /// Start, stop and pause an instance.
    UpdateState,
    ManageSnapshots,
    /// Export or copy an instance or a volume, which reveals all its files.
    ManageBackups,
    AccessFiles,
    ConnectSftp,
    AccessConsole,
    Exec,
    /// Choose a member although the project forbids it.
    OverrideTarget,
    /// Use all objects of a project without limits.
    Operate,
    /// Do the things that no narrower entitlement than `admin` allows.
    Administer,
    /// Take the steps of a join. A member may repeat them.
    Join,
    /// Send the requests with which members work together.
    Coordinate,
    /// Ask whether the cluster has removed the caller, which is then no longer trusted.
    ConfirmRemoval,
    /// Run the commands of `lxd` for the daemon of this host.
    Control,
}

impl Action {
    /// Returns whether administrators may take the action. The others are reserved for members and the unix socket.
    pub const fn is_for_clients(self) -> bool {
        !matches!(self, Self::Join | Self::Coordinate | Self::ConfirmRemoval | Self::Control)
    }

    /// Returns whether the action neither changes anything nor reaches into an instance.
    pub const fn is_reading(self) -> bool {
        matches!(
            self,
            Self::Discover
                | Self::Inspect
                | Self::View
                | Self::Observe
                | Self::ViewSecrets
                | Self::ViewEvents
                | Self::ViewOperations
                | Self::ViewPermissions
                | Self::ViewWarnings
                | Self::ViewInterfaces
                | Self::ReadMetrics
        )
    }
}
