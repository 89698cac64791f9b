//! Rounds of tarballs, and patches.

pub(super) mod checksums;
pub(super) mod patch;
pub(super) mod unchanged;
