//! Checks whether the disk of a local pool is present and works.
//!
//! The checks write no files, so a full pool passes them, and they do not wait for the files of instances. A file system
//! whose writes fail becomes read-only or shuts down.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{Access, Advice};
use rustix::io::Errno;

use super::driver::{self, Kind};
use super::state::{self, ACCESSES, PROBES};
use super::{Error, Pool, file, identity, mount};
use base::limits;

/// Pause between two queries of a volume manager that works, because a query can start a program.
const MANAGER_INTERVAL: Duration = Duration::from_secs(10);

/// The reason why the disk of a pool has failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("The disk at {0:?} is missing or empty")]
    Empty(PathBuf),
    #[error("The disk at {0:?} belongs to another storage pool, or was replaced")]
    Exchanged(PathBuf),
    #[error("The disk at {0:?} is read-only")]
    ReadOnly(PathBuf),
    #[error("The disk at {0:?} fails: {1}")]
    Erroring(PathBuf, io::Error),
    #[error("The disk at {0:?} does not respond")]
    Hanging(PathBuf),
}

/// Checks a mounted pool, possibly from the caches of the kernel.
pub async fn verify(pool: &Pool) -> Result<(), Error> {
    if pool.capabilities().is_remote {
        return Ok(());
    }

    ACCESSES.with(pool, |pool, ()| check(pool, &pool.path())).await
}

/// Checks a mounted local pool by reading from its disk. Only [`Error::Disk`] means that the pool has failed.
///
/// A disk that hangs blocks one thread, however often it is probed.
pub async fn probe(pool: &Pool) -> Result<(), Error> {
    let hangs = state::hangs(pool).await;
    if PROBES.is_free(pool).await && !is_suspended(pool) {
        hangs.send_replace(false);
    }

    tokio::select! {
        biased;
        () = time_out(pool) => {
            hangs.send_replace(true);
            Err(Failure::Hanging(pool.path()).into())
        }
        probed = PROBES.with(pool, |pool, passed| {
            read_disk(pool)?;
            ask_manager(pool, passed)
        }) => probed,
    }
}

/// Returns an error if a directory does not contain this pool, or its disk has failed.
pub(super) fn check(pool: &Pool, directory: &Path) -> Result<(), Error> {
    if pool.capabilities().is_remote {
        return Ok(());
    }

    let is_thin = matches!(driver::of(pool)?, Kind::Managed(_));
    match check_directory(pool, directory) {
        // The directory is on a thin volume, whose ext4 also becomes read-only when the pool is full.
        // Probes ask the volume manager instead.
        Err(Error::Disk(Failure::ReadOnly(_))) if is_thin => Ok(()),
        checked => checked,
    }
}

/// Waits for a probe in progress, whose open file would prevent an unmount.
pub(super) async fn await_probe(pool: &Pool) -> Result<(), Error> {
    PROBES.with(pool, |_, _| Ok(())).await
}

/// Returns an error unless a directory contains this pool and accepts writes.
fn check_directory(pool: &Pool, directory: &Path) -> Result<(), Error> {
    let failed = |error| classify(directory, error);
    for folder in ["containers", "custom"] {
        fs::metadata(directory.join(folder)).map_err(failed)?;
    }

    let Some(recorded) = identity::recorded(pool)? else {
        return rustix::fs::access(directory, Access::WRITE_OK)
            .map_err(|errno| failed(errno.into()));
    };
    match identity::on_disk(directory).map_err(failed)? {
        Some(found) if found == recorded => {}
        Some(_) => return Err(Failure::Exchanged(directory.to_owned()).into()),
        None => return Err(Failure::Empty(directory.to_owned()).into()),
    }

    // After an error, ext4 rejects this although the flags of its mount still allow writes.
    File::options().write(true).open(directory.join(identity::FILE)).map(drop).map_err(failed)
}

