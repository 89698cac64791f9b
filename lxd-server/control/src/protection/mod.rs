//! Policies, the status of snapshots, replicas and backups, and failovers of a lost member's instances to their holders.
//!
//! The leader fences a member that no longer renews its lease (`supervisor`), and asks the best holders (`plan`) to take over
//! (`takeover`). An owner that responds asks them itself (`surrender`). The former owner delivers its newer data as a snapshot
//! (`salvage`). The status shows the same plan, for which it asks the hosts (`survey`, `outlook`).

mod arrival;
mod checks;
mod clones;
mod coverage;
mod duties;
mod failover;
mod guarding;
mod handover;
mod outlook;
mod plan;
pub mod policies;
mod remote;
mod removal;
mod salvage;
mod shared;
mod status;
mod supervisor;
mod surrender;
mod survey;
pub mod suspension;
mod takeover;

pub use checks::{FailoverChecks, was_ready};
pub use clones::ClonedVolumes;
pub use duties::describe_damage;
pub use failover::{Request, Selection, dry_run, fail_over};
pub use guarding::{Guarding, hand_over, suspend};
pub use remote::StrandedInstance;
pub use removal::{Removal, before_removal, delete_pool, require_rescued};
pub use salvage::{Delivery, Salvage, accept_delivery};
pub use status::{conditions, list, of_this_member};
pub use supervisor::{Supervisor, note_renewal};
pub use surrender::{DiskFailures, surrender};
pub use survey::{Answer, answer};
pub use takeover::{ActivatedReplica, Takeover, take_over};
