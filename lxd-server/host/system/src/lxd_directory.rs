//! The data directory of a stopped LXD, which is only read.

use super::programs::Program;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// An open data directory of LXD.
pub struct LxdDirectory {
    pub path: PathBuf,
    /// A directory in memory that only this process sees.
    pub scratch: PathBuf,
    /// The data directory of this daemon.
    own: PathBuf,
}

impl LxdDirectory {
    /// Opens a directory. `own` is the data directory of this daemon.
    ///
    /// The process must not have threads yet. It enters a new mount namespace, so that no mount, loop device or
    /// temporary file remains if it is killed.
    pub fn open(path: &Path, own: &Path) -> io::Result<Self> {
        let path = path.canonicalize()?;
        let own = own.canonicalize().map_err(|_| io::Error::other("Start this daemon first"))?;
        let database = path.join("database/global");
        if !database.try_exists()? {
            return Err(io::Error::other("It is not a data directory of LXD"));
        }
        // LXD closes the segments of its log and writes db.bin when it ends.
        for entry in fs::read_dir(database)? {
            if entry?.file_name().to_string_lossy().starts_with("open-") {
                return Err(io::Error::other(
                    "LXD still runs or has crashed. Start it if necessary, and stop it with its \"lxd shutdown\"",
                ));
            }
        }
        let scratch = own.join("backups");
        let none = None::<&str>;
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
        mount(Some("tmpfs"), &scratch, Some("tmpfs"), MsFlags::empty(), Some("mode=700"))?;
        Ok(Self { path, scratch, own })
    }

    /// Returns whether LXD was a member of a cluster.
    pub fn is_clustered(&self) -> bool {
        self.path.join("cluster.crt").exists()
    }

    /// Returns a copy of the global database, because SQLite changes the files that it opens.
    pub fn copy_database(&self) -> io::Result<PathBuf> {
        for name in ["db.bin", "db.bin-wal"] {
            fs::copy(self.path.join("database/global").join(name), self.scratch.join(name))?;
        }
        Ok(self.scratch.join("db.bin"))
    }

    /// Returns the directory with the volumes of a storage pool. A btrfs file system is mounted read-only.
    pub async fn open_pool(&self, name: &str, driver: &str, source: &str) -> io::Result<PathBuf> {
        if !shared_api::config::pool::capabilities(driver).is_importable {
            return Err(io::Error::other("Only pools of type dir and btrfs can be read"));
        }
        // If LXD's directory was moved away, its former paths belong to this daemon.
        let external = Path::new(source).canonicalize().ok();
        let external = external.filter(|path| !path.starts_with(&self.own));
        let inside = self.path.join("storage-pools").join(name);
        let mut places = [&inside].into_iter().chain(&external);
        if let Some(found) = places.find(|place| place.join("containers").is_dir()) {
            return Ok(found.clone());
        }
        let file = self.path.join(format!("disks/{name}.img"));
        let device = match &external {
            _ if file.exists() => file,
            Some(device) if !device.is_dir() => device.clone(),
            _ if !source.starts_with('/') => format!("UUID={source}").into(),
            _ => return Err(io::Error::other(format!("{source} is missing or empty"))),
        };
        let target = self.scratch.join("pools").join(name);
        fs::create_dir_all(&target)?;
        let mount = Program::new("mount").args(["--types", "btrfs", "--read-only"]);
        mount.arg(device).arg(&target).run().await.map_err(io::Error::other)?;
        Ok(target)
    }

    /// Returns the IPv4 addresses that LXD has leased, by MAC address.
    pub fn leases(&self) -> BTreeMap<String, String> {
        let mut leases = BTreeMap::new();
        for network in fs::read_dir(self.path.join("networks")).into_iter().flatten().flatten() {
            let text = fs::read_to_string(network.path().join("dnsmasq.leases"));
            for line in text.unwrap_or_default().lines() {
                let mut words = line.split(' ').skip(1).map(str::to_owned);
                leases.extend(words.next().zip(words.next()));
            }
        }
        leases
    }
}

/// Returns whether an instance of LXD runs on this host, by the socket of its monitor. `name` is that of its volume.
pub fn is_running(name: &str) -> bool {
    let sockets = fs::read("/proc/net/unix").unwrap_or_default();
    let sockets = String::from_utf8_lossy(&sockets);
    sockets.contains(&format!("/containers/{name}/command"))
        || sockets.contains(&format!("/{name}/qemu.monitor"))
}
