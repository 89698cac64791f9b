//! The group of members: this member's view of its leader and quorum, and background tasks that maintain the group.

pub(crate) mod beat;
pub(crate) mod bypass;
pub(crate) mod election;
pub(crate) mod freshness;
pub(crate) mod log_retention;
pub(crate) mod parts;
pub(crate) mod quorum;
pub(crate) mod read_index;
pub(crate) mod slow_disk_handover;
pub(crate) mod slowness;
pub(crate) mod view;
