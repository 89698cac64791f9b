//! The search domains of projects. A bridge has one DNS server, in which a short name means the instance of `default`. The
//! instances of other projects learn by DHCP to try the domain of their project first.

use shared_api::config::Map;

use super::{Word, plan};

/// The directory of a network with a file of options for each interface of such an instance.
pub(super) const DIRECTORY: &str = "dnsmasq.options";
/// The file of a network with the tags by which these options select their interface.
pub(super) const TAGS: &str = "dnsmasq.tags";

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
}
