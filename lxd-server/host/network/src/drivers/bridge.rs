//! Networks of type `bridge`: a bridge on each member with NAT, DHCP and DNS, and a tunnel between them.

use async_trait::async_trait;
use ipnet::IpNet;
use shared_api::config::Map;
use shared_api::config::fan::is_enabled as is_fan;
use shared_api::config::network::has_tunnel;
use shared_api::config::ovn::subnets;

use super::{Capabilities, NetworkDriver};
use crate::ovn::Uplink;
use crate::{Error, Network, Networks, Segment, address, conflicts, fan, tunnel};

pub(super) struct Bridge;

#[async_trait]
impl NetworkDriver for Bridge {
    fn name(&self) -> &'static str {
        "bridge"
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            has_interface: true,
            has_subnets: true,
            has_forwards: true,
            ..Capabilities::default()
        }
    }

    async fn complete(&self, config: Map) -> Result<Map, Error> {
        if is_fan(&config) { fan::fill(config).await } else { address::fill(config).await }
    }

    async fn locate(&self, config: Map) -> Result<Map, Error> {
        fan::locate(config).await
    }

    fn effective(&self, config: Map) -> Map {
        fan::as_bridge(config)
    }

    fn segment(&self, name: &str, config: &Map) -> Option<Segment> {
        has_tunnel(config).then(|| Segment::of(name, &self.effective(config.clone())))
    }

    fn uplink(&self, name: &str, config: &Map) -> Option<Uplink> {
        let gateways = [subnets(config, "ipv4.address"), subnets(config, "ipv6.address")].concat();
        let name_servers = gateways.iter().map(IpNet::addr).collect();
        let uplink = Uplink { name: name.to_owned(), gateways, name_servers, is_routed: false };
        // Each member of a Fan has another gateway.
        Some(uplink).filter(|_| !is_fan(config))
    }

    async fn check(&self, network: &Network) -> Result<(), Error> {
        conflicts::check(network).await?;
        conflicts::check_subnets(network).await
    }

    async fn create(&self, host: &Networks, network: &Network) -> Result<(), Error> {
        host.create(network).await
    }

    async fn start(&self, host: &Networks, network: &Network) -> Result<bool, Error> {
        host.start(network).await
    }

    async fn start_together(&self, host: &Networks, networks: &[Network]) -> Result<(), Error> {
        host.start_together(networks).await
    }

    /// Without the address of its tunnel, the bridge only serves the instances of this member.
    async fn check_connection(&self, network: &Network) -> Result<(), Error> {
        tunnel::check_address(&network.config).await
    }

    async fn delete(&self, host: &Networks, network: &Network) -> Result<(), Error> {
        host.delete(network).await
    }
}
