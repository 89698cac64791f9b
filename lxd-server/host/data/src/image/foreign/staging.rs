//! The temporary files of an upload. They are numbered, so the names in an archive never become paths.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base::limits;
use tempfile::TempDir;

use crate::allowance::{Allowance, Writer};
use crate::image::{Error, Room};

/// A directory with the files of one upload, which is deleted with this value.
pub struct Staging {
    directory: TempDir,
    allowance: Allowance,
    created: u64,
    /// The files by their names in the archive.
    files: BTreeMap<String, PathBuf>,
}

impl Staging {
    /// Takes an empty directory.
    pub fn new(directory: TempDir, allowance: Allowance) -> Self {
        Self { directory, allowance, created: 0, files: BTreeMap::new() }
    }

    /// Creates an empty file, which takes the place of an earlier one with that name.
    pub(super) async fn create(&mut self, name: &str) -> Result<Writer, Error> {
        self.created += 1;
        let room = Room::new("a virtual machine", 0).with_files(limits::MACHINE_IMAGE_FILES_MAX);
        Room::take(&mut [room], self.created, 0)?;

        let path = self.directory.path().join(format!("upload{}", self.created));
        let file = self.allowance.create(&path).await?;
        self.files.insert(name.to_owned(), path);
        Ok(file)
    }

    pub(super) fn path(&self, name: &str) -> Result<&Path, Error> {
        let missing = || Error::InvalidArchive(format!("it lacks the file {name:?}"));
        self.files.get(name).map(PathBuf::as_path).ok_or_else(missing)
    }

    /// Returns the name of a file with an extension.
    pub(super) fn find(&self, extension: &str) -> Option<&str> {
        let has_extension = |name: &&str| {
            Path::new(name).extension().is_some_and(|found| found.eq_ignore_ascii_case(extension))
        };
        self.files.keys().map(String::as_str).find(has_extension)
    }

    /// Returns the text of a descriptor or a manifest.
    pub(super) async fn read_text(&self, name: &str) -> Result<String, Error> {
        let path = self.path(name)?;
        let length = path.metadata().map_err(Error::file("read", path))?.len();
        let room = Room::new("the limit for its description", limits::OVF_BYTES_MAX);
        Room::take(&mut [room], 0, length)?;

        let bytes = tokio::fs::read(path).await.map_err(Error::file("read", path))?;
        super::decode(name, &bytes)
    }
}
