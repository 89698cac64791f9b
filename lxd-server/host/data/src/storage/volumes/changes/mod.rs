//! The engine that finds and applies the changes of a volume, for moves, refreshes and replicas.
//!
//! A [`manifest`] describes the files that a receiver has. A [`pass`] over the sender's tree writes the differences as a
//! [`section`], and updates the manifest. The receiver [applies](apply) the section.

pub(super) mod apply;
pub(super) mod blocks;
pub(super) mod btrfs;
mod digests;
pub(super) mod efforts;
pub(super) mod incomplete;
pub(super) mod manifest;
pub(super) mod outline;
pub(super) mod pass;
pub(super) mod quiet;
pub(super) mod section;
