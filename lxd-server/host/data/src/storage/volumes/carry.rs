//! Copies a directory from the root file system of a container to the same path in a new one. All functions block.
//!
//! Links on the way to the directory lead where they do in the container, and those inside it are copied as links.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Error, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags, mkdirat, openat2};
use rustix::io::Errno;

use super::flagged::Flagged;
use super::tree::walk::{Entry, Visitor, walk};
use super::tree::{Attributes, Stored, TOP, Tree, delete, flags, holes};

/// A directory with data.
pub struct Carried {
    tree: Tree,
    /// The path in the container.
    path: PathBuf,
    /// The path on the host, without links.
    source: PathBuf,
}

/// The places on the host from and to which a directory is copied.
pub struct Route {
    source: PathBuf,
    destination: PathBuf,
}

struct Copier<'a> {
    from: &'a Tree,
    to: &'a Tree,
    /// The first copies of files with several names, by device and inode.
    linked: HashMap<(u64, u64), PathBuf>,
}

impl Carried {
    /// Returns the directory at a path of a root file system, unless it is missing or empty.
    pub fn find(root: &Path, path: &Path) -> io::Result<Option<Self>> {
        let directory = match open(&File::open(root)?, path) {
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => return Ok(None),
            opened => opened?,
        };

        let has_data = fs::read_dir(by_descriptor(&directory))?.next().is_some();
        let source = fs::canonicalize(by_descriptor(&directory))?;
        let tree = Tree::of(directory, path, false);
        Ok(has_data.then(|| Self { tree, path: path.to_owned(), source }))
    }

    /// Replaces the directory in a root file system that nothing else uses. `shift` is the difference between the owners
    /// of the original on disk and in the container, and the copy gets the latter. `done` collects the copies into that root.
    ///
    /// # Errors
    /// The copy would replace other data of an earlier one, as links in the two roots can cause.
    pub fn copy(&self, root: &Path, shift: u32, done: &mut Vec<Route>) -> io::Result<()> {
        let directory = create(&File::open(root)?, &self.path)?;
        let top = by_descriptor(&directory);
        let route = Route { source: self.source.clone(), destination: fs::canonicalize(&top)? };
        if done.iter().any(|earlier| earlier.includes(&route)) {
            return Ok(());
        }
        if done.iter().any(|earlier| route.overlaps(earlier) && !route.includes(earlier)) {
            return Err(Error::other("a link of the new image leads to the place of other data"));
        }
        done.push(route);

        flags::lift(&directory)?;
        for entry in fs::read_dir(&top)? {
            let entry = entry?;
            let remove = if entry.file_type()?.is_dir() { delete::all } else { delete::file };
            remove(&entry.path())?;
        }

        let to = Tree::of(directory, &self.path, false);
        let mut copier = [Copier { from: &self.tree, to: &to, linked: HashMap::new() }];
        walk(&self.tree, (), &mut copier).map_err(|error| {
            std::error::Error::source(&error).map_or_else(
                || Error::other(error.to_string()),
                |cause| Error::other(format!("{error}: {cause}")),
            )
        })?;

        let original = self.tree.find(TOP.as_ref())?.ok_or(ErrorKind::NotFound)?;
        set_attributes(&to, TOP.as_ref(), &original.attributes()?)?;
        if shift != 0 {
            containers::shift(&top, shift, 0)?;
        }

        Flagged::find_in(&self.tree).and_then(|flagged| flagged.apply_in(&to)).map_err(Error::other)
    }
}

impl Route {
    /// Returns whether this copy also puts the files of another one in their place.
    fn includes(&self, other: &Self) -> bool {
        let below = other.destination.strip_prefix(&self.destination);
        below.is_ok_and(|below| self.source.join(below) == other.source)
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.destination.starts_with(&other.destination)
            || other.destination.starts_with(&self.destination)
    }
}

impl Visitor for Copier<'_> {
    type Parent = ();

    fn visit(&mut self, (): &(), entry: &Entry) -> io::Result<Option<()>> {
        let path = entry.path.as_os_str();
        let Some(original) = self.from.find(path)? else { return Ok(None) };
        let found = &original.metadata;

        if !found.is_dir() && found.nlink() > 1 {
            let first =
                self.linked.entry((found.dev(), found.ino())).or_insert_with(|| path.into());
            if *first != entry.path {
                return self.to.link(path, first.as_os_str()).map(|()| None);
            }
        }

        let attributes = original.attributes()?;
        if found.is_file() {
            let copy = self.to.create_file(path)?.ok_or(ErrorKind::NotFound)?;
            holes::copy(&original.open(OFlags::RDONLY)?, &copy)?;
        } else if found.is_dir() {
            self.to.replace(path, |at| fs::create_dir(at))?;
        } else {
            self.to.replace(path, |at| attributes.create_special(at))?;
        }
        set_attributes(self.to, path, &attributes).map(Some)
    }
}

