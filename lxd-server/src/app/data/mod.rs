//! The data of volumes, for instances and custom volumes alike: transfers, snapshots, refreshes and backup files.

pub mod backups;
pub mod claims;
pub mod dates;
pub mod delete;
pub mod moved_backups;
pub mod pause;
pub mod precopy;
pub mod replacement;
pub mod snapshot_names;
pub mod snapshots;
pub mod transfer;
