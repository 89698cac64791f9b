//! Networks of the types `macvlan` and `physical`, which connect instances to an interface of the host or to a VLAN on it.

use async_trait::async_trait;
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::ovn::{addresses, subnets};

use super::{Capabilities, NetworkDriver};
use crate::netlink::Netlink;
use crate::ovn::Uplink;
use crate::vlan::Vlan;
use crate::{Error, Network, Networks};

pub(super) const MACVLAN: OnParent = OnParent { name: "macvlan", takes_parent: false };
pub(super) const PHYSICAL: OnParent = OnParent { name: "physical", takes_parent: true };

pub(super) struct OnParent {
    /// The type of the network, and of the interfaces of its instances.
    name: &'static str,
    /// Whether the host lacks the interface while an instance uses it.
    takes_parent: bool,
}

#[async_trait]
impl NetworkDriver for OnParent {
    fn name(&self) -> &'static str {
        self.name
    }

    fn capabilities(&self) -> Capabilities {
        let takes_parent = self.takes_parent;
        Capabilities { needs_parent: true, takes_parent, ..Capabilities::default() }
    }

    fn uplink(&self, name: &str, config: &Map) -> Option<Uplink> {
        self.takes_parent.then(|| Uplink {
            name: name.to_owned(),
            gateways: [subnets(config, "ipv4.gateway"), subnets(config, "ipv6.gateway")].concat(),
            name_servers: addresses(config, "dns.nameservers"),
            is_routed: get(config, "ovn.ingress_mode") == Some("routed"),
        })
    }

    fn uplink_interface(&self, name: &str, config: &Map) -> String {
        let parent = || get(config, "parent").unwrap_or_default().to_owned();
        Vlan::of(name, config).map_or_else(parent, |vlan| vlan.name)
    }

    async fn check(&self, network: &Network) -> Result<(), Error> {
        let parent = get(&network.config, "parent");
        let parent = parent.ok_or_else(|| Error::ParentUnset(network.name.clone()))?;
        let link = Netlink::open()?.link(parent).await?;
        link.map(drop).ok_or_else(|| Error::NoParent(parent.to_owned()))
    }

    async fn create(&self, host: &Networks, network: &Network) -> Result<(), Error> {
        let Some(vlan) = vlan(network) else { return self.check(network).await };
        vlan.create(&network.root).await?;
        self.start(host, network).await.map(drop)
    }

    async fn start(&self, _: &Networks, network: &Network) -> Result<bool, Error> {
        match vlan(network) {
            None if self.takes_parent => {}
            None => self.check(network).await?,
            Some(vlan) => match vlan.create(&network.root).await {
                // An instance may have the interface, and brings it up.
                Ok(()) | Err(Error::VlanInUse(..)) if self.takes_parent => {}
                Ok(()) => vlan.activate().await?,
                Err(error) => return Err(error),
            },
        }
        Ok(false)
    }

    async fn delete(&self, host: &Networks, network: &Network) -> Result<(), Error> {
        match vlan(network) {
            Some(vlan) => vlan.delete(&network.root).await,
            // The host may have had a bridge with this name when it joined the cluster.
            None => host.delete(network).await,
        }
    }

    fn resolve_nic(&self, name: &str, config: &Map, nic: &mut Map) {
        nic.remove("network");
        nic.insert("nictype".to_owned(), self.name.to_owned());
        for key in ["parent", "mtu"] {
            nic.extend(get(config, key).map(|value| (key.to_owned(), value.to_owned())));
        }
        if let Some(vlan) = Vlan::of(name, config) {
            nic.insert("parent".to_owned(), vlan.name);
        }
    }
}

fn vlan(network: &Network) -> Option<Vlan> {
    Vlan::of(network.name.as_str(), &network.config)
}
