//! The code of each storage driver, chosen by its name. Its capabilities are in [`shared_api::config::pool::DRIVERS`].

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use shared_api::config::Map;
use shared_api::config::pool::capabilities;
use tokio::runtime::Handle;
use tokio::sync::OnceCell;

use super::managed::{self, Managed, NewManager};
use super::state::Start;
use super::{Error, Pool, Resources, blocking, btrfs, ceph, dir, lvm, mount, volumes, zfs};
use host_system::programs::Program;

/// A driver that works on this host, as `GET /1.0` lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Driver {
    /// The name, as in the key `driver` of pools.
    pub name: &'static str,
    /// The version of the driver or its tools.
    pub version: String,
    /// Whether its pools are shared by all members.
    pub remote: bool,
}

/// Returns the drivers that work on this host. The result of the first call is cached.
pub async fn supported() -> &'static [Driver] {
    static SUPPORTED: OnceCell<Vec<Driver>> = OnceCell::const_new();
    let found = SUPPORTED.get_or_init(|| async {
        let driver = |name, version| Driver { name, version, remote: capabilities(name).is_remote };
        let dir = driver("dir", "1".to_owned());
        let (btrfs, rbd, cephfs, lvm, zfs) = tokio::join!(
            btrfs_version(),
            ceph::version("rbd"),
            ceph::version("ceph"),
            lvm_version(),
            zfs_version()
        );
        let others =
            [("btrfs", btrfs), ("ceph", rbd), ("cephfs", cephfs), ("lvm", lvm), ("zfs", zfs)]
                .into_iter();
        let others = others.filter_map(|(name, version)| Some(driver(name, version?)));
        std::iter::once(dir).chain(others).collect()
    });
    found.await
}

/// Returns an error if a driver does not work on this host. Blocks, so it must run in a blocking task.
pub(super) fn require(name: &str) -> Result<(), Error> {
    let supported = Handle::current().block_on(supported());
    let is_supported = supported.iter().any(|driver| driver.name == name);
    if is_supported { Ok(()) } else { Err(Error::NotOnHost(name.to_owned())) }
}

/// The supported drivers.
pub(super) enum Kind {
    Btrfs,
    CephFs,
    Dir,
    /// A volume manager.
    Managed(Arc<Managed>),
}

/// Returns the driver of a pool.
pub(super) fn of(pool: &Pool) -> Result<Kind, Error> {
    let managed = |new: NewManager| Ok(Kind::Managed(Arc::new(Managed::new(pool, new))));
    match pool.driver.as_str() {
        "btrfs" => Ok(Kind::Btrfs),
        "dir" => Ok(Kind::Dir),
        "cephfs" => Ok(Kind::CephFs),
        "ceph" => managed(|pool| Box::new(ceph::rbd::Images(pool))),
        "lvm" => managed(|pool| Box::new(lvm::ThinPool(pool))),
        "zfs" => managed(|pool| Box::new(zfs::Dataset(pool))),
        _ => Err(Error::UnknownDriver),
    }
}

impl Kind {
    pub(super) fn plan(&self, pool: &Pool) -> Result<Map, Error> {
        match self {
            Self::Btrfs => btrfs::plan(pool),
            Self::CephFs => ceph::fs::plan(pool),
            Self::Dir => dir::plan(pool),
            Self::Managed(managed) => managed.plan(),
        }
    }

    pub(super) fn create(&self, pool: &Pool) -> Result<(), Error> {
        match self {
            Self::Btrfs => btrfs::create(pool),
            Self::CephFs => ceph::fs::create(pool),
            Self::Dir => dir::create(pool),
            Self::Managed(managed) => managed.create(),
        }
    }

    pub(super) fn start(&self, pool: &Pool, start: Start) -> Result<(), Error> {
        match self {
            Self::Btrfs => btrfs::start(pool),
            Self::CephFs => ceph::fs::start(pool, start),
            Self::Dir => dir::start(pool),
            Self::Managed(managed) => managed.start(start),
        }
    }

    pub(super) fn stop(&self, pool: &Pool) -> Result<(), Error> {
        match self {
            Self::Btrfs => btrfs::stop(pool),
            Self::CephFs => mount::unmount(&pool.path()),
            Self::Dir => dir::stop(pool),
            Self::Managed(managed) => managed.stop(),
        }
    }