fn read_disk(pool: &Pool) -> Result<(), Error> {
    let path = pool.path();
    let driver = driver::of(pool)?;

    // A mount keeps serving a source that was unmounted or deleted, but only until the host restarts.
    if let Some(source) = driver.directory(pool).filter(|source| !mount::is_bound(source, &path)) {
        return Err(Failure::Empty(source).into());
    }
    let image = file::path(pool);
    if pool.get("source").is_some_and(|source| Path::new(source) == image) {
        fs::metadata(&image).map_err(|error| classify(&image, error))?;
    }

    // The check reports a file that cannot be opened.
    if let Ok(file) = File::open(path.join(identity::FILE)) {
        let _ = rustix::fs::fadvise(&file, 0, None, Advice::DontNeed);
    }
    check(pool, &path)
}

/// Returns an error if the volume manager of a pool rejects writes. `passed` is the time of the last successful query.
fn ask_manager(pool: &Pool, passed: &mut Option<Instant>) -> Result<(), Error> {
    if passed.is_some_and(|time| time.elapsed() < MANAGER_INTERVAL) {
        return Ok(());
    }
    if matches!(driver::of(pool)?, Kind::Managed(managed) if managed.rejects_writes()) {
        return Err(Failure::ReadOnly(pool.path()).into());
    }

    *passed = Some(Instant::now());
    Ok(())
}

fn is_suspended(pool: &Pool) -> bool {
    matches!(driver::of(pool), Ok(Kind::Managed(managed)) if managed.is_suspended())
}

/// Distinguishes the failures of a disk from a lack of resources.
fn classify(path: &Path, error: io::Error) -> Error {
    match Errno::from_io_error(&error) {
        Some(Errno::NOENT | Errno::NOTDIR) => Failure::Empty(path.to_owned()).into(),
        Some(Errno::ROFS) => Failure::ReadOnly(path.to_owned()).into(),
        Some(Errno::NOSPC | Errno::DQUOT | Errno::NOMEM | Errno::MFILE | Errno::NFILE) | None => {
            Error::host("check", path)(error)
        }
        Some(_) => Failure::Erroring(path.to_owned(), error).into(),
    }
}

/// Waits until a probe counts as hanging. Counting the seconds excludes a time in which the whole daemon was paused.
async fn time_out(pool: &Pool) {
    for _ in 0..limits::POOL_TIMEOUT.as_secs() {
        // The probe's own read can cause the suspension, and then never returns.
        if is_suspended(pool) {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage;

    #[test]
    fn a_lack_of_resources_is_no_failure_of_the_disk() {
        let fails = |errno: Errno| matches!(classify(Path::new("/"), errno.into()), Error::Disk(_));
        assert!([Errno::IO, Errno::ROFS, Errno::NOENT, Errno::STALE].into_iter().all(fails));
        assert!(![Errno::NOSPC, Errno::DQUOT, Errno::NOMEM, Errno::MFILE].into_iter().any(fails));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_disk_is_awaited_and_a_hanging_one_releases_its_users() {
        let root = tempfile::tempdir().unwrap();
        let pool = Pool::for_test("one", "dir", root.path());
        storage::create(&pool).await.unwrap();

        // The locks stand for threads that wait for the disk.
        let slow = PROBES.lock(&pool).await;
        let respond = async {
            for _ in 0..limits::POOL_TIMEOUT.as_secs() / 2 {
                tokio::time::advance(Duration::from_secs(1)).await;
            }
            drop(slow);
        };
        tokio::join!(probe(&pool), respond).0.unwrap();

        let stuck = (PROBES.lock(&pool).await, ACCESSES.lock(&pool).await);
        let results = tokio::join!(probe(&pool), verify(&pool));
        for result in [results.0, results.1, storage::start(&pool).await] {
            assert!(matches!(result, Err(Error::Disk(Failure::Hanging(_)))), "{result:?}");
        }

        drop(stuck);
        probe(&pool).await.unwrap();
        storage::start(&pool).await.unwrap();
    }
}
