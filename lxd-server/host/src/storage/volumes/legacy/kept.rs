//! Files that the receiver of a volume keeps, so that the next tarball can leave them out.
//!
//! Only regular files are kept. The receiver deletes everything else before it extracts the next tarball, so that no link of
//! an earlier round can lead out of the volume. A file that is missing from a listing is merely sent again.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base::limits;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::storage::volumes::frames::{Reader, Writer};
use crate::storage::volumes::tree::listing::{Found, Kind, Listing};
use crate::storage::volumes::tree::remove_extended;
use crate::storage::volumes::tree::version::{SECOND, Version};
use crate::storage::{Error, blocking, descriptions};
use crate::tar;

/// The files that are listed in a frame.
const FRAME_FILES: usize = 256;

/// The paths of the files to keep.
#[derive(Default)]
pub(super) struct Kept(Vec<(String, Stamp)>);

/// The properties that a file has in common with its copy.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    pub(super) size: u64,
    /// The mtime in seconds.
    pub(super) modified: i64,
}

/// A regular file that tar can leave out.
pub(super) struct Candidate<'a> {
    /// All names, sorted.
    pub(super) names: Vec<String>,
    pub(super) found: &'a Found,
}

impl Kept {
    pub(super) fn add(&mut self, names: &[String], stamp: Stamp) {
        self.0.extend(names.iter().map(|name| (name.clone(), stamp)));
    }

    pub(super) fn paths(&self) -> Vec<&str> {
        self.0.iter().map(|(path, _)| path.as_str()).collect()
    }

    /// Sends the list as one section.
    pub(super) async fn send(
        &self,
        frames: &mut Writer<impl AsyncWrite + Unpin>,
    ) -> Result<(), Error> {
        for files in self.0.chunks(FRAME_FILES) {
            frames.send_value(files).await?;
        }
        frames.end().await
    }
}

impl Stamp {
    pub(super) fn of(found: &Metadata) -> Self {
        Self { size: found.len(), modified: found.mtime() }
    }

    pub(super) fn of_version(version: Version) -> Self {
        let modified = version.modified.div_euclid(SECOND);
        Self {
            size: version.size,
            modified: modified.try_into().expect("the kernel has 64 bits of seconds"),
        }
    }
}

/// Returns each file of a listing that can be kept, once.
pub(super) fn candidates(listing: &Listing) -> impl Iterator<Item = Candidate<'_>> {
    // The receiver of another cluster's instance deletes its description.
    let as_text = |name: &OsString| {
        let text = name.to_str().filter(|text| tar::can_leave_out(text))?;
        (!descriptions::is_in_tree(name)).then(|| text.to_owned())
    };

    let files = listing.entries.iter().filter(|(_, found)| found.kind == Kind::File);
    files.take(limits::UNCHANGED_FILES_MAX).filter_map(move |(path, found)| {
        let names = listing.names(path, found);
        if names[0] != *path {
            return None;
        }
        Some(Candidate { names: names.iter().map(as_text).collect::<Option<_>>()?, found })
    })
}

/// Deletes the files of a volume that the next section of a stream does not list. The list may need `bytes_max` of memory.
pub(crate) async fn receive(
    root: &Path,
    frames: &mut Reader<impl AsyncRead + Unpin>,
    bytes_max: usize,
) -> Result<(), Error> {
    let mut files = HashMap::new();
    let mut bytes = 0;
    while let Some(listed) = frames.next_value::<Vec<(PathBuf, Stamp)>>().await? {
        let sizes = listed.iter().map(|file| size_of_val(file) + file.0.as_os_str().len());
        bytes += sizes.sum::<usize>();
        if bytes > bytes_max {
            return Err(Error::Interrupted);
        }
        files.extend(listed);
    }

    let root = root.to_owned();
    blocking(move || keep_only(&root, files)).await
}

/// Deletes everything in a volume that is not in use, except for these files and the directories above them.
///
/// # Errors
/// One of the files is missing or different, because its directory was renamed and renamed back while it was sent.
fn keep_only(root: &Path, mut files: HashMap<PathBuf, Stamp>) -> Result<(), Error> {
    let mut pending = vec![PathBuf::from(".")];
    let mut directories = Vec::new();
    while let Some(relative) = pending.pop() {
        let directory = root.join(&relative);
        let pruned = fs::read_dir(&directory).and_then(|entries| {
            for entry in entries {
                let entry = entry?;
                let path = relative.join(entry.file_name());
                let found = entry.metadata()?;
                if found.is_dir() {
                    pending.push(path);
                } else if found.is_file() && files.get(&path) == Some(&Stamp::of(&found)) {
                    files.remove(&path);
                } else {
                    fs::remove_file(entry.path())?;
                }
            }

            // Tar only adds extended attributes.
            remove_extended(&directory)
        });
        pruned.map_err(Error::host("update", &directory))?;
        directories.push(directory);
    }

    for directory in directories.iter().skip(1).rev() {
        match fs::remove_dir(directory) {
            Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => {}
            removed => removed.map_err(Error::host("delete", directory))?,
        }
    }

    files.into_keys().next().map_or(Ok(()), |path| Err(Error::Renamed(path)))
}
