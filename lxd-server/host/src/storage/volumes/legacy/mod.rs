//! The formats in which members of earlier releases send changes: a list of the files to keep, patches for those, and a
//! tarball with all others. Copies between clusters also use them, because tarballs pass the checks of an import.

pub(super) mod checksums;
pub(super) mod kept;
pub(super) mod patch;
pub(super) mod rounds;
