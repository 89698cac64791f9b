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
        let access = Access::Writable;
        create_mount_point(top.path(), &tree.name)?;
        let run = Run::reading(self, ["restore", id, "--target=."])
            .args(exclusions(&tree.name, except))
            .mount(
                (top.path(), access),
                &[Mount { source: &tree.directory, name: &tree.name, access }],
            );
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
    let mut parent = PathBuf::from("/");
    let mut add = |start: &str, path: &Path, end: &str| {
        let option = [b"--exclude=", start.as_bytes(), &escape(path), end.as_bytes()].concat();
        options.push(OsString::from_vec(option));
    };
    for name in tree {
        add("", &parent, "/*");
        parent.push(name);
        add("!", &parent, "");
    }
    except.iter().for_each(|path| add("", &parent.join(path), ""));
    options
}

/// Returns the pattern that only matches this path.
fn escape(path: &Path) -> Vec<u8> {
    let escaped = |byte: &u8| b"\\*?[]".contains(byte).then_some(b'\\').into_iter().chain([*byte]);
    path.as_os_str().as_bytes().iter().flat_map(escaped).collect()
}
