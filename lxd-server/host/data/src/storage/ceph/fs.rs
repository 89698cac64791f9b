//! Storage pools of type `cephfs`. All members mount the same directory of a Ceph file system, in which each custom volume
//! is a directory with a quota.
//!
//! Each member has a separate directory in `.new`, because it deletes its unfinished volumes when it starts.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use nix::libc::ENOENT;
use rustix::fs::{RenameFlags, XattrFlags};
use shared_api::config::{Effective, Map, setting};
use uuid::Uuid;

use super::{ceph, login, member_id, unless};
use crate::storage::state::Start;
use crate::storage::volumes::{self, NEW};
use crate::storage::{Error, Pool, blocking, device, dir, driver, mount};
use base::limits;
use host_system::programs::Program;

/// The directories that all members share.
const LAYOUT: [&str; 3] = [NEW, "custom", "custom-snapshots"];
/// The prefix of a volume's name while it is exchanged.
const REPLACED: &str = "replaced-";
/// The hidden directory with the snapshots of any directory.
const SNAPSHOTS: &str = ".snap";
/// The prefix of the temporary snapshots from which volumes are copied.
const COPIED: &str = "lxd-copy-";

pub(in crate::storage) fn plan(pool: &Pool) -> Result<Map, Error> {
    driver::require(&pool.driver)?;
    dir::check_free(pool)?;
    let planned = Pool { config: super::plan(pool, "cephfs.path", None)?, ..pool.clone() };
    let (name, _) = source(&planned);
    match unless(ENOENT, ceph(pool, &["fs", "get", name]))? {
        Some(_) => Ok(planned.config),
        None => Err(Error::Missing(format!("Ceph file system \"{name}\""))),
    }
}

pub(in crate::storage) fn create(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    let (name, directory) = source(pool);
    dir::make(&pool.root.join("storage-pools"), dir::MODE)?;
    // The user may only have access to this directory, if it exists.
    if attach(pool, directory).is_err() {
        attach(pool, "")?;
        let created = fs::create_dir_all(path.join(directory));
        mount::unmount(&path).and(created.map_err(Error::host("create", Path::new(directory))))?;
        attach(pool, directory)?;
    }
    if !entries(&path, "")?.is_empty() && !path.join(NEW).exists() {
        return Err(Error::SourceNotEmpty(format!("{name}/{directory}")));
    }
    LAYOUT.iter().try_for_each(|name| dir::make(&path.join(name), 0o700))?;
    dir::make(&unfinished(pool), 0o700)
}

/// Mounts the pool, and rolls back exchanges that a crash has interrupted.
pub(in crate::storage) fn start(pool: &Pool, start: Start) -> Result<(), Error> {
    if !mount::is_mount_point(&pool.path()) {
        attach(pool, source(pool).1)?;
    }
    if start == Start::Repeated {
        return Ok(());
    }
    // The start must not succeed with cached files while the cluster does not respond.
    mount::resources(&pool.path())?;
    for (name, replaced) in entries(&unfinished(pool), REPLACED)? {
        let volume = pool.path().join("custom").join(name);
        if !volume.exists() {
            fs::rename(&replaced, volume).map_err(Error::host("move", &replaced))?;
        }
    }
    Ok(())
}

/// Deletes the unfinished volumes of this member. The last member also deletes the shared directories, if they are empty.
pub(in crate::storage) fn delete(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    // This fails if the pool could not be created, which must not prevent its deletion.
    if start(pool, Start::First).is_ok() {
        entries(&unfinished(pool), "")?.iter().try_for_each(|(_, path)| delete_volume(path))?;
        delete_volume(&unfinished(pool))?;
        let _ = LAYOUT.iter().try_for_each(|name| fs::remove_dir(path.join(name)));
    }
    mount::unmount(&path)?;
    dir::gone(fs::remove_dir(&path), &path)
}

/// Returns the directory with the unfinished volumes of this member.
pub(in crate::storage) fn unfinished(pool: &Pool) -> PathBuf {
    pool.path().join(NEW).join(member_id(pool))
}

/// Copies a volume from a temporary snapshot, because the instances of other members are not paused.
pub(in crate::storage) async fn copy_volume(from: &Path, to: &Path) -> Result<(), Error> {
    let snapshot = from.join(SNAPSHOTS).join(format!("{COPIED}{}", Uuid::new_v4().simple()));
    tokio::fs::create_dir(&snapshot).await.map_err(Error::host("create", &snapshot))?;
    let copied = volumes::dir::copy(&snapshot, to).await;
    let from = from.to_owned();
    copied.and(blocking(move || delete_snapshots(&from)).await)
}