fn set_attributes(tree: &Tree, path: &OsStr, attributes: &Attributes) -> io::Result<()> {
    match tree.find(path)?.ok_or(ErrorKind::NotFound)?.set_attributes(attributes)? {
        Stored::All => Ok(()),
        Stored::Some => Err(Error::other("an extended attribute cannot be stored")),
    }
}

/// Opens a directory of a root file system, and creates the missing ones on its way.
fn create(root: &File, path: &Path) -> io::Result<File> {
    let mut directory = root.try_clone()?;
    let mut reached = PathBuf::new();
    for name in path {
        reached.push(name);
        directory = match open(root, &reached) {
            Err(Errno::NOENT) => {
                mkdirat(&directory, name, Mode::from_raw_mode(0o755))?;
                open(root, &reached)?
            }
            opened => opened?,
        };
    }

    let identity = |file: &File| file.metadata().map(|found| (found.dev(), found.ino()));
    if identity(&directory)? == identity(root)? {
        return Err(Error::other("the path leads to the root directory of the new image"));
    }
    Ok(directory)
}

fn open(root: &File, path: &Path) -> Result<File, Errno> {
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    let inside = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    openat2(root, path, flags, Mode::empty(), inside).map(File::from)
}

/// Returns a path that leads to an open directory, also for calls that do not follow a last link.
fn by_descriptor(directory: &File) -> PathBuf {
    format!("/proc/self/fd/{}/.", directory.as_raw_fd()).into()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{chown, symlink};

    use super::*;

    fn carry(old: &Path, new: &Path, paths: &[&str]) -> io::Result<()> {
        let mut done = Vec::new();
        let copy =
            |path: &&str| Carried::find(old, path.as_ref())?.unwrap().copy(new, 0, &mut done);
        paths.iter().try_for_each(copy)
    }

    /// Returns a root with files in `/data`, `/data/config` and `/config`, which may be a link to the second.
    fn root(is_linked: bool) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let config = root.path().join("config");
        fs::create_dir_all(root.path().join("data/config")).unwrap();
        match is_linked {
            true => symlink("/data/config", &config).unwrap(),
            false => fs::create_dir_all(config.join("own")).unwrap(),
        }

        fs::write(root.path().join("data/config/setting"), "").unwrap();
        root
    }

    #[test]
    fn separate_directories_are_not_copied_to_one_place() {
        for paths in [["/config", "/data"], ["/data", "/config"]] {
            let error = carry(root(false).path(), root(true).path(), &paths).unwrap_err();
            assert!(error.to_string().contains("the place of other data"), "{error}");

            for is_linked in [false, true] {
                let [old, new] = [root(true), root(is_linked)];
                fs::write(old.path().join("data/config/row"), "").unwrap();
                carry(old.path(), new.path(), &paths).unwrap();

                assert!(new.path().join("data/config/row").exists());
                assert!(is_linked || new.path().join("config/row").exists());
            }
        }
    }

    #[test]
    fn links_stay_inside_both_roots_and_the_data_replaces_that_of_the_image() {
        let top = tempfile::tempdir().unwrap();
        let [old, new, host] = ["old", "new", "host"].map(|name| top.path().join(name));
        let [old_data, new_data] =
            [&old, &new].map(|root| root.join(host.strip_prefix("/").unwrap()));
        for (directory, file) in [(&host, "secret"), (&old_data, "row"), (&new_data, "seed")] {
            fs::create_dir_all(directory.join("below")).unwrap();
            fs::write(directory.join(file), file).unwrap();
        }
        fs::hard_link(old_data.join("row"), old_data.join("below/same")).unwrap();
        for link in [old.join("data"), new.join("data"), old_data.join("link")] {
            symlink(&host, link).unwrap();
        }

        carry(&old, &new, &["/data"]).unwrap();

        assert_eq!(fs::read_to_string(new_data.join("below/same")).unwrap(), "row");
        assert_eq!(new_data.join("row").metadata().unwrap().nlink(), 2);
        assert!(new_data.join("link").is_symlink() && !new_data.join("seed").exists());
        assert!(host.join("secret").exists() && !host.join("row").exists());
        assert!(Carried::find(&new, Path::new("/missing")).unwrap().is_none());
    }

    #[test]
    fn shifted_owners_become_those_of_the_container() {
        // Only root can change owners.
        if !rustix::process::geteuid().is_root() {
            return;
        }
        let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        fs::create_dir_all(old.path().join("data/sub")).unwrap();
        for path in ["data", "data/sub"] {
            chown(old.path().join(path), Some(1_000_070), Some(1_000_071)).unwrap();
        }

        let data = Carried::find(old.path(), Path::new("/data")).unwrap().unwrap();
        data.copy(new.path(), 1_000_000, &mut Vec::new()).unwrap();

        for path in ["data", "data/sub"] {
            let found = new.path().join(path).metadata().unwrap();
            assert_eq!((found.uid(), found.gid()), (70, 71));
        }
    }
}
