//! Writes a snapshot. restic sees its parts as read-only mounts in its working directory.
//! The mounts are in a private namespace, and give the files the same paths in every backup.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use containers::Access;
use jiff::Timestamp;
use serde::Deserialize;
use shared_api::backups::Transfer;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::ChildStdout;

use super::command::{CACHE, create_directory};
use super::restore::escape;
use super::run::{Finished, Mount, Run};
use super::{Error, Repository, Snapshot, check_id, disks};
use crate::storage::volumes::pieces::{self, Pieces};
use crate::storage::volumes::{block, extras};
use host_system::programs;

/// The host of all snapshots, which stays the same when an instance moves.
const HOST: &str = "lxd";
/// The length of a complete id.
const ID_CHARS: usize = 64;

/// A directory in a snapshot.
#[derive(Clone, Debug)]
pub struct Tree {
    /// The relative path in the snapshot, such as `instance` or `volumes/POOL/NAME`.
    pub name: PathBuf,
    /// The directory on this host. Mounts below it are left out.
    pub directory: PathBuf,
    /// The pieces that are stored in `disks/NAME` instead of the disk in the directory.
    pub disk: Option<Arc<Pieces>>,
}

/// The contents and the description of a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct NewSnapshot<'a> {
    pub trees: &'a [Tree],
    /// A private directory whose regular files go to the top of the snapshot.
    pub files: &'a Path,
    /// Texts without commas.
    pub tags: &'a [String],
    /// An earlier snapshot of the same trees. Files with the same inode, size, mtime and ctime are not read again.
    pub parent: Option<&'a str>,
    pub time: Timestamp,
}

/// A snapshot that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub id: String,
    /// At most 20 texts about the files that are missing or incomplete.
    pub problems: Vec<String>,
    /// The bytes of the files in each tree, by its name.
    pub sizes: BTreeMap<PathBuf, u64>,
}

/// The regular files at the top of a snapshot.
struct TopFiles {
    files: Vec<Tree>,
    /// The sum of their sizes.
    bytes: u64,
}

/// A line in the output of a backup.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Line {
    bytes_done: u64,
    snapshot_id: Option<String>,
}

impl Tree {
    /// Returns the bytes of its disk that are in no piece.
    fn skipped_bytes(&self) -> u64 {
        self.disk.as_ref().map_or(0, |disk| disk.layout.length - disk.layout.bytes())
    }
}

impl Repository {
    /// Writes a snapshot, with the additional tag `bytes=N` and the file `/extras`. Reports its progress twice a second.
    pub async fn store(
        &self,
        new: NewSnapshot<'_>,
        mut report: impl FnMut(Transfer) + Send,
    ) -> Result<Stored, Error> {
        let top = self.scratch()?;
        let TopFiles { files, bytes: file_bytes } = prepare(top.path(), &new)?;

        let scanned = extras::scan(new.trees, &top.path().join(extras::FILE)).await;
        if programs::is_cancelled() {
            return Err(Error::Cancelled);
        }
        let extras::Scanned { bytes, sizes, mut problems } =
            scanned.map_err(|e| Error::flatten(&e))?;
        let total = bytes.saturating_add(file_bytes);

        let mounts = Vec::from_iter(new.trees.iter().chain(&files).map(|part| Mount {
            source: &part.directory,
            name: &part.name,
            access: Access::ReadOnly,
        }));
        let run = Run::writing(self, ["backup", "--json", "--host", HOST, "."])
            .args([format!("--time={}", new.time.strftime("%F %T%.f"))])
            .args(new.tags.iter().map(|tag| format!("--tag={tag}")))
            .args([format!("--tag=bytes={total}")])
            .mount(top.path(), Access::ReadOnly, &mounts);

        let total = total.saturating_sub(new.trees.iter().map(Tree::skipped_bytes).sum());
        let mut report = |done: u64| report(Transfer { done: done.min(total), total });
        report(0);

        let mut parent = new.parent.filter(|id| check_id(id).is_ok());
        let finished = loop {
            // By default, restic would compare the files with those of any other volume.
            let base = parent.map_or("--force".to_owned(), |id| format!("--parent={id}"));
            let run = run.clone().args([base]);
            match self.read_trees(run, new.trees, &mut report).await {
                // A prune has deleted the parent in the meantime.
                Err(Error::NoSuchSnapshot) if parent.is_some() => parent = None,
                finished => break finished?,
            }
        };
        report(total);

        problems.append(finished.problems);
        let id = self.complete_id(finished.output).await?;
        Ok(Stored { id, problems: problems.into_texts(), sizes })
    }

