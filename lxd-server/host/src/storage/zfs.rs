//! Storage pools of type `zfs`. A pool is a dataset in a zpool, which is created on a block device or in a file, or
//! exists already.
//!
//! A property marks the datasets that were created for a pool, so that nothing else is ever deleted.

use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use shared_api::config::{Effective, Map};

use super::managed::{Manager, POOL, Source};
use super::{Error, Pool, Resources, device, file};
use crate::programs::{Failed, Program};
use base::failpoint::reached;
use base::limits;

/// The key with the name of the zpool or dataset.
const NAME_KEY: &str = "zfs.pool_name";
/// The property of datasets that were created for a pool.
const PROPERTY: &str = "lxd:pool";

/// The size of the file system with the pool's directory. It only uses the space that it needs.
const POOL_SIZE: &str = "1G";

/// The dataset of a storage pool, which contains its volumes.
pub(super) struct Dataset(pub(super) Pool);

impl Dataset {
    /// Returns the name of the zpool or of an existing dataset in which the pool's dataset is.
    fn parent(&self) -> &str {
        self.0.get(NAME_KEY).unwrap_or(self.0.name.as_str())
    }

    fn dataset(&self) -> String {
        format!("{}/{}", self.parent(), self.0.name)
    }

    fn volume(&self, id: &str) -> String {
        format!("{}/{id}", self.dataset())
    }

    /// Returns the block device with the pool's directory.
    fn device(&self) -> Result<String, Failed> {
        // udev creates the link.
        run("udevadm", &["settle"])?;
        Ok(format!("/dev/zvol/{}", self.volume(POOL)))
    }

    /// Returns whether a dataset was created for the pool.
    fn is_own(&self, dataset: &str) -> Result<bool, Failed> {
        Ok(exists(dataset)? && property(dataset, PROPERTY)? == self.0.name.as_str())
    }
}

impl Manager for Dataset {
    fn plan(&self) -> Result<Map, Error> {
        Source::plan(&self.0, NAME_KEY)
    }

