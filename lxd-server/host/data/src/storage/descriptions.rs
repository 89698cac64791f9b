//! The files that describe volumes, from which the database can be rebuilt.
//!
//! The description of an instance is `backup.yaml` beside its root file system, as in LXD. All files of a custom volume
//! belong to its users, so its description is `POOL/.descriptions/NAME`. Links in these places are never followed.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base::id::VolumeId;
use nix::libc::{O_NOFOLLOW, O_NONBLOCK};
use serde::Deserialize;
use shared_api::exports::Config;
use shared_api::yaml;

use super::state::ACCESSES;
use super::volumes::Volume;
use super::{Error, Pool, dir};
use host_system::path::Directory;

/// The folder with the descriptions of custom volumes. It only exists while it has any.
pub(super) const FOLDER: &str = ".descriptions";
/// The description in the volume of an instance.
pub(super) const FILE: &str = "backup.yaml";
/// A description while it is written. Unlike the names of custom volumes, this name has no underscore.
pub(super) const UNFINISHED: &str = ".backup.yaml.new";

/// The contents of a description.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Description {
    /// The id in the database. LXD does not record it.
    pub id: Option<VolumeId>,
    pub config: Config,
}

/// The version of a description's file, which changes when anything replaces or changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    inode: u64,
    changed: (i64, i64),
}

#[derive(Deserialize)]
struct Id {
    id: Option<VolumeId>,
}

/// Returns whether a path in the volume of an instance, which starts with `./`, is that of its description.
pub(super) fn is_in_tree(path: &OsStr) -> bool {
    path.to_str().and_then(|path| path.strip_prefix("./")) == Some(FILE)
}

/// Returns the description of a volume, or `None` if it is missing or damaged.
pub async fn read(pool: &Pool, volume: &Volume) -> Result<Option<Description>, Error> {
    let path = path(pool, volume);
    ACCESSES.with(pool, move |_, ()| Ok(parse(&path))).await
}

/// Replaces the description of an existing volume in one step, and returns its version.
pub async fn write(
    pool: &Pool,
    volume: &Volume,
    description: &Description,
) -> Result<Option<Version>, Error> {
    let path = path(pool, volume);
    let volume = volume.clone();
    let mut text = serde_yaml::to_string(&description.config).expect("plain data is valid YAML");
    text.extend(description.id.map(|id| format!("id: {id}\n")));
    let written = ACCESSES.with(pool, move |pool, ()| {
        if let Volume::Custom { .. } = volume {
            // A mount point that has lost its disk must stay empty, or `replace-disk` rejects it.
            let data = volume.path(&pool.path());
            fs::symlink_metadata(&data).map_err(Error::host("find", &data))?;

            dir::make(&pool.path().join(FOLDER), 0o700)?;
        }
        replace(&path, &text).map_err(Error::host("write", &path))?;
        Ok(version(&path))
    });
    written.await
}

/// Returns the version of the description of each volume, or `None` if it is missing.
pub async fn versions(pool: &Pool, volumes: &[&Volume]) -> Result<Vec<Option<Version>>, Error> {
    let paths = Vec::from_iter(volumes.iter().map(|volume| path(pool, volume)));
    ACCESSES.with(pool, move |_, ()| Ok(paths.iter().map(|path| version(path)).collect())).await
}

/// Deletes the descriptions of custom volumes whose data no longer exists.
pub async fn prune(pool: &Pool) -> Result<(), Error> {
    let pruned = ACCESSES.with(pool, |pool, ()| {
        let folder = pool.path().join(FOLDER);
        let volumes = pool.path().join("custom");
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            let data = fs::symlink_metadata(volumes.join(entry.file_name()));
            if data.is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
                dir::gone(fs::remove_file(entry.path()), &entry.path())?;
            }
        }
        // This fails while the folder has descriptions.
        let _ = fs::remove_dir(folder);
        Ok(())
    });
    pruned.await
}

/// Deletes the description from an unpacked image. Otherwise, its author could choose the configuration with which a new
/// instance is recovered.
pub(crate) fn remove_foreign(directory: &Path) -> io::Result<()> {
    remove(&directory.join(FILE))
}

fn path(pool: &Pool, volume: &Volume) -> PathBuf {
    match volume {
        Volume::Instance(_) => volume.path(&pool.path()).join(FILE),
        Volume::Custom { custom } => pool.path().join(FOLDER).entry(custom),
    }
}

fn version(path: &Path) -> Option<Version> {
    let found = fs::symlink_metadata(path).ok()?;
    Some(Version { inode: found.ino(), changed: (found.ctime(), found.ctime_nsec()) })
}

fn parse(path: &Path) -> Option<Description> {
    fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?;
    let file = OpenOptions::new().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path);
    let text = io::read_to_string(file.ok()?).ok()?;
    let Id { id } = yaml::from_str(&text).ok()?;
    Some(Description { id, config: yaml::from_str(&text).ok()? })
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_file_name(UNFINISHED);
    remove(&new)?;
    // The configuration can contain secrets.
    let mut file = File::options().write(true).create_new(true).mode(0o400).open(&new)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.inspect_err(|_| drop(fs::remove_file(&new)))?;
    if fs::symlink_metadata(path).is_ok_and(|found| found.is_dir()) {
        remove(path)?;
    }
    fs::rename(new, path)
}

/// Deletes a file, link or directory, if it exists.
fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::Map;

    #[tokio::test]
    async fn a_mount_point_that_has_lost_its_disk_stays_empty() {
        let root = tempfile::tempdir().unwrap();
        let pool = Pool {
            name: "one".parse().unwrap(),
            driver: "dir".to_owned(),
            config: Map::new(),
            root: root.path().to_owned(),
        };
        fs::create_dir_all(pool.path()).unwrap();

        let volume = Volume::custom("default", "data");
        let error = write(&pool, &volume, &Description::default()).await.unwrap_err();
        assert!(matches!(error, Error::Host { action: "find", .. }), "{error}");
        assert_eq!(fs::read_dir(pool.path()).unwrap().count(), 0);
    }
}
