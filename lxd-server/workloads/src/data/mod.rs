//! The data of volumes, for instances and custom volumes alike: transfers, moves, snapshots, refreshes and backup files.

pub mod claims;
pub mod daemon_storage;
pub mod dates;
pub mod delete;
pub mod disks;
pub mod download;
pub mod exports;
pub mod failed_over;
pub(crate) mod file_leases;
pub mod foreign;
pub mod link;
pub mod migration;
pub mod moved_exports;
pub mod moves;
pub mod original;
pub mod pause;
pub(crate) mod reading;
pub mod replacement;
pub(crate) mod round;
pub(crate) mod shared;
pub mod snapshot_names;
pub mod snapshots;
pub mod stored;
pub mod streamed_exports;
pub(crate) mod tracking;
pub mod transfer;
