//! The flags of `chattr` in backups. A volume or snapshot with such files directly follows their list, `flags/NUMBER`
//! beside `index.yaml` or in the directory of an attached volume. LXD skips these entries.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::{fs, io, mem};

use base::limits;

use super::Parts;
use crate::image::Error;
use crate::storage::volumes::flagged::Flagged;
use crate::tar::{Archive, Room};

const DIRECTORY: &str = "/flags/";

/// The lists for a new backup.
pub(super) struct Lists {
    directory: PathBuf,
    /// The numbers of the lists, by the directory of their volume.
    numbers: HashMap<PathBuf, usize>,
}

impl Lists {
    /// Searches these volumes, and writes their lists to a directory.
    pub(super) async fn write(volumes: &[PathBuf], directory: &Path) -> Result<Self, Error> {
        let mut lists = Self { directory: directory.to_owned(), numbers: HashMap::new() };

        for (number, volume) in volumes.iter().enumerate() {
            let flagged = Flagged::find(volume).await.map_err(io::Error::other);
            let flagged = flagged.map_err(Error::file("read", volume))?;
            if !flagged.is_empty() {
                let file = lists.file(number);
                fs::write(&file, flagged.0).map_err(Error::file("write", &file))?;
                lists.numbers.insert(volume.clone(), number);
            }
        }
        Ok(lists)
    }

    /// Adds the list of the volume that is added next, if it has one.
    pub(super) fn add(&self, archive: Archive, root: &str, volume: &Path) -> Archive {
        match self.numbers.get(volume) {
            Some(number) => archive.add(&self.file(*number), &format!("{root}{DIRECTORY}{number}")),
            None => archive,
        }
    }

    fn file(&self, number: usize) -> PathBuf {
        self.directory.join(format!("{number}.flags"))
    }
}

impl Parts {
    /// Returns the flags for the files of the present part.
    pub(crate) fn take_flags(&mut self) -> Flagged {
        mem::take(&mut self.flagged)
    }

    /// Reads the list that is the next entry.
    pub(super) async fn read_flags(&mut self, rooms: &mut [Room]) -> Result<(), Error> {
        let length = self.reader.dense_length().ok_or(Error::Damaged)?;
        let own = Room::new("the limit for the flags of files", limits::FLAGS_BYTES_MAX);
        Room::take(&mut [own], 0, length)?;
        Room::take(rooms, 1, length)?;

        self.flagged = Flagged::default();
        while let Some(piece) = self.reader.read_piece().await? {
            self.flagged.0.extend(piece);
        }
        Ok(())
    }
}

/// Returns whether an entry is a list of the volume in the directory `root`.
pub(super) fn is_list(name: &[u8], root: &str) -> bool {
    name.strip_prefix(root.as_bytes()).is_some_and(|rest| rest.starts_with(DIRECTORY.as_bytes()))
}
