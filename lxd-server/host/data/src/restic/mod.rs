//! Repositories of the program `restic`, from its release 0.14.
//!
//! Every process is a worker. Reads take no lock, and only [`Repository::create`] creates a repository.

mod check;
mod command;
mod damage;
mod disks;
mod error;
mod files;
mod location;
mod messages;
mod overlays;
mod problems;
mod restore;
mod run;
mod store;

pub use check::DataSubset;
pub use damage::{Damage, Findings};
pub use disks::supports_pieces;
pub use error::Error;
pub use location::{check_url, is_directory};
pub use overlays::Overlay;
pub(crate) use problems::Problems;
pub use store::{NewSnapshot, Stored, Tree};

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde::Deserialize;
use shared_api::backups::Secrets;

use run::Run;

/// The time in which a repository must open.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for which a prune may read nothing, because it deletes files.
const PRUNE_IDLE_TIMEOUT: Duration = Duration::from_secs(1800);
/// The ids on one command line.
const IDS_MAX: usize = 5000;

/// A repository with the settings of this host for it.
#[derive(Clone, Debug, Default)]
pub struct Repository {
    /// The location, which [`check_url`] accepts.
    pub url: String,
    pub secrets: Secrets,
    /// The region of an S3 bucket, or empty.
    pub region: String,
    /// The certificates that an HTTPS server is verified with instead of those of the host, as PEM, or empty.
    pub ca: String,
    /// The limit of each process in bytes per second.
    pub upload: Option<u64>,
    /// The limit of each process in bytes per second.
    pub download: Option<u64>,
    /// The absolute path of a private directory for the cache, the keys of SSH servers and scratch files.
    pub directory: PathBuf,
    /// The holder that locks name, with at most 64 bytes.
    pub hostname: String,
    pub findings: Findings,
}

/// A snapshot in a repository.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Snapshot {
    pub id: String,
    pub time: Timestamp,
    #[serde(default)]
    pub tags: Vec<String>,
}

#[derive(Deserialize)]
struct Config {
    id: String,
}

#[derive(Deserialize)]
struct Lock {
    #[serde(default)]
    hostname: String,
}

/// Deletes the scratch files that an earlier run of the daemon has left in a [`Repository::directory`].
pub fn clean(directory: &Path) {
    // The directory only exists after the first use of a repository.
    let _ = fs::remove_dir_all(directory.join(command::SCRATCH));
}

impl Repository {
    /// Checks the location and the password, and returns the id of the repository.
    pub async fn open(&self) -> Result<String, Error> {
        let run = Run::reading(self, ["cat", "config"]);
        let config = tokio::time::timeout(OPEN_TIMEOUT, run.json::<Config>()).await;
        Ok(config.map_err(|_| Error::NoResponse(OPEN_TIMEOUT))??.id)
    }

    /// Creates the repository with compression, and returns its id.
    pub async fn create(&self) -> Result<String, Error> {
        Run::writing(self, ["init", "--repository-version=2"]).finish().await?;
        self.open().await
    }

    /// Returns the snapshots that have all of these tags, oldest first.
    pub async fn snapshots(&self, tags: &[String]) -> Result<Vec<Snapshot>, Error> {
        let filter = (!tags.is_empty()).then(|| format!("--tag={}", tags.join(",")));
        let run = Run::reading(self, ["snapshots", "--json"]).args(filter);

        let mut snapshots = run.json::<Option<Vec<Snapshot>>>().await?.unwrap_or_default();
        snapshots.sort_by_key(|snapshot| snapshot.time);
        Ok(snapshots)
    }

    /// Deletes the snapshots that exist of these. Their data remains until the next prune.
    pub async fn forget(&self, ids: &[String]) -> Result<(), Error> {
        ids.iter().try_for_each(|id| check_id(id))?;
        for ids in ids.chunks(IDS_MAX) {
            self.delete(Run::writing(self, ["forget"]).args(ids)).await?;
        }
        Ok(())
    }

    /// Deletes the data that no snapshot needs.
    pub async fn prune(&self) -> Result<(), Error> {
        self.delete(Run::writing(self, ["prune"]).idle_timeout(PRUNE_IDLE_TIMEOUT)).await
    }

    /// Returns the host names in the present locks, each once.
    pub async fn lock_holders(&self) -> Result<Vec<String>, Error> {
        let mut holders = Vec::new();
        for id in self.locks().await? {
            match Run::reading(self, ["cat", "lock", &id]).json::<Lock>().await {
                Ok(lock) => holders.push(lock.hostname),
                Err(error) if self.locks().await?.contains(&id) => return Err(error),
                // The lock was released or renewed in the meantime.
                Err(_) => {}
            }
        }

        holders.sort();
        holders.dedup();
        Ok(holders)
    }

    /// Removes the locks of a holder that has ended, and all that are older than 30 minutes.
    pub async fn unlock(&self, hostname: &str) -> Result<(), Error> {
        // restic removes the locks with its host name if it cannot send SIGHUP to their processes.
        let holder = Self { hostname: hostname.to_owned(), ..self.clone() };
        Run::writing(&holder, ["unlock"]).without_other_processes().finish().await
    }

    /// Runs a command that deletes files. If the server rejects that, the lock of the killed process is removed, because it
    /// would block the prunes on the server.
    async fn delete(&self, command: Run<'_>) -> Result<(), Error> {
        let deleted = Box::pin(command.finish()).await;
        if deleted == Err(Error::AppendOnly) {
            Box::pin(self.unlock(&self.hostname)).await?;
        }
        deleted
    }

    /// Returns the ids of the present locks.
    async fn locks(&self) -> Result<Vec<String>, Error> {
        let ids = Run::reading(self, ["list", "locks"]).output().await?;
        Ok(String::from_utf8_lossy(&ids).lines().map(str::to_owned).collect())
    }
}

/// Rejects anything that restic could take for an option, for `latest`, or for the beginning of many ids.
fn check_id(id: &str) -> Result<(), Error> {
    let is_id = id.len() >= 8 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_id { Ok(()) } else { Err(Error::NoSuchSnapshot) }
}
