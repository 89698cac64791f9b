//! Storage pools of type `zfs`. A pool is a dataset in a zpool, which is created on a block device or in a file, or
//! exists already.
//!
//! A property marks the datasets that were created for a pool, so that nothing else is ever deleted.

mod zvol;

use std::fs;
use std::path::Path;

use parking_lot::{Mutex, MutexGuard};
use shared_api::config::{Effective, Map, setting};

use super::managed::{Manager, POOL, Source};
use super::{Error, Pool, Resources, device, file};
use base::failpoint::reached;
use base::limits;
use host_system::programs::{Failed, Program};
use zvol::Zvol;

/// The key with the name of the zpool or dataset.
const NAME_KEY: &str = "zfs.pool_name";
/// The property of datasets that were created for a pool.
const PROPERTY: &str = "lxd:pool";

/// The size of the file system with the pool's directory. It only uses the space that it needs.
const POOL_SIZE: &str = "1G";

/// The dataset of a storage pool, which contains its volumes.
pub(super) struct Dataset(pub(super) Pool);

impl Dataset {
    /// Creates a volume whose [state](Self::state) is the present one of another.
    pub(super) fn capture(&self, from: &str, id: &str) -> Result<(), Failed> {
        let _locked = lock();
        self.clone_volume(from, id)?;
        // The deletion of the original would otherwise have to move the snapshot, which fails while it is sent.
        run("zfs", &["promote", &self.volume(id)]).map(drop)
    }

    /// Returns the program that prints the state of a volume, as the changes since that of `base`.
    pub(super) fn send(&self, id: &str, base: Option<&str>) -> Program {
        let base = base.into_iter().flat_map(|base| ["-i".to_owned(), self.state(base)]);
        Program::worker("zfs").arg("send").args(base).arg(self.state(id))
    }

    /// Returns the program that creates a volume from the output of [`Self::send`].
    pub(super) fn receive(&self, id: &str, base: Option<&str>) -> Program {
        let origin = |base| ["-o".to_owned(), format!("origin={}", self.state(base))];
        let receive = Program::worker("zfs").args(["receive", "-u"]);
        receive.args(base.into_iter().flat_map(origin)).arg(self.state(id))
    }

    /// Returns the GUID of the state of a volume, if it has one.
    pub(super) fn guid(&self, id: &str) -> Result<Option<u64>, Failed> {
        number(&self.state(id), "guid")
    }

    /// Returns the bytes that were written to a volume since it had the state of `base`, or `None` if it never had it.
    pub(super) fn written(&self, id: &str, base: &str) -> Result<Option<u64>, Failed> {
        number(&self.volume(id), &format!("written@{}", self.state(base)))
    }

    /// Commits the open transactions of the zpool. A sync of a file system only writes its log.
    pub(super) fn commit(&self) -> Result<(), Failed> {
        run("zpool", &["sync", self.zpool()]).map(drop)
    }

    /// Returns the snapshot with the state of a captured or received volume. It exists as long as the volume, because
    /// snapshots only move when their volume is deleted, or is the original of a capture.
    fn state(&self, id: &str) -> String {
        format!("{}@{id}", self.volume(id))
    }

    /// Creates a volume from a new snapshot of another, which has the id of the new one, and returns the snapshot.
    fn clone_volume(&self, from: &str, id: &str) -> Result<String, Failed> {
        let snapshot = format!("{}@{id}", self.volume(from));
        run("zfs", &["snapshot", &snapshot])?;
        run("zfs", &["clone", &snapshot, &self.volume(id)])?;
        Ok(snapshot)
    }

    /// Returns the snapshot with the id of a volume. After a crash, it can exist without the volume.
    fn find_snapshot(&self, id: &str) -> Result<Option<String>, Failed> {
        if exists(&self.state(id))? {
            return Ok(Some(self.state(id)));
        }
        let list = ["list", "-H", "-t", "snapshot", "-o", "name", "-s", "name", "-r"];
        let all = run("zfs", &[&list[..], &[&self.dataset()]].concat())?;
        let end = format!("@{id}");
        Ok(all.lines().find(|name| name.ends_with(&end)).map(str::to_owned))
    }

    fn zpool(&self) -> &str {
        self.parent().split('/').next().unwrap_or_default()
    }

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

    /// Returns whether a dataset was created for the pool.
    fn is_own(&self, dataset: &str) -> Result<bool, Failed> {
        Ok(exists(dataset)? && property(dataset, PROPERTY)? == self.0.name.as_str())
    }

