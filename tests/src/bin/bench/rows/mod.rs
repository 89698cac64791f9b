//! The rows of the benchmark with their names, units and targets, in the sections of the manual.

mod applications;
mod busy;
mod daily;
mod data;
mod failures;
mod forming;
mod further;
mod growth;
mod ingress;
mod instances;
mod line;
mod machines;
mod objects;
mod offsite;
mod replicas;
mod requests;
mod resources;
mod row;
mod scale;
mod sites;
mod start;

use line::line;
pub(crate) use line::{Line, Target, Unit, When};
pub(crate) use row::Row;

/// Number of writes after which memory and disk are measured.
pub(crate) const WRITES: u32 = 8100;
/// Number of members of the large cluster.
pub(crate) const DAEMONS: u32 = 20;
/// Number of pools, and of networks.
pub(crate) const OBJECTS: u32 = 200;
/// Number of custom volumes.
pub(crate) const VOLUMES: u32 = 10_000;
/// Number of instances that are spread over ten members.
pub(crate) const INSTANCES: u32 = 1000;
/// Numbers of files in a container with replicas or backups.
const FILES: &[u32] = &[100_000];

/// The rows of one table.
pub(crate) struct Section {
    pub(crate) title: &'static str,
    lines: &'static [Line],
}

pub(crate) const SECTIONS: &[Section] = &[
    Section { title: "Start and restart", lines: start::LINES },
    Section { title: "Forming a cluster", lines: forming::LINES },
    Section { title: "Requests", lines: requests::LINES },
    Section { title: "Instances", lines: instances::LINES },
    Section { title: "OCI images", lines: applications::LINES },
    Section { title: "Virtual machines", lines: machines::LINES },
    Section { title: "Moving data", lines: data::LINES },
    Section { title: "Storage pools and networks", lines: objects::LINES },
    Section { title: "Failures", lines: failures::LINES },
    Section { title: "Replicas and failover", lines: replicas::LINES },
    Section { title: "Second site", lines: sites::LINES },
    Section { title: "Ingress", lines: ingress::LINES },
    Section { title: "Off-site backups", lines: offsite::LINES },
    Section { title: "Daily work", lines: daily::LINES },
    Section { title: "Resources", lines: resources::LINES },
    Section { title: "Scale", lines: scale::LINES },
    Section { title: "Growth", lines: growth::LINES },
    Section { title: "Busy cores", lines: busy::LINES },
    Section { title: "Further rows", lines: further::LINES },
];

impl Section {
    /// Returns each line once for each of its sizes.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (&'static Line, u32)> {
        self.lines.iter().flat_map(|line| line.sizes.iter().map(move |size| (line, *size)))
    }
}

/// Returns the rows of all sections.
pub(crate) fn all() -> impl Iterator<Item = (&'static Line, u32)> {
    SECTIONS.iter().flat_map(Section::rows)
}
