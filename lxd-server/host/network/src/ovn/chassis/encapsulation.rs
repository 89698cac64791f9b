//! The settings of this host's tunnels.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::switch::Switch;
use super::{Error, first_encap_ip};

/// The way in which this host sends and receives the packets of logical networks.
pub(crate) struct Encapsulation {
    /// The first address in `ovn-encap-ip`.
    pub(crate) address: IpAddr,
    pub(crate) has_more_addresses: bool,
    pub(crate) is_geneve: bool,
    pub(crate) may_fragment: bool,
    /// The ports of the bridges with the userspace datapath.
    pub(crate) userspace_ports: BTreeSet<String>,
}

impl Encapsulation {
    pub(crate) async fn read() -> Result<Self, Error> {
        let Switch { settings, bridges, .. } = Switch::read().await?;
        let userspace = bridges.into_values().filter(|bridge| bridge.is_userspace());

        Ok(Self {
            address: first_encap_ip(&settings)?,
            has_more_addresses: settings.get("ovn-encap-ip").contains(','),
            is_geneve: settings.get("ovn-encap-type").contains("geneve"),
            may_fragment: settings.get("ovn-encap-df_default") == "false",
            userspace_ports: userspace.flat_map(|bridge| bridge.ports).collect(),
        })
    }
}
