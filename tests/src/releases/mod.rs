//! The released commits, and the checks that their clusters, data directories and interfaces still work.

mod colleagues;
pub mod interface;
pub mod objects;
pub mod protected;
mod published;
pub mod requests;
pub mod scenarios;
pub mod stored;
mod teams;

use std::{fmt, fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::{Flavour, built, workspace},
    host::Host,
    rack::Rack,
};

/// A release, identified by the first seven or eight digits of its commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    commit: u32,
    digits: usize,
}

impl Release {
    /// Returns the releases in the table of CONTRIBUTING.md, oldest first.
    pub fn all() -> Result<Vec<Self>> {
        let text = fs::read_to_string(workspace().join("CONTRIBUTING.md"))?;
        let commit = |line: &str| {
            let (commit, _) = line.strip_prefix("| `")?.split_once("` |")?;
            let digits = Some(commit.len()).filter(|digits| matches!(digits, 7 | 8))?;
            Some(Self { commit: u32::from_str_radix(commit, 16).ok()?, digits })
        };
        let all: Vec<_> = text.lines().filter_map(commit).collect();
        ensure!(!all.is_empty(), "CONTRIBUTING.md lists no release");
        Ok(all)
    }

    /// Returns whether its members can serve beside those of the present code.
    pub fn is_preceding(self) -> Result<bool> {
        Ok(Self::all()?.last() == Some(&self))
    }

    /// Returns the folder in which `tests/run upgrade` keeps `lxd` and `lxc` of this release.
    pub fn programs(self) -> Result<PathBuf> {
        Ok(built()?.with_file_name("releases").join(self.to_string()))
    }

    /// Returns the path of a file that `tests/run upgrade -- --record` has written for this release.
    #[must_use]
    pub fn recorded(self, name: &str) -> PathBuf {
        workspace().join("tests/releases").join(self.to_string()).join(name)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:0digits$x}", self.commit, digits = self.digits)
    }
}

/// Returns three hosts that can hold all [`objects`].
fn three_hosts(name: &str, flavour: Flavour) -> Result<Rack> {
    let mut rack = Rack::new(name, flavour, 3)?;
    rack.hosts.iter_mut().for_each(Host::emulate_machines);
    Ok(rack)
}

/// Runs the `lxc` of a flavour on a host, once for each line, and returns the last output. A line with `MEMBER` runs
/// for each of three members.
fn lxc(host: &Host, client: Flavour, lines: &str) -> Result<String> {
    let mut output = String::new();
    for line in lines.lines().filter(|line| !line.trim().is_empty()) {
        let count = if line.contains("MEMBER") { 3 } else { 1 };
        for number in 1..=count {
            let line = line.replace("MEMBER", &format!("node{number}"));
            let words: Vec<_> = line.split_whitespace().collect();
            let done = host.stdout(&mut host.client(client, &words)?, "");
            output = done.with_context(|| format!("lxc {}", line.trim()))?;
        }
    }
    Ok(output)
}
