//! Writes the trees and files of a snapshot to this host.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufReader};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use containers::Access;

use super::run::{self, Mount, Run};
use super::store::create_mount_point;
use super::{Error, Problems, Repository, Tree, check_id};

impl Repository {
    /// Restores a tree with the attributes of its top directory, except for some files, whose paths are relative to it.
    pub(crate) async fn restore(
        &self,
        id: &str,
        tree: &Tree,
        except: &[PathBuf],
    ) -> Result<Problems, Error> {
        check_id(id)?;
        let top = self.scratch()?;
        create_mount_point(top.path(), &tree.name)?;

        let mount = Mount { source: &tree.directory, name: &tree.name, access: Access::Writable };
        let run = Run::reading(self, ["restore", id, "--target=."])
            .args(exclusions(&tree.name, except))
            .mount(top.path(), Access::Writable, &[mount]);
        Ok(run.run(run::discard).await?.problems)
    }

    /// Passes the contents of a file to a function that blocks.
    pub(crate) async fn download<T: Send + 'static>(
        &self,
        id: &str,
        path: &Path,
        write: impl FnOnce(BufReader<File>) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let failed = Error::host("restore", path);
        let write = |stdout| run::blocking(stdout, |data| write(data).map_err(failed));
        Ok(self.dump_command(id, path)?.run(write).await?.output)
    }
}

/// Returns the options that select a tree without some of its files. restic cannot combine them with `--include`.
fn exclusions(tree: &Path, except: &[PathBuf]) -> Vec<OsString> {
    let mut options = Vec::new();
    let mut add = |start: &str, path: &Path, end: &str| {
        let option = [b"--exclude=", start.as_bytes(), &escape(path), end.as_bytes()].concat();
        options.push(OsString::from_vec(option));
    };

    // On each level, everything is excluded except for the next directory on the way to the tree.
    let mut parent = PathBuf::from("/");
    for name in tree {
        add("", &parent, "/*");
        parent.push(name);
        add("!", &parent, "");
    }

    for path in except {
        add("", &parent.join(path), "");
    }
    options
}

/// Returns the pattern that only matches this path.
pub(super) fn escape(path: &Path) -> Vec<u8> {
    let mut pattern = Vec::new();
    for byte in path.as_os_str().as_bytes() {
        if b"\\*?[]".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern
}
