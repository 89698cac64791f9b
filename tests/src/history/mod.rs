//! Histories of requests, and the check that a single correct server could have sent the same answers.

mod check;
#[cfg(test)]
mod exact_tests;
mod model;
mod operation;
#[cfg(test)]
mod paused_tests;
pub mod random;
mod search;

use std::{collections::BTreeMap, fmt, time::Duration};

pub use check::{Violation, check};

/// The value of a profile. Each write stores a unique one, which reveals lost and repeated writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value {
    /// Number of conditional updates since the profile was created.
    pub count: u32,
    /// Id of the write.
    pub write: u64,
}

/// A request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// POST: succeeds if the profile does not exist.
    Create(Value),
    /// PUT without a condition.
    Set(Value),
    /// PUT with the ETag of a previous GET.
    Swap {
        from: Value,
        to: Value,
    },
    Delete,
    Get,
    /// GET of the list of profiles.
    List,
}

/// A definite answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Done,
    Found(Value),
    Listed(BTreeMap<String, Value>),
    /// 404: the profile does not exist.
    Absent,
    /// The profile already exists.
    Exists,
    /// 412: the profile has another value.
    Changed,
}

/// The outcome of a request, as far as the client knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Answered(Answer),
    /// The request has no effect: the server reported that, or was never reached.
    NotApplied(Failure),
    /// The request may have taken effect, or may still do so.
    Unknown(Failure),
}

/// An error that does not depend on the profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// HTTP status; `None` if there was no answer.
    pub status: Option<u16>,
    pub text: String,
}

/// A request with its outcome. Times count from the start of the load.
#[derive(Clone, Debug)]
pub struct Event {
    /// Index of the member that received the request.
    pub member: usize,
    /// Name of the profile; empty for a list.
    pub name: String,
    pub action: Action,
    pub outcome: Outcome,
    pub begin: Duration,
    pub end: Duration,
}

impl Event {
    /// Returns the error of a request without a definite answer.
    #[must_use]
    pub fn failure(&self) -> Option<&Failure> {
        match &self.outcome {
            Outcome::Answered(_) => None,
            Outcome::NotApplied(failure) | Outcome::Unknown(failure) => Some(failure),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member, name, action, outcome, begin, end } = self;
        let begin = begin.as_secs_f64();
        let end = end.as_secs_f64();
        write!(f, "{begin:.3}–{end:.3} s, node{}, {name}: {action:?}: {outcome:?}", member + 1)
    }
}
