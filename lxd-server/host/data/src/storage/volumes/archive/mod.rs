//! Whole volumes in the formats of other programs: tarballs and the snapshots of restic.

pub(super) mod backup;
pub(crate) mod extras;
pub(super) mod foreign;
pub(super) mod machine;
pub(super) mod saved;
pub(super) mod tarball;
