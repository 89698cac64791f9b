//! Networks of type `ovn`. Such a network exists in OVN's northbound database, and creates nothing on a host,
//! because the networks on one uplink share its connection.

use async_trait::async_trait;
use shared_api::config::Map;

use super::{Capabilities, NetworkDriver};
use crate::ovn::chassis::{self, Identity};
use crate::{Error, Network, Networks, address};

pub(super) struct Ovn;

#[async_trait]
impl NetworkDriver for Ovn {
    fn name(&self) -> &'static str {
        "ovn"
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            has_subnets: true,
            has_forwards: true,
            is_logical: true,
            ..Capabilities::default()
        }
    }

    async fn complete(&self, config: Map) -> Result<Map, Error> {
        let mtu = identity().await?.mtu;
        let mut config = address::fill(config).await?;
        config.entry("bridge.mtu".to_owned()).or_insert_with(|| mtu.to_string());
        Ok(config)
    }

    async fn check(&self, _: &Network) -> Result<(), Error> {
        identity().await.map(drop)
    }

    async fn create(&self, _: &Networks, _: &Network) -> Result<(), Error> {
        Ok(())
    }

    async fn start(&self, _: &Networks, _: &Network) -> Result<bool, Error> {
        Ok(false)
    }

    async fn delete(&self, _: &Networks, _: &Network) -> Result<(), Error> {
        Ok(())
    }

    /// The caller adds the name of the logical port as the `parent`.
    fn resolve_nic(&self, _: &str, config: &Map, nic: &mut Map) {
        nic.remove("network");
        nic.insert("nictype".to_owned(), self.name().to_owned());
        nic.extend(config.get("bridge.mtu").map(|mtu| ("mtu".to_owned(), mtu.clone())));
    }
}

async fn identity() -> Result<Identity, Error> {
    chassis::identity().await.map_err(|error| Error::Chassis(Box::new(error)))
}