    pub(super) fn delete(&self, pool: &Pool) -> Result<(), Error> {
        match self {
            Self::Btrfs => btrfs::delete(pool),
            Self::CephFs => ceph::fs::delete(pool),
            Self::Dir => dir::delete(pool),
            Self::Managed(managed) => managed.delete(),
        }
    }

    /// Returns the source of a local pool that is a directory, and not a separate file system.
    pub(super) fn directory(&self, pool: &Pool) -> Option<PathBuf> {
        match self {
            Self::Btrfs if btrfs::is_file_system(pool) => None,
            Self::Btrfs | Self::Dir => {
                Some(dir::external_source(pool).unwrap_or_else(|| pool.path()))
            }
            Self::CephFs | Self::Managed(_) => None,
        }
    }

    /// Frees the mount point of a failed pool, unless the operator has mounted its disk there.
    pub(super) fn release(&self, pool: &Pool) -> Result<(), Error> {
        let path = pool.path();
        if self.directory(pool).as_ref() != Some(&path) {
            mount::detach(&path)?;
        }

        // Only an empty directory is removed.
        let _ = fs::remove_dir(path);
        Ok(())
    }

    pub(super) fn resources(&self, pool: &Pool) -> Result<Resources, Error> {
        match self {
            Self::Btrfs | Self::CephFs | Self::Dir => mount::resources(&pool.path()),
            Self::Managed(managed) => managed.resources(),
        }
    }

    /// Writes a new volume to disk.
    pub(super) async fn flush_volume(&self, path: &Path) -> Result<(), Error> {
        match self {
            Self::Btrfs | Self::Dir => volumes::flush::tree(path).await,
            Self::CephFs | Self::Managed(_) => self.flush_file_system(path).await,
        }
    }

    /// Writes the file system of a volume to disk. After few changes, that is faster than a visit of each file.
    pub(super) async fn flush_file_system(&self, path: &Path) -> Result<(), Error> {
        at(path, volumes::flush::file_system).await?;

        match self {
            Self::Btrfs | Self::CephFs | Self::Dir => Ok(()),
            Self::Managed(managed) => run(managed, path, |managed, _| managed.flush()).await,
        }
    }

    /// Creates an empty volume.
    pub(super) async fn create_volume(&self, path: &Path) -> Result<(), Error> {
        match self {
            Self::Btrfs => volumes::btrfs::create(path).await,
            Self::CephFs | Self::Dir => volumes::dir::create(path),
            Self::Managed(managed) => {
                run(managed, path, |managed, path| managed.create_volume(path, None)).await
            }
        }
    }

    /// Returns whether a copy reaches the disk in the step that creates it, so that it is complete or missing after a crash.
    pub(super) fn copies_at_once(&self) -> bool {
        matches!(self, Self::Btrfs)
    }

    /// Returns whether a copy has the files of one moment, even if the original is in use.
    pub(super) fn copies_consistently(&self) -> bool {
        !matches!(self, Self::Dir)
    }

    /// Copies a volume or snapshot to a new volume.
    pub(super) async fn copy_volume(&self, from: &Path, to: &Path) -> Result<(), Error> {
        match self {
            Self::Btrfs => volumes::btrfs::copy(from, to).await,
            Self::CephFs => ceph::fs::copy_volume(from, to).await,
            Self::Dir => volumes::dir::copy(from, to).await,
            Self::Managed(_) => self.clone_volume(managed::volume(from)?.0, to).await,
        }
    }

    /// Copies the volume with this id in a volume manager to a new volume.
    pub(super) async fn clone_volume(&self, id: String, to: &Path) -> Result<(), Error> {
        let Self::Managed(managed) = self else { return Err(Error::UnknownDriver) };
        run(managed, to, move |managed, to| managed.create_volume(to, Some(&id))).await
    }

    /// Makes a snapshot or an image read-only, or writable before it is deleted, if the driver requires that.
    pub(super) async fn protect_volume(&self, path: &Path, read_only: bool) -> Result<(), Error> {
        match self {
            Self::Btrfs => volumes::btrfs::protect(path, read_only).await,
            Self::Managed(managed) if read_only => {
                run(managed, path, Managed::unmount_volume).await
            }
            Self::CephFs | Self::Dir | Self::Managed(_) => Ok(()),
        }
    }

    /// Deletes a volume, if it exists.
    pub(super) async fn delete_volume(&self, path: &Path) -> Result<(), Error> {
        match self {
            Self::Btrfs => volumes::btrfs::delete(path).await,
            Self::CephFs => at(path, ceph::fs::delete_volume).await,
            Self::Dir => volumes::dir::delete(path).await,
            Self::Managed(managed) => run(managed, path, Managed::delete_volume).await,
        }
    }

