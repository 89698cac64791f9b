//! Backup targets, and plain restic on their repositories.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::{host::Host, program};

/// The password of all repositories.
pub const PASSWORD: &str = "correct-horse-battery";
/// Keys of a target on which the daemons start no work that a test has not asked for.
pub const UNSCHEDULED: &str = "database.schedule=@never prune.schedule=@never";

const CREATE: &str = include_str!("../scripts/repository.sh");

/// A repository in a directory. All hosts see it, unless it is below `/run`.
#[derive(Debug)]
pub struct Repository {
    pub directory: PathBuf,
}

/// A snapshot as restic lists it.
#[derive(Debug, Deserialize)]
pub struct Snapshot {
    pub id: String,
    #[serde(default)]
    pub tags: Vec<String>,
}

impl Repository {
    /// Creates an empty repository that restic opens in a few milliseconds.
    pub fn create(directory: &Path) -> Result<Self> {
        let mut bash = program::command("bash");
        program::stdout(
            bash.args(["-c", CREATE, "repository.sh"]).arg(directory).arg(PASSWORD),
            "",
        )?;
        Ok(Self { directory: directory.to_owned() })
    }

    /// Returns the location for a target.
    #[must_use]
    pub fn url(&self) -> String {
        self.directory.display().to_string()
    }

    /// Returns the stdout of `restic ARGUMENTS`.
    pub fn restic(&self, arguments: &[&str]) -> Result<String> {
        let mut restic = program::command("restic");
        restic.env("RESTIC_PASSWORD", PASSWORD).env("RESTIC_REPOSITORY", &self.directory);
        program::stdout(restic.arg("--no-cache").args(arguments), "")
    }

    /// Returns all snapshots, oldest first.
    pub fn snapshots(&self) -> Result<Vec<Snapshot>> {
        let json = self.restic(&["snapshots", "--no-lock", "--json"])?;
        serde_json::from_str(&json).context("parse restic's snapshots")
    }

    /// Returns the number of locks.
    pub fn locks(&self) -> Result<usize> {
        Ok(self.restic(&["list", "locks", "--no-lock"])?.lines().count())
    }

    /// Checks that no lock is left, and that all data can be read.
    pub fn check(&self) -> Result<()> {
        ensure!(self.locks()? == 0, "{} is still locked", self.url());
        self.restic(&["check", "--read-data", "--no-lock"]).map(drop)
    }
}

/// Adds an [`UNSCHEDULED`] target with further arguments, and returns the output of the command.
pub fn add_target(host: &Host, name: &str, url: &str, arguments: &str) -> Result<String> {
    let add = format!(
        "lxc backup target add {name} {url} {UNSCHEDULED} {arguments} --password-file - 2>&1"
    );
    host.stdout(host.command("/bin/sh")?.args(["-c", &add]), &format!("{PASSWORD}\n"))
}