/// Deletes a volume, if it exists.
pub(in crate::storage) fn delete_volume(path: &Path) -> Result<(), Error> {
    if path.exists() {
        delete_snapshots(path)?;
    }
    dir::gone(fs::remove_dir_all(path), path)
}

/// Sets or removes the quota of a volume.
pub(in crate::storage) fn limit_volume(path: &Path, bytes: Option<u64>) -> Result<(), Error> {
    Error::check_size(volume_usage(path)?, bytes)?;
    let quota = bytes.unwrap_or(0).to_string();
    rustix::fs::setxattr(path, "ceph.quota.max_bytes", quota.as_bytes(), XattrFlags::empty())
        .map_err(|errno| Error::host("set the quota of", path)(errno.into()))
}

/// Returns the size of a volume's files in bytes, which Ceph updates with a delay of some seconds.
pub(in crate::storage) fn volume_usage(path: &Path) -> Result<u64, Error> {
    let mut digits = [0u8; 32];
    let length = rustix::fs::getxattr(path, "ceph.dir.rbytes", &mut digits[..])
        .map_err(|errno| Error::host("measure", path)(errno.into()))?;
    serde_json::from_slice(&digits[..length]).map_err(Error::Output)
}

/// Returns whether a directory is in a Ceph file system.
pub(in crate::storage) fn contains(path: &Path) -> bool {
    const MAGIC: rustix::fs::FsWord = 0x00c3_6400;
    rustix::fs::statfs(path).is_ok_and(|found| found.f_type == MAGIC)
}

/// Replaces renameat2(2), whose flags the file system does not support. In an exchange, `from` is an unfinished volume.
pub(in crate::storage) fn rename(from: &Path, to: &Path, flags: RenameFlags) -> io::Result<()> {
    if flags != RenameFlags::EXCHANGE {
        return if to.exists() {
            Err(ErrorKind::AlreadyExists.into())
        } else {
            fs::rename(from, to)
        };
    }
    let name = to.file_name().unwrap_or_default().display();
    let replaced = from.with_file_name(format!("{REPLACED}{name}"));
    fs::rename(to, &replaced)?;
    let moved = fs::rename(from, to);
    fs::rename(&replaced, if moved.is_ok() { from } else { to }).and(moved)
}

/// Returns the name of the file system and the relative path in it.
fn source(pool: &Pool) -> (&str, &str) {
    let source = pool.get("source").unwrap_or_default();
    source.split_once('/').map_or((source, ""), |(name, path)| (name, path.trim_matches('/')))
}

/// Mounts a directory of the file system as the pool's directory.
fn attach(pool: &Pool, directory: &str) -> Result<(), Error> {
    let (cluster, user) = login(pool);
    let (name, _) = source(pool);
    // The kernel rejects a second mount of the cluster whose cache has the same name.
    let is_cached = Effective::pool(&pool.config).is_on(setting::pool::CEPHFS_FSCACHE);
    let cache = if is_cached { format!(",fsc={}", member_id(pool)) } else { String::new() };
    let timeout = limits::CEPH_TIMEOUT.as_secs();
    // Ceph evicts hosts that were unreachable for some minutes. By default, their mounts never work again.
    let options = format!(
        "name={user},conf=/etc/ceph/{cluster}.conf,mds_namespace={name},mount_timeout={timeout},\
         recover_session=clean{cache}"
    );
    dir::make(&pool.path(), dir::MODE)?;
    let mount = Program::new("mount.ceph").arg(format!(":/{directory}")).arg(pool.path());
    device::run(mount.args(["-o", &options]))?;
    Ok(())
}

/// Deletes the temporary snapshots of a volume, including those that a crash has left.
fn delete_snapshots(volume: &Path) -> Result<(), Error> {
    let snapshots = entries(&volume.join(SNAPSHOTS), COPIED)?;
    snapshots.iter().try_for_each(|(_, path)| dir::gone(fs::remove_dir(path), path))
}

/// Returns the entries of a directory whose names have a prefix, as the rest of the name and the path.
fn entries(directory: &Path, prefix: &str) -> Result<Vec<(String, PathBuf)>, Error> {
    let all = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let matching = |entry: &fs::DirEntry| {
        Some((entry.file_name().to_string_lossy().strip_prefix(prefix)?.to_owned(), entry.path()))
    };
    Ok(all.map_err(Error::host("read", directory))?.iter().filter_map(matching).collect())
}
