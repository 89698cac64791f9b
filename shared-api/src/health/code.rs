//! The kinds of problems.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::warnings::Severity;

/// Declares the codes. Each row has the usual severity, and the type that warnings and alerts show.
macro_rules! codes {
    ($($name:ident: $severity:ident, $title:literal;)*) => {
        /// The kind of a problem. Its name in JSON never changes.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[cfg_attr(test, derive(ts_rs::TS))]
        pub enum Code {
            $($name,)*
            /// A problem that another release has reported.
            #[default]
            #[serde(other)]
            Other,
        }

        impl Code {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the type of its warnings and alerts. The database stores this text.
            pub const fn title(self) -> &'static str {
                match self {
                    $(Self::$name => $title,)*
                    Self::Other => "Other problem",
                }
            }

            /// Returns its usual severity.
            pub const fn severity(self) -> Severity {
                match self {
                    $(Self::$name => Severity::$severity,)*
                    Self::Other => Severity::Moderate,
                }
            }
        }
    };
}

codes! {
    NoQuorum: High, "No quorum";
    ClusterRestarted: High, "Cluster restarted after a failure";
    MemberOffline: High, "Offline cluster member";
    MemberUnreachable: High, "Unreachable cluster member";
    MemberEvacuated: Moderate, "Evacuated cluster member";
    MemberOutdated: Moderate, "Outdated cluster member";
    MemberRemoved: High, "Removed cluster member";
    DaemonStopped: High, "Daemon not running";
    AddressUnavailable: High, "Address of the member unavailable";
    ConnectionFailed: High, "No connection between members";
    ClockSkewed: Moderate, "Time skew detected between cluster members";
    CertificateExpiring: High, "Certificate expiring";
    DomainCertificateFailing: Moderate, "Domain certificate problem";
    DatabaseFailed: High, "Database unusable";
    DatabaseLagging: Moderate, "Database behind the leader";
    DatabaseDiskFull: High, "Database disk almost full";
    DatabasePatchIgnored: Moderate, "Database patch not applied";
    TaskFailing: Moderate, "Background task failing";
    TaskPanicked: Moderate, "Background task restarted";

    PoolUnavailable: High, "Storage pool unavailable";
    PoolFull: Moderate, "Storage pool almost full";
    SizeNotEnforced: Moderate, "Volume size not enforced";
    ImageUnavailable: Moderate, "Image unavailable";
    UnknownData: Moderate, "Data missing from the database";
    UnknownContainers: Moderate, "Unknown running containers";

    NetworkUnavailable: High, "Network unavailable";
    NetworkNotEncrypted: High, "Network not encrypted";
    TunnelBroken: High, "Tunnel loses packets";
    OvnUnavailable: High, "OVN database unavailable";
    FirewallBlocking: High, "Firewall blocks traffic";
    TrafficDropped: Low, "Traffic dropped at a boundary";
    DirectoryInaccessible: High, "Data directory not accessible";
    FloatingAddressUnavailable: High, "Floating address unavailable";
    IngressUnavailable: High, "Ingress unavailable";
    RouteUnavailable: Moderate, "Route unavailable";
    IngressCertificateFailing: Moderate, "Ingress certificate problem";
    AddressWithoutDhcp: Low, "Fixed address without DHCP";
    ForwardFragile: Moderate, "Forward does not fail over";

    InstanceUnavailable: High, "Instance unavailable";
    InstanceNotRunning: Moderate, "Instance not running";
    InstanceStartFailed: Moderate, "Failed to autostart instance";
    InstanceCrashed: Moderate, "Instance crashed";
    InstanceRestarted: Moderate, "Instance restarted automatically";
    InstanceUnhealthy: Moderate, "Instance unhealthy";
    ScheduledRunFailed: Moderate, "Scheduled run failed";
    InstancePaused: High, "Instance paused by a disk error";
    InstanceNotConfined: High, "Instance not confined";
    HypervisorMissing: High, "Instance type not operational";
    IdentityDuplicated: Moderate, "Instances with the same identity";
    PlacementViolated: Moderate, "Placement group violated";
    PlacementGroupMissing: Low, "Placement group missing";

    InstanceNotProtected: Moderate, "Instance not protected";
    InstanceFailedOver: Moderate, "Instance failed over";
    OriginalKept: Moderate, "Original files kept after a failover";
    FailoverImpossible: Moderate, "Failover impossible";
    FailoverPending: High, "Failover in progress";
    FailoverWaiting: High, "Failover waits for the operator";
    FailoverSuspended: Low, "Failover suspended";
    ReplicationFailing: High, "Problem with a standby site";
    BackupMissing: Moderate, "No backups";
    BackupFailing: Moderate, "Backup or snapshot problem";
    BackupTargetFailing: Moderate, "Backup target problem";

    NotificationFailing: Moderate, "Notification target failing";
    NotificationRejected: Moderate, "Notification rejected";
    KeyWithoutEffect: Low, "Configuration key without effect";
    ApparmorDisabled: Low, "AppArmor support has been disabled";
    NotChecked: Low, "Not checked";
}

impl Code {
    /// The warnings that concern the whole cluster. Only the leader records them.
    pub const OF_CLUSTER: &[Self] = &[
        Self::MemberOffline,
        Self::ClockSkewed,
        Self::CertificateExpiring,
        Self::DomainCertificateFailing,
        Self::ImageUnavailable,
        Self::NetworkNotEncrypted,
        Self::FloatingAddressUnavailable,
        Self::IngressCertificateFailing,
        Self::AddressWithoutDhcp,
        Self::PlacementViolated,
        Self::PlacementGroupMissing,
        Self::FailoverSuspended,
        Self::ReplicationFailing,
        Self::BackupTargetFailing,
        Self::NotificationFailing,
        Self::KeyWithoutEffect,
    ];

    /// Returns the code of a warning or an alert with this type.
    pub fn of_title(title: &str) -> Self {
        Self::ALL.iter().copied().find(|code| code.title() == title).unwrap_or_default()
    }

    /// Returns whether the doctor shows a warning with this code although its severity is low.
    pub fn is_always_shown(self) -> bool {
        // Drops are usually right, so they notify nobody. An operator who misses a connection asks the doctor.
        self == Self::TrafficDropped
    }

    /// Returns whether any offline member explains a warning with this code.
    pub fn follows_from_outage(self) -> bool {
        self == Self::ImageUnavailable
    }
}

impl fmt::Display for Code {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_is_found_by_its_title() {
        for code in Code::ALL {
            assert_eq!(Code::of_title(code.title()), *code);
        }
    }

    #[test]
    fn codes_of_later_releases_are_read() {
        assert_eq!(serde_json::from_str::<Code>("\"moon-fell\"").unwrap(), Code::Other);
        assert_eq!(Code::MemberOffline.to_string(), "member-offline");
    }
}