    fn name_key(&self) -> Option<&'static str> {
        Some(NAME_KEY)
    }

    fn check(&self) -> Result<(), Error> {
        let (parent, dataset) = (self.parent(), self.dataset());
        match (Source::of(&self.0), exists(parent)?) {
            (Source::Existing(_), false) => {
                Err(Error::Missing(format!("zpool or dataset \"{parent}\"")))
            }
            (Source::Existing(_), true) if exists(&dataset)? => {
                Err(Error::Taken(format!("Dataset \"{dataset}\"")))
            }
            (Source::File | Source::Device(_), true) => {
                Err(Error::Taken(format!("Zpool \"{parent}\"")))
            }
            _ => Ok(()),
        }
    }

    fn create(&self) -> Result<(), Error> {
        let mark = format!("{PROPERTY}={}", self.0.name);
        if let Some(device) = Source::create(&self.0)? {
            let create = Program::new("zpool").args(["create", "-m", "none", "-O", &mark]);
            device::run(create.args(["-O", "compression=on", self.parent()]).arg(device))?;
            reached("pool: formatted");
        }
        let options = ["mountpoint=legacy", "acltype=posixacl", "xattr=sa", &mark];
        let options = options.into_iter().flat_map(|option| ["-o", option]);
        let create = Program::new("zfs").arg("create").args(options).arg(self.dataset());
        device::run(create)?;
        Ok(())
    }

    fn start(&self) -> Result<(), Error> {
        if !exists(self.parent())? {
            let name = self.parent().split('/').next().unwrap_or_default();
            let import = Program::new("zpool").args(["import", "-N"]);
            let import = match Source::of(&self.0) {
                Source::File => import.arg("-d").arg(file::path(&self.0)),
                Source::Device(_) | Source::Existing(_) => import,
            };
            device::run(import.arg(name))?;
        }
        self.expand()
    }

    fn expand(&self) -> Result<(), Error> {
        if let Source::File = Source::of(&self.0) {
            let expand = Program::new("zpool").args(["online", "-e", self.parent()]);
            device::run(expand.arg(file::path(&self.0)))?;
        }
        Ok(())
    }

    fn stop(&self) -> Result<(), Error> {
        let exports = Effective::pool(&self.0.config).is_on("zfs.export");
        if exports && !matches!(Source::of(&self.0), Source::Existing(_)) {
            run("zpool", &["export", self.parent()])?;
        }
        Ok(())
    }

    fn delete(&self) -> Result<(), Error> {
        let (parent, dataset) = (self.parent(), self.dataset());
        if let Source::Existing(_) = Source::of(&self.0) {
            if self.is_own(&dataset)? {
                run("zfs", &["destroy", "-r", &dataset])?;
            }
            return Ok(());
        }
        if self.is_own(parent)? {
            let all = run("zfs", &["list", "-H", "-o", "name", "-d", "1", parent])?;
            if all.lines().any(|name| name != parent && name != dataset) {
                return Err(Error::HasOthers(format!("Zpool \"{parent}\"")));
            }
            // With -P, the names are those of the partitions that ZFS creates on a whole disk.
            let list =
                |options: &[&str]| run("zpool", &[&["list", "-H", "-v", "-L"], options].concat());
            let (devices, disks) = (list(&["-P", parent])?, list(&[parent])?);
            run("zpool", &["destroy", parent])?;
            let names = devices.lines().chain(disks.lines());
            for name in names.filter_map(|line| line.split_whitespace().next()) {
                let device = Path::new("/dev").join(name);
                if device::is_block(&device) {
                    device::wipe(&device)?;
                }
            }
        }
        file::delete(&self.0)
    }

    fn resources(&self) -> Result<Resources, Error> {
        let number =
            |name| Ok::<u64, Failed>(property(&self.dataset(), name)?.parse().unwrap_or(0));
        Ok(Resources::of_space(number("used")?, number("available")?))
    }

    fn create_volume(&self, id: &str) -> Result<(), Error> {
        if id != POOL {
            run("zfs", &["create", &self.volume(id)])?;
            return Ok(());
        }
        // ZFS cannot exchange links before version 2.2.
        run("zfs", &["create", "-s", "-V", POOL_SIZE, &self.volume(id)])?;
        device::format(&self.device()?)
    }

    fn copy_volume(&self, from: &str, id: &str) -> Result<(), Error> {
        let _locked = lock();
        let (snapshot, volume) = (format!("{}@{id}", self.volume(from)), self.volume(id));
        run("zfs", &["snapshot", &snapshot])?;
        run("zfs", &["clone", &snapshot, &volume])?;
        // The snapshot disappears with the last volume that needs it.
        run("zfs", &["destroy", "-d", &snapshot])?;
        Ok(())
    }

    fn mount_volume(&self, id: &str, at: &Path) -> Result<(), Error> {
        let mount = match id {
            POOL => Program::new("mount").args(["--types", "ext4"]).arg(self.device()?),
            _ => Program::new("mount").args(["--types", "zfs"]).arg(self.volume(id)),
        };
        device::run(mount.arg(at))?;
        Ok(())
    }

    fn delete_volume(&self, id: &str) -> Result<(), Error> {
        let _locked = lock();
        let volume = self.volume(id);
        if !exists(&volume)? {
            return Ok(());
        }
        // A copy that needs a snapshot of this volume takes it over.
        let clones = ["list", "-H", "-t", "snapshot", "-d", "1", "-o", "clones", &volume];
        while let Some(clone) =
            run("zfs", &clones)?.split([',', '\n']).find(|name| name.contains('/'))
        {
            run("zfs", &["promote", clone.trim()])?;
        }
        run("zfs", &["destroy", "-r", &volume])?;
        Ok(())
    }

    fn limit_volume(&self, id: &str, _: &Path, bytes: Option<u64>) -> Result<(), Error> {
        let limit = bytes.map_or("none".to_owned(), |bytes| bytes.to_string());
        run("zfs", &["set", &format!("refquota={limit}"), &self.volume(id)])?;
        Ok(())
    }
}

/// Waits until no volume is copied or deleted, because both change which volumes depend on each other.
fn lock() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a dataset exists.
fn exists(name: &str) -> Result<bool, Failed> {
    match run("zfs", &["list", "-H", "-o", "name", name]) {
        Ok(_) => Ok(true),
        Err(failed) if failed.stderr.contains("does not exist") => Ok(false),
        Err(failed) => Err(failed),
    }
}

/// Returns a property of a dataset, with sizes in bytes.
fn property(dataset: &str, name: &str) -> Result<String, Failed> {
    let value = run("zfs", &["get", "-H", "-p", "-o", "value", name, dataset])?;
    Ok(value.trim().to_owned())
}

fn run(program: &'static str, arguments: &[&str]) -> Result<String, Failed> {
    device::run(Program::new(program).args(arguments).limit(limits::VOLUME_TIMEOUT))
}
