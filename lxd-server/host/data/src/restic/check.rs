//! Checks a repository, and finds the snapshots that need its damaged parts.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::time::Duration;

use super::damage::{Damage, Findings, leading_id};
use super::run::Run;
use super::{Error, Repository};

/// The time for which a check may read nothing, because it compares the index with the files.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1800);
/// The beginnings of the lines in which `restic find` names a snapshot with a match, or with an unreadable directory.
const MATCHES: [&str; 2] = [" ... in snapshot ", " ... which belongs to snapshot "];

/// One of several parts of the data, which have about the same size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataSubset {
    index: u32,
    count: u32,
}

impl DataSubset {
    pub const ALL: Self = Self { index: 0, count: 1 };

    /// Returns the part for a turn, so that `count` consecutive turns cover all data. `count` is from 1 to 256.
    pub fn of_turn(turn: u32, count: u32) -> Self {
        Self { index: turn % count, count }
    }

    /// Returns the turn of the following part.
    pub fn next_turn(self) -> u32 {
        (self.index + 1) % self.count
    }

    /// Returns the turn whose part contains the pack with this id.
    pub fn turn_of(pack: &str) -> Option<u32> {
        u32::from_str_radix(pack.get(..2)?, 16).ok()
    }
}

impl Repository {
    /// Checks the structure of all snapshots, and reads a part of the data. It takes no lock, so a backup or a prune at
    /// the same time can look like damage.
    pub async fn check(&self, part: DataSubset) -> Result<Option<Damage>, Error> {
        let repository = Self { findings: Findings::default(), ..self.clone() };
        repository.run_check(Run::reading(&repository, ["check"]), part).await
    }

    /// Like [`Self::check`], with a lock that keeps backups and prunes away.
    pub async fn check_exclusively(&self, part: DataSubset) -> Result<Option<Damage>, Error> {
        let repository = Self { findings: Findings::default(), ..self.clone() };
        let damage = repository.run_check(Run::writing(&repository, ["check"]), part).await?;
        if damage.is_some() {
            // restic is killed when it waits for a missing file, and its lock would prevent the repair.
            self.unlock(&self.hostname).await?;
        }
        Ok(damage)
    }

    /// Returns the beginnings of the ids of the snapshots that cannot be restored completely.
    pub async fn affected(&self, damage: &Damage) -> Result<BTreeSet<String>, Error> {
        // The usual cache can have intact copies of damaged directories.
        let cache = self.scratch()?;
        let mut snapshots = damage.snapshots.clone();
        for (option, ids) in [("--pack", &damage.packs), ("--blob", &damage.blobs)] {
            if !ids.is_empty() {
                let run = Run::reading(self, ["find", option, "--cache-dir"]).args([cache.path()]);
                snapshots
                    .extend(run.args(ids).idle_timeout(IDLE_TIMEOUT).parse(parse_matches).await?);
            }
        }
        Ok(snapshots)
    }

    /// Runs a check of one part. A failure counts as damage if the messages of restic have reported any.
    async fn run_check(&self, run: Run<'_>, part: DataSubset) -> Result<Option<Damage>, Error> {
        // A killed check would leave its temporary cache in the usual one.
        let cache = self.scratch()?;
        let subset = format!("--read-data-subset={}/{}", part.index + 1, part.count);
        let run = run.args([subset.as_str(), "--cache-dir"]).args([cache.path()]);

        match run.idle_timeout(IDLE_TIMEOUT).finish().await {
            Ok(()) => Ok(None),
            Err(Error::Cancelled) => Err(Error::Cancelled),
            Err(error) => self.findings.take().map(Some).ok_or(error),
        }
    }
}

/// Returns the beginnings of the snapshot ids in the output of `restic find`.
fn parse_matches(stdout: BufReader<File>) -> Result<BTreeSet<String>, Error> {
    let mut snapshots = BTreeSet::new();
    for line in stdout.split(b'\n') {
        let line = line.map_err(Error::output)?;
        let line = String::from_utf8_lossy(&line);
        let rest = MATCHES.iter().find_map(|start| line.strip_prefix(start));
        snapshots.extend(rest.and_then(leading_id).map(str::to_owned));
    }
    Ok(snapshots)
}
