//! The failures of restic.

use std::io;
use std::path::Path;
use std::time::Duration;

/// The failure of an action on a repository. Its text is complete, and contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The URL is invalid for this reason.
    #[error("Invalid repository URL: {0}")]
    InvalidUrl(&'static str),
    /// The credentials are incomplete or unusable for this reason.
    #[error("{0}")]
    InvalidSecrets(&'static str),
    /// A program is missing.
    #[error("The program {program} is missing; install the package {package}")]
    NotInstalled { program: &'static str, package: &'static str },
    /// The location is reachable, and has no repository.
    #[error("No repository exists at this location")]
    Missing,
    #[error("Wrong password for the repository")]
    WrongPassword,
    /// A process with this host name holds a lock that conflicts with the action.
    #[error("The repository is locked by \"{0}\"")]
    Locked(String),
    /// A REST server has rejected a deletion.
    #[error("The repository is append-only; delete backups with restic on its server")]
    AppendOnly,
    #[error("The backup does not exist in the repository")]
    NoSuchSnapshot,
    #[error("The file does not exist in the backup")]
    NoSuchFile,
    /// A listing has more entries than this limit.
    #[error("The listing has more than {0} entries; choose a subdirectory")]
    TooManyFiles(usize),
    /// A file of the repository is missing, as restic describes it. Reads without a lock can meet a prune.
    #[error("A file of the repository is missing; try again if it was being pruned ({0})")]
    Vanished(String),
    /// The repository has not responded for this time.
    #[error("The repository did not respond for {} seconds", .0.as_secs())]
    NoResponse(Duration),
    /// The process was killed because its work was cancelled.
    #[error("restic was cancelled")]
    Cancelled,
    /// Any other failure of restic or the host.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// Returns the conversion for a failed action on a file of this host.
    pub(super) fn host(action: &str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let action = format!("Failed to {action} {path:?}");
        move |error| Self::Failed(format!("{action}: {error}"))
    }

    /// Returns an error with all of its causes in the text.
    pub(super) fn flatten(error: &dyn std::error::Error) -> Self {
        let chain = std::iter::successors(Some(error), |error| error.source());
        Self::Failed(Vec::from_iter(chain.map(ToString::to_string)).join(": "))
    }

    /// Returns the error for output of restic that cannot be read or decoded.
    pub(super) fn output(error: impl std::fmt::Display) -> Self {
        Self::Failed(format!("Failed to read the output of restic: {error}"))
    }
}
