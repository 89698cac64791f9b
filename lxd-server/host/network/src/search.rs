//! The search domains of projects. A bridge has one DNS server, in which a short name means the instance of `default`. The
//! instances of other projects learn by DHCP to try the domain of their project first.

use std::fs;
use std::path::Path;

use shared_api::config::Map;

use super::dnsmasq_syntax::search_lines;
use super::{Error, Word, leases, plan};
use host_system::path::Directory;

/// The directory of a network with a file of options for each project. dnsmasq detects new files automatically.
pub(super) const DIRECTORY: &str = "dnsmasq.options";

/// The search domains of one project on a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    pub(super) project: Word,
    /// The domain of the network, below which the project has its own.
    pub(super) parent: Word,
    /// The domains that follow that of the project.
    pub(super) others: Vec<Word>,
}

impl Search {
    /// Returns the domains of a project other than `default`, if the network with this configuration has names for it.
    pub fn of(config: &Map, project: &str) -> Option<Self> {
        let dns = plan::dns(config).ok().filter(|dns| dns.names)?;
        let others = if dns.search.is_empty() { vec![dns.domain.clone()] } else { dns.search };
        Some(Self { project: project.parse().ok()?, parent: dns.domain, others })
    }

    /// Writes the options to the directory of a network, unless it has them or has no dnsmasq yet.
    pub(super) fn write(&self, network: &Path) -> Result<(), Error> {
        let directory = network.join(DIRECTORY);
        let path = directory.entry(&self.project.to_string());
        let lines = search_lines(self);
        let present = fs::read_to_string(&path).ok();
        if !directory.is_dir() || present.as_ref() == Some(&lines) {
            return Ok(());
        }

        fs::write(&path, lines).map_err(Error::host("write", &path))?;
        if present.is_some() {
            leases::reload(network);
        }
        Ok(())
    }
}
