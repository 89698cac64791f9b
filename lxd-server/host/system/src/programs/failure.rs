//! The errors of programs.

use std::process::ExitStatus;
use std::time::Duration;
use std::{fmt, io};

/// The failure of a program.
#[derive(Debug)]
pub struct Failed {
    /// The command line, joined by spaces.
    pub program: String,
    /// The way in which it failed.
    pub status: Status,
    /// Its standard error, trimmed and cut to [`super::STDERR_BYTES_MAX`].
    pub stderr: String,
}

/// The way in which a program failed.
#[derive(Debug)]
pub enum Status {
    /// It could not be started, usually because it is not installed.
    NotStarted(io::Error),
    /// It returned an error or was killed by a signal.
    Ended(ExitStatus),
    /// It reported success, but has warned that it left out data.
    Incomplete,
    /// It was killed after its time limit.
    TimedOut(Duration),
    /// It was killed because its work was cancelled.
    Cancelled,
    /// Its input could not be written, its output could not be read, or it printed more than its limit.
    Io(io::Error),
}

impl Failed {
    /// Returns the exit status, if the program has returned one.
    pub fn code(&self) -> Option<i32> {
        if let Status::Ended(status) = self.status { status.code() } else { None }
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Failed to run: {}: {}", self.program, self.status)?;
        if self.stderr.is_empty() { Ok(()) } else { write!(f, " ({})", self.stderr) }
    }
}

impl std::error::Error for Failed {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.status {
            Status::NotStarted(error) | Status::Io(error) => Some(error),
            Status::Ended(_) | Status::Incomplete | Status::TimedOut(_) | Status::Cancelled => None,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotStarted(_) => f.write_str("could not be started"),
            Self::Ended(status) => match status.code() {
                Some(code) => write!(f, "exit status {code}"),
                None => write!(f, "{status}"),
            },
            Self::Incomplete => f.write_str("could not store all data"),
            Self::TimedOut(limit) => write!(f, "timed out after {} seconds", limit.as_secs()),
            Self::Cancelled => f.write_str("was cancelled"),
            Self::Io(_) => f.write_str("input or output failed"),
        }
    }
}