    pub(super) async fn limit_volume(
        &self,
        pool: &Pool,
        path: &Path,
        bytes: Option<u64>,
    ) -> Result<(), Error> {
        match self {
            Self::Btrfs => volumes::btrfs::limit(pool, path, bytes).await,
            Self::CephFs => at(path, move |path| ceph::fs::limit_volume(path, bytes)).await,
            Self::Dir => at(path, move |path| volumes::dir::limit(path, bytes)).await,
            Self::Managed(managed) => {
                run(managed, path, move |managed, path| managed.limit_volume(path, bytes)).await
            }
        }
    }

    pub(super) async fn volume_usage(&self, path: &Path) -> Result<Option<u64>, Error> {
        match self {
            Self::Btrfs => volumes::btrfs::usage(path).await,
            Self::CephFs => at(path, ceph::fs::volume_usage).await.map(Some),
            Self::Dir => at(path, volumes::dir::usage).await,
            Self::Managed(managed) => run(managed, path, Managed::volume_usage).await.map(Some),
        }
    }
}

/// Runs a function of a volume manager in a blocking task.
async fn run<T: Send + 'static>(
    managed: &Arc<Managed>,
    path: &Path,
    work: impl FnOnce(&Managed, &Path) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let managed = Arc::clone(managed);
    at(path, move |path| work(&managed, path)).await
}

/// Runs a function of a volume in a blocking task.
async fn at<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let path = path.to_owned();
    blocking(move || work(&path)).await
}

/// Returns the version of LVM, if it is installed and the kernel supports thin pools.
async fn lvm_version() -> Option<String> {
    let printed = Program::new("lvm").arg("version").run().await.ok()?;
    Program::new("thin_check").arg("--version").run().await.ok()?;
    Program::new("modprobe").arg("dm-thin-pool").run().await.ok()?;
    // For example "LVM version:     2.03.16(2) (2022-05-18)".
    let version = printed.lines().find_map(|line| line.trim().strip_prefix("LVM version:"))?;
    version.split_whitespace().next().map(str::to_owned)
}

/// Returns the version of the kernel's ZFS module, if it can be loaded and the tools are installed.
async fn zfs_version() -> Option<String> {
    Program::new("zfs").arg("version").run().await.ok()?;
    Program::new("modprobe").arg("zfs").run().await.ok()?;
    let version = fs::read_to_string("/sys/module/zfs/version").ok()?;
    Some(version.trim().to_owned())
}

/// Returns the version of the btrfs tools, if they are installed and the kernel supports btrfs.
async fn btrfs_version() -> Option<String> {
    let printed = Program::new("btrfs").arg("version").run().await.ok()?;
    Program::new("mkfs.btrfs").arg("--version").run().await.ok()?;
    if !kernel_has_btrfs() {
        Program::new("modprobe").arg("btrfs").run().await.ok()?;
    }
    let version = printed.split_whitespace().last()?.trim_start_matches('v').to_owned();
    kernel_has_btrfs().then_some(version)
}

fn kernel_has_btrfs() -> bool {
    let supported = fs::read_to_string("/proc/filesystems").unwrap_or_default();
    supported.split_whitespace().any(|name| name == "btrfs")
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::pool::DRIVERS;

    fn named(driver: &str) -> Result<Kind, Error> {
        of(&Pool::for_test("one", driver, "/lxd"))
    }

    #[test]
    fn every_driver_in_the_table_has_matching_code() {
        for driver in DRIVERS {
            let kind = named(driver.name).unwrap();
            let can = driver.capabilities;
            assert_eq!(matches!(kind, Kind::Btrfs), can.has_subvolumes, "{}", driver.name);
            assert_eq!(matches!(kind, Kind::CephFs), can.shares_volumes, "{}", driver.name);
        }
        assert!(matches!(named("nosuch"), Err(Error::UnknownDriver)));
    }

    #[test]
    fn each_volume_manager_has_its_own_key_for_recovery() {
        for (driver, key) in
            [("ceph", None), ("lvm", Some("lvm.vg_name")), ("zfs", Some("zfs.pool_name"))]
        {
            let Ok(Kind::Managed(managed)) = named(driver) else { panic!("{driver}") };
            assert_eq!(managed.name_key(), key);
        }
    }
}
