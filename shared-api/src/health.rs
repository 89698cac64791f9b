//! The conditions that both warnings and `lxc cluster doctor` report.

use jiff::Timestamp;

use crate::storage::Usage;

/// The type of the warning about a member that does not respond.
pub const OFFLINE: &str = "Offline cluster member";
/// The type of the warning about a wrong clock.
pub const CLOCK: &str = "Time skew detected between cluster members";
/// The type of the warning about the disk with the database.
pub const DISK: &str = "Database disk almost full";
/// The type of the warning about the certificate that clients see.
pub const CERTIFICATE: &str = "Certificate expiring";
/// The type of the warning about volumes and pools that the database does not list.
pub const UNKNOWN_DATA: &str = "Data missing from the database";
/// The type of the warning about running containers that the database does not list.
pub const UNKNOWN_CONTAINERS: &str = "Unknown running containers";
/// The type of the warning about an instance that cannot fail over, or whose replicas have problems.
pub const NOT_PROTECTED: &str = "Instance not protected";
/// The type of the warning about the backups, restore tests or policy of an instance or a volume.
pub const BACKUPS: &str = "Backup or snapshot problem";
/// The type of the warning about the prunes of a target, or the backups of the database in it.
pub const BACKUP_TARGET: &str = "Backup target problem";
/// The type of the warning about an instance whose start the daemon keeps trying.
pub const FAILED_START: &str = "Failed to autostart instance";
/// The type of the warning about an instance that has ended without a shutdown.
pub const CRASHED: &str = "Instance crashed";
/// The type of the warning about a recent restart because of `boot.autorestart`.
pub const RESTARTED: &str = "Instance restarted automatically";
/// The type of the warning about a recent failover.
pub const FAILED_OVER: &str = "Instance failed over";
/// The type of the warning about a suspension of failovers.
pub const SUSPENDED: &str = "Failover suspended";
/// The type of the warning about a floating address for which no member answers.
pub const FLOATING_ADDRESS: &str = "Floating address unavailable";
/// The type of the warning about a member without a key for an encrypted network.
pub const CLEARTEXT: &str = "Network not encrypted";
/// The type of the warning about a firewall of another program.
pub const FIREWALL: &str = "Firewall blocks traffic";
/// The type of the warning about a data directory that only root can reach.
pub const DIRECTORY: &str = "Data directory not accessible";
/// The text between the problem and the commands that solve it, in the message of a warning.
pub const REMEDY: &str = ". Run as root: ";

/// Largest difference between clocks in seconds that is not reported.
pub const SKEW_MAX: i64 = 10;
/// Percentage of the disk with the database at which it is reported.
pub const DISK_MAX: u64 = 95;
/// Number of log entries that a replica may lag behind and still count as caught up.
pub const LAG_MAX: u64 = 1000;
/// Number of days before its end from which a certificate is reported.
const EXPIRY_DAYS: i64 = 30;

/// Returns the clocks that differ from the median, with the seconds by which they are ahead of it.
pub fn skewed<Name: Ord>(mut clocks: Vec<(i64, Name)>) -> Vec<(i64, Name)> {
    clocks.sort_unstable();
    let Some(&(median, _)) = clocks.get(clocks.len().saturating_sub(1) / 2) else { return vec![] };
    let clocks = clocks.into_iter().map(|(seconds, name)| (seconds - median, name));
    clocks.filter(|(ahead, _)| ahead.abs() > SKEW_MAX).collect()
}

/// Returns a text such as `expires on 2027-01-19` if a certificate has expired or will expire soon.
pub fn expiry(end: Timestamp, now: Timestamp) -> Option<String> {
    let verb = if end < now { "expired" } else { "expires" };
    let is_near = end.as_second() - now.as_second() < EXPIRY_DAYS * 24 * 3600;
    is_near.then(|| format!("{verb} on {}", end.strftime("%Y-%m-%d")))
}

/// Returns the used percentage of a disk.
pub fn percent(disk: Usage) -> u64 {
    disk.used.saturating_mul(100) / disk.total.max(1)
}
