//! The files of a machine that its mirror does not carry, such as the state of its TPM and the variables of its firmware.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use crate::storage::volumes::block;
use crate::storage::volumes::tree::listing::Listing;
use crate::storage::volumes::tree::{TOP, Tree};
use crate::storage::{Error, blocking, descriptions};

/// The entries whose changes need no round. Each owner writes the description from the database.
const IGNORED: [&str; 3] = [block::FILE, descriptions::FILE, descriptions::UNFINISHED];

/// A digest of the names and versions of these files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unmirrored(u64);

impl Unmirrored {
    /// Examines the root volume of a machine, without opening its files.
    pub async fn read(volume: PathBuf) -> Result<Self, Error> {
        blocking(move || {
            let listing = Listing::read(&Tree::open(&volume, false)?)?;

            let mut hasher = DefaultHasher::new();
            for (path, found) in listing.entries.iter().filter(|(path, _)| !is_ignored(path)) {
                path.hash(&mut hasher);
                found.version.hash(&mut hasher);
            }
            Ok(Self(hasher.finish()))
        })
        .await
    }
}

fn is_ignored(path: &OsStr) -> bool {
    path == TOP || IGNORED.iter().any(|name| Path::new(TOP).join(name) == Path::new(path))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn only_the_disk_and_the_description_can_change_unnoticed() {
        let volume = tempfile::tempdir().unwrap();
        fs::create_dir(volume.path().join("tpm.chip")).unwrap();
        let read = || Unmirrored::read(volume.path().to_owned());

        let others = ["qemu.nvram", "tpm.chip/state", "tpm.chip/root.img", "metadata.yaml"];
        for name in IGNORED.into_iter().chain(others) {
            for contents in ["new", "changed"] {
                let before = read().await.unwrap();
                fs::write(volume.path().join(name), contents).unwrap();
                assert_eq!(read().await.unwrap() == before, IGNORED.contains(&name), "{name}");
            }
        }
    }
}
