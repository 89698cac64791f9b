//! The entries of a tree whose extended attributes or flags its file system could not store. All functions block.
//!
//! A section only has the attributes of entries that have changed, so a replica keeps this list from point to point.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::ops::Bound;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use crate::storage::volumes::flush;
use crate::storage::volumes::tree::Stored;
use crate::storage::{Error, dir};

/// The number of entries that a message names.
const NAMED_MAX: usize = 10;

/// The paths of these entries.
#[derive(Default)]
pub(crate) struct Incomplete(BTreeSet<PathBuf>);

impl Incomplete {
    /// Reads a list. A missing file is an empty one.
    pub(crate) fn load(file: &Path) -> Result<Self, Error> {
        Self::load_first(file, usize::MAX)
    }

    /// Returns the first names in a saved list, unless it is empty.
    pub(crate) fn names_in(file: &Path) -> Result<Option<String>, Error> {
        Ok(Self::load_first(file, NAMED_MAX + 1)?.names())
    }

    /// Writes the list to disk, except for the name of its file. An empty list has no file.
    pub(crate) fn save(&self, file: &Path) -> Result<(), Error> {
        if self.0.is_empty() {
            return dir::gone(fs::remove_file(file), file);
        }

        let paths = Vec::from_iter(self.0.iter().map(|path| path.as_os_str().as_bytes()));
        fs::write(file, paths.join(&0)).map_err(Error::host("write", file))?;
        flush::entry(file)
    }

    /// Returns an error that names the entries, if there are any.
    pub(crate) fn reject(self) -> Result<(), Error> {
        self.names().map_or(Ok(()), |names| Err(Error::LostAttributes(names)))
    }

    /// Records that an entry has received new attributes.
    pub(crate) fn update(&mut self, path: &Path, stored: Stored) {
        match stored {
            Stored::All => self.0.remove(path),
            Stored::Some => self.0.insert(path.to_owned()),
        };
    }

    /// Records that an entry was deleted with everything below it.
    pub(super) fn remove(&mut self, path: &Path) {
        // The contents of a directory follow it, because paths are ordered by their components.
        let following = self.0.range::<Path, _>((Bound::Included(path), Bound::Unbounded));
        for deleted in Vec::from_iter(following.take_while(|at| at.starts_with(path)).cloned()) {
            self.0.remove(&deleted);
        }
    }

    fn load_first(file: &Path, count: usize) -> Result<Self, Error> {
        let list = match File::open(file) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            opened => BufReader::new(opened.map_err(Error::host("read", file))?),
        };

        let path = |bytes: Vec<u8>| PathBuf::from(OsString::from_vec(bytes));
        let paths: io::Result<_> = list.split(0).take(count).map(|read| read.map(path)).collect();
        paths.map(Self).map_err(Error::host("read", file))
    }

    fn names(&self) -> Option<String> {
        let names = Vec::from_iter(self.0.iter().take(NAMED_MAX).map(|path| format!("{path:?}")));
        let others = if self.0.len() > NAMED_MAX { " and others" } else { "" };

        (!names.is_empty()).then(|| names.join(", ") + others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(paths: &[&str]) -> Incomplete {
        Incomplete(paths.iter().map(PathBuf::from).collect())
    }

    #[test]
    fn only_a_deletion_includes_the_contents_of_a_directory() {
        let mut incomplete = list(&["./a", "./a b", "./a/b/c", "./ab", "./b", "./b/c"]);
        incomplete.remove(Path::new("./a"));
        incomplete.update(Path::new("./b"), Stored::All);

        assert_eq!(incomplete.0, list(&["./a b", "./ab", "./b/c"]).0);
    }

    #[test]
    fn a_saved_list_is_complete_and_its_message_is_short() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("list");
        let many = Incomplete((10..30).map(|number| format!("./\n{number}").into()).collect());

        many.save(&file).unwrap();
        assert_eq!(Incomplete::load(&file).unwrap().0, many.0);
        let names = Incomplete::names_in(&file).unwrap().unwrap();
        assert!(names.ends_with(r#""./\n19" and others"#), "{names}");

        Incomplete::default().save(&file).unwrap();
        assert_eq!(Incomplete::names_in(&file).unwrap(), None);
    }
}
