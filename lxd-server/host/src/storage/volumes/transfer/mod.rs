//! Volumes as streams, for other hosts and pools.

pub(crate) mod cache;
pub(super) mod linked;
pub(super) mod receive;
pub(super) mod send;
