//! The volumes and snapshots that a mounted pool contains, whether the database lists them or not.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base::id::VolumeId;

use super::state::ACCESSES;
use super::volumes::{Volume, block, disk_length, is_temporary};
use super::{Error, Pool, driver};

/// The data under the name of a volume.
#[derive(Clone, Debug)]
pub struct Found {
    pub volume: Volume,
    /// Whether the volume itself is available, and not only its snapshots.
    pub has_files: bool,
    /// The names of the snapshots, sorted.
    pub snapshots: Vec<String>,
}

/// Returns the volumes of a pool, custom ones first. Fails if the pool is not mounted.
pub async fn volumes(pool: &Pool) -> Result<Vec<Found>, Error> {
    ACCESSES.with(pool, |pool, ()| scan(&pool.path())).await
}

/// Returns the ids of the ISO volumes of which a pool has copies. [`volumes`] leaves these out, because they are only a cache.
pub async fn iso_copies(pool: &Pool) -> Result<Vec<VolumeId>, Error> {
    let read = ACCESSES.with(pool, |pool, ()| directories(&pool.path().join("custom")));
    let all = read.await?.into_iter().map(|custom| Volume::Custom { custom });
    Ok(all.filter_map(|volume| volume.copied_iso()).collect())
}

/// Returns a volume that the deletion of a pool would destroy, if there is one. A pool that cannot be read has none, because
/// its creation has failed.
pub async fn endangered(pool: &Pool) -> Option<PathBuf> {
    match driver::of(pool).ok()? {
        // The deletion of such a pool keeps all volumes.
        driver::Kind::CephFs => return None,
        // The start of an incomplete pool could activate a foreign volume group or zpool with its name.
        driver::Kind::Managed(_) => {}
        // A read-only pool does not start, but shows its volumes.
        driver::Kind::Btrfs | driver::Kind::Dir => drop(super::start(pool).await),
    }
    let Found { volume, has_files, .. } = volumes(pool).await.ok()?.pop()?;
    Some(if has_files { volume.path(&pool.path()) } else { volume.snapshots_path(&pool.path()) })
}

/// Returns whether a custom volume has the contents of a block volume.
pub async fn is_block(pool: &Pool, volume: &Volume) -> Result<bool, Error> {
    let path = volume.path(&pool.path());
    let read = ACCESSES.with(pool, move |_, ()| {
        let entries = fs::read_dir(&path).map_err(Error::host("read", &path))?;
        let mut entries = entries.flatten().filter(|entry| entry.file_name() != "lost+found");
        let is_disk = entries.next().is_some_and(|entry| {
            entry.file_name() == block::FILE && entry.file_type().is_ok_and(|kind| kind.is_file())
        });
        Ok(is_disk && entries.next().is_none())
    });
    read.await
}

/// Returns the length of the disk in the volume of an instance, if it has the contents of a virtual machine.
pub async fn machine_disk(pool: &Pool, volume: &Volume) -> Result<Option<u64>, Error> {
    let path = volume.path(&pool.path());
    ACCESSES.with(pool, move |_, ()| Ok(disk_length(&path))).await
}

/// Returns the names of the pools in the daemon's directory for which `is_known` is false. These are the directories with
/// volumes, and the files that are not mounted.
pub fn other_pools(root: &Path, is_known: impl Fn(&str) -> bool) -> Vec<String> {
    let pools = root.join("storage-pools");
    let mut names = directories(&pools).unwrap_or_default();
    names
        .retain(|name| !is_known(name) && scan(&pools.join(name)).is_ok_and(|all| !all.is_empty()));
    let files = fs::read_dir(root.join("disks")).into_iter().flatten().flatten();
    let files =
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".img")?.to_owned()));
    names.extend(files.filter(|name: &String| {
        !is_known(name) && !super::mount::is_mount_point(&pools.join(name))
    }));
    names.sort_unstable();
    names
}

fn scan(pool: &Path) -> Result<Vec<Found>, Error> {
    let custom: fn(String) -> Volume = |custom| Volume::Custom { custom };
    let instance: fn(String) -> Volume = Volume::Instance;
    let mut all = Vec::new();
    for (folder, volume) in [("custom", custom), ("containers", instance)] {
        let names = directories(&pool.join(folder))?;
        let mut found = BTreeMap::from_iter(names.into_iter().map(|name| (name, Vec::new())));
        let folder = pool.join(format!("{folder}-snapshots"));
        for name in directories(&folder)? {
            let mut snapshots = match directories(&folder.join(&name)) {
                // The last snapshot was deleted in the meantime.
                Err(Error::Host { source, .. }) if source.kind() == ErrorKind::NotFound => continue,
                snapshots => snapshots?,
            };
            snapshots.retain(|name| !is_temporary(name));
            if !snapshots.is_empty() {
                found.insert(name, snapshots);
            }
        }
        all.extend(found.into_iter().map(|(name, snapshots)| {
            let volume = volume(name);
            Found { has_files: volume.path(pool).is_dir(), volume, snapshots }
        }));
    }

    all.retain(|found| found.volume.copied_iso().is_none());
    Ok(all)
}

/// Returns the sorted names of the directories in a folder, and of the links that stand for volumes in some pools.
fn directories(folder: &Path) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder).map_err(Error::host("read", folder))? {
        let entry = entry.map_err(Error::host("read", folder))?;
        if entry.file_type().is_ok_and(|kind| kind.is_dir() || kind.is_symlink()) {
            names.extend(entry.file_name().into_string().ok());
        }
    }
    names.sort_unstable();
    Ok(names)
}