    /// Destroys the zpool, unless it contains datasets that do not belong to the pool.
    fn destroy_zpool(&self) -> Result<(), Error> {
        let parent = self.parent();
        let dataset = self.dataset();
        let all = run("zfs", &["list", "-H", "-o", "name", "-d", "1", parent])?;
        if all.lines().any(|name| name != parent && name != dataset) {
            return Err(Error::HasOthers(format!("Zpool \"{parent}\"")));
        }

        run("zpool", &["destroy", parent])?;
        Ok(())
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
        let parent = self.parent();
        let dataset = self.dataset();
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
            let import = Program::new("zpool").args(["import", "-N"]);
            let import = match Source::of(&self.0) {
                Source::File => import.arg("-d").arg(file::path(&self.0)),
                Source::Device(_) | Source::Existing(_) => import,
            };
            device::run(import.arg(self.zpool()))?;
        }
        self.expand()
    }

    fn is_suspended(&self) -> bool {
        // Unlike the programs of ZFS, this file does not wait for the zpool.
        let state = fs::read_to_string(format!("/proc/spl/kstat/zfs/{}/state", self.zpool()));
        state.is_ok_and(|state| state.trim() == "SUSPENDED")
    }

    fn expand(&self) -> Result<(), Error> {
        if let Source::File = Source::of(&self.0) {
            let expand = Program::new("zpool").args(["online", "-e", self.parent()]);
            device::run(expand.arg(file::path(&self.0)))?;
        }
        Ok(())
    }

    fn stop(&self) -> Result<(), Error> {
        let exports = Effective::pool(&self.0.config).is_on(setting::pool::ZFS_EXPORT);
        if exports && !matches!(Source::of(&self.0), Source::Existing(_)) {
            when_closed(|| Ok(run("zpool", &["export", self.parent()])?))?;
        }
        Ok(())
    }

    fn delete(&self) -> Result<(), Error> {
        let parent = self.parent();
        let dataset = self.dataset();
        if let Source::Existing(_) = Source::of(&self.0) {
            if self.is_own(&dataset)? {
                when_closed(|| Ok(run("zfs", &["destroy", "-r", &dataset])?))?;
            }
            return Ok(());
        }
        if self.is_own(parent)? {
            // With -P, the names are those of the partitions that ZFS creates on a whole disk.
            let list =
                |options: &[&str]| run("zpool", &[&["list", "-H", "-v", "-L"], options].concat());
            let devices = list(&["-P", parent])?;
            let disks = list(&[parent])?;
            when_closed(|| self.destroy_zpool())?;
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
        let bytes = |name| Ok::<u64, Failed>(property(&self.dataset(), name)?.parse().unwrap_or(0));
        Ok(Resources::of_space(bytes("used")?, bytes("available")?))
    }

    fn flush(&self) -> Result<(), Error> {
        Ok(self.commit()?)
    }

    fn create_volume(&self, id: &str) -> Result<(), Error> {
        if id != POOL {
            run("zfs", &["create", &self.volume(id)])?;
            return Ok(());
        }
        // ZFS cannot exchange links before version 2.2.
        run("zfs", &["create", "-s", "-V", POOL_SIZE, &self.volume(id)])?;

        let zvol = Zvol::open(&self.volume(id))?;
        device::format(&zvol.path)
    }

    fn copy_volume(&self, from: &str, id: &str) -> Result<(), Error> {
        let _locked = lock();
        let snapshot = self.clone_volume(from, id)?;
        // The snapshot disappears with the last volume that needs it.
        run("zfs", &["destroy", "-d", &snapshot])?;
        Ok(())
    }

    fn mount_volume(&self, id: &str, at: &Path) -> Result<(), Error> {
        let volume = self.volume(id);
        let mount = |kind: &str, source: &str| {
            device::run(Program::new("mount").args(["--types", kind, source]).arg(at))
        };

        if id == POOL {
            let zvol = Zvol::open(&volume)?;
            mount("ext4", &zvol.path)?;
        } else {
            mount("zfs", &volume)?;
        }
        Ok(())
    }

    fn delete_volume(&self, id: &str) -> Result<(), Error> {
        let _locked = lock();
        if let Some(snapshot) = self.find_snapshot(id)? {
            run("zfs", &["destroy", "-d", &snapshot])?;
        }
        let volume = self.volume(id);
        if !exists(&volume)? {
            return Ok(());
        }
        // The latest copy takes over the snapshots of this volume.
        let latest_first = ["list", "-H", "-t", "snapshot", "-S", "createtxg", "-d", "1"];
        let clones = [&latest_first[..], &["-o", "clones", &volume]].concat();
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
    LOCK.lock()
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

/// Returns a numeric property, or `None` if it has no value or the dataset is missing.
fn number(dataset: &str, name: &str) -> Result<Option<u64>, Failed> {
    match property(dataset, name) {
        Err(failed) if failed.stderr.contains("does not exist") => Ok(None),
        value => Ok(value?.parse().ok()),
    }
}

/// Repeats an attempt to remove the device of a pool. ZFS rejects it while any program has the device open.
fn when_closed<T>(attempt: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    device::while_busy(limits::ZFS_BUSY_TIMEOUT, attempt, |result| match result {
        Err(Error::Program(failed)) => failed.stderr.contains(" is busy"),
        _ => false,
    })
}

fn run(program: &'static str, arguments: &[&str]) -> Result<String, Failed> {
    device::run(Program::new(program).args(arguments).limit(limits::VOLUME_TIMEOUT))
}