    /// Runs a backup with the pieces of the disks. It fails unless all of them could be read.
    async fn read_trees(
        &self,
        mut run: Run<'_>,
        trees: &[Tree],
        report: &mut (impl FnMut(u64) + Send),
    ) -> Result<Finished<String>, Error> {
        let mut failures = BTreeMap::new();
        for Tree { name, disk, .. } in trees {
            let Some(disk) = disk else { continue };
            let mounted = disks::mount(disk).map_err(Error::host("mount the disk of", name))?;
            run.attach(pieces::directory(name), mounted.mount);
            failures.insert(name, mounted.failure);

            // restic compares the pattern with paths without symbolic links.
            let top = fs::canonicalize(self.top()).map_err(Error::host("find", &self.top()))?;
            let whole = escape(&top.join(name).join(block::FILE));
            run = run.args([OsString::from("--exclude"), OsString::from_vec(whole)]);
        }

        let finished = run.run(|stdout| follow(stdout, report)).await?;
        for (name, failure) in failures {
            if let Some(error) = failure.get() {
                return Err(Error::Failed(format!("Failed to read the disk of {name:?}: {error}")));
            }
        }
        Ok(finished)
    }

    /// Completes the short id that release 0.14 reports. The cache saves the half second that another process needs.
    async fn complete_id(&self, start: String) -> Result<String, Error> {
        check_id(&start)?;

        let caches = fs::read_dir(self.directory.join(CACHE)).into_iter().flatten().flatten();
        let folders = caches.map(|cache| cache.path().join("snapshots").join(&start[..2]));
        let files = folders.flat_map(fs::read_dir).flatten().flatten();
        let names = files.filter_map(|file| file.file_name().into_string().ok());
        let mut ids = names.chain([start.clone()]);
        if let Some(id) = ids.find(|id| id.len() == ID_CHARS && id.starts_with(&start)) {
            return Ok(id);
        }

        let run = Run::reading(self, ["snapshots", "--json", &start]);
        Ok(run.json::<Vec<Snapshot>>().await?.pop().ok_or(Error::NoSuchSnapshot)?.id)
    }
}

/// Creates the place at which a tree is mounted below the top of a snapshot.
pub(super) fn create_mount_point(top: &Path, name: &Path) -> Result<(), Error> {
    let is_inside = name.components().all(|part| matches!(part, Component::Normal(_)));
    if !is_inside || name.file_name().is_none() {
        return Err(Error::Failed(format!("Invalid path {name:?} in a backup")));
    }
    create_directory(&top.join(name))
}

/// Creates the mount points of all trees and single files, and returns these files.
fn prepare(top: &Path, new: &NewSnapshot) -> Result<TopFiles, Error> {
    for tree in new.trees {
        create_mount_point(top, &tree.name)?;
        if tree.disk.is_some() {
            create_mount_point(top, &pieces::directory(&tree.name))?;
        }
    }

    let mut files = Vec::new();
    let mut bytes = 0;
    for entry in fs::read_dir(new.files).map_err(Error::host("read", new.files))? {
        let entry = entry.map_err(Error::host("read", new.files))?;
        let found = entry.metadata().map_err(Error::host("read", &entry.path()))?;
        if found.is_file() {
            let place = top.join(entry.file_name());
            File::create_new(&place).map_err(Error::host("create", &place))?;
            files.push(Tree {
                name: entry.file_name().into(),
                directory: entry.path(),
                disk: None,
            });
            bytes += found.len();
        }
    }
    Ok(TopFiles { files, bytes })
}

/// Reports the bytes that a backup has read, and returns the id of its snapshot.
async fn follow(stdout: ChildStdout, report: &mut impl FnMut(u64)) -> Result<String, Error> {
    let mut lines = BufReader::new(stdout).split(b'\n');
    let mut id = None;
    while let Some(line) = lines.next_segment().await.map_err(Error::output)? {
        let line: Line = serde_json::from_slice(&line).unwrap_or_default();
        if line.bytes_done > 0 {
            report(line.bytes_done);
        }
        id = line.snapshot_id.or(id);
    }
    id.ok_or_else(|| Error::output("it ended without a snapshot"))
}
