//! Cluster membership: creating, joining and leaving clusters, managing members, and assigning their roles.

mod backup;
mod changes;
mod daemons;
pub mod history;
pub mod leader;
mod listing;
mod membership;
pub mod server_config;
mod shared;
mod state;
mod this_server;
pub mod trust;
mod wire;

pub use backup::write as write_backup;
pub use backup::{DailyBackup, back_up};
pub use changes::ChangeLog;
pub use daemons::{Daemon, daemon, daemons, is_upgrade_due, upgrade_status};
pub use leader::control_loop::{
    ControlLoop, ONLINE_WITHIN, explain_roles, require_dispensable, transfer_leadership,
    wait_until_stable,
};
pub use listing::{database_members, member, members, overview, raft_nodes};
pub use membership::accept::{abandon, accept, activate, renew};
pub use membership::certificate::{CertificateSwitch, replace_certificate, use_stored_certificate};
pub use membership::edit::{MemberPatch, update_member};
pub use membership::groups::{
    GroupPatch, create_group, delete_group, group, groups, rename_group, update_group,
};
pub use membership::invite::{Credential, admit, invite, revoke, token_operations};
pub use membership::key_rotation::{KeyRotation, rotate_keys};
pub use membership::preflight::{check_joiner, connection_failures, reach};
pub use membership::remove::{removal, remove};
pub use membership::rename::rename_member;
pub use replicated_sqlite::LogEnd;
pub use state::{database_disk, state};
pub use this_server::MEMBERSHIP;
pub use this_server::activation::ActivateMember;
pub use this_server::address::{AddressPublisher, change_address, new_address, record_address};
pub use this_server::bootstrap::bootstrap;
pub use this_server::enable::enable;
pub use this_server::inspect::{ClusterPreview, inspect_cluster};
pub use this_server::invitation::AbandonJoin;
pub use this_server::leave::{LeaveCluster, RemovalWatch, leave_now};
pub use this_server::recovery::ReplicaRecovery;
pub use this_server::rejoin::{readmit, rejoin};
pub use this_server::replica::{RemoveReplica, UnusedReplicas};
pub use this_server::witness::{check_witness, join_as_witness};
pub use wire::{
    Accept, Accepted, MemberAddress, Preflight, PreflightReport, Reach, Rejoin, Removal,
};

use lxd_member::context::Context;

/// Returns the age of this server's data, which is compared before a recovery.
pub fn log_end(ctx: &Context) -> LogEnd {
    ctx.db.replica().log_end()
}
