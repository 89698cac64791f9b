//! Problems of a cluster, as `lxc cluster doctor` and `lxd cluster doctor` report them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A problem and its solution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Finding {
    pub problem: String,
    /// One line for each command, with the member on which to run it.
    pub solution: String,
}

/// The result of sending test packets through the tunnels between the members.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TunnelReport {
    pub findings: Vec<Finding>,
    /// Descriptions of the tunnels that could not be measured.
    pub unchecked: Vec<String>,
}

impl TunnelReport {
    /// Returns the report of a measurement that has failed as a whole.
    pub fn failed(reason: &str) -> Self {
        let unchecked = vec![format!("the tunnels between the members ({reason})")];
        Self { findings: Vec::new(), unchecked }
    }
}

impl Finding {
    pub fn new(problem: impl Into<String>, solution: impl Into<String>) -> Self {
        Self { problem: problem.into(), solution: solution.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        writeln!(formatter, "{}", self.problem)?;
        self.solution.lines().try_for_each(|line| writeln!(formatter, "    {line}"))
    }
}
