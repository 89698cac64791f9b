//! The ends of OVN networks. Their tunnels belong to Open vSwitch, so test packets are datagrams to the port of Geneve.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::{End, Interfaces};
use crate::ovn;
use crate::ovn::chassis::{Encapsulation, GENEVE_PORT};

/// Time for Open vSwitch to answer. It is shorter than a step, so that the other tunnels of the host are still measured.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The reason why test packets would prove nothing about the Geneve tunnels of this host.
#[derive(Debug, thiserror::Error)]
pub enum Unmeasurable {
    #[error(transparent)]
    Settings(#[from] ovn::Error),
    #[error("Open vSwitch does not answer")]
    Timeout,
    #[error("ovn-encap-type is not geneve")]
    OtherProtocol,
    #[error("ovn-encap-ip has several addresses")]
    SeveralAddresses,
    /// Open vSwitch would take the datagrams before the kernel sees them, and log warnings.
    #[error("userspace datapath")]
    Userspace,
}

/// Returns the ends that OVN networks with these names and MTUs have on this host. Without networks, no program runs.
pub async fn geneve_ends(
    mtus: BTreeMap<String, u32>,
) -> Result<BTreeMap<String, End>, Unmeasurable> {
    if mtus.is_empty() {
        return Ok(BTreeMap::new());
    }

    let read = timeout(SWITCH_TIMEOUT, Box::pin(Encapsulation::read())).await;
    let settings = read.map_err(|_| Unmeasurable::Timeout)??;
    if !settings.is_geneve {
        return Err(Unmeasurable::OtherProtocol);
    }
    if settings.has_more_addresses {
        return Err(Unmeasurable::SeveralAddresses);
    }

    let interfaces = Interfaces::read().await.map_err(ovn::Error::from)?;
    let holder = interfaces.holder(settings.address);
    if holder.is_some_and(|link| settings.userspace_ports.contains(&link.name)) {
        return Err(Unmeasurable::Userspace);
    }

    let end = |mtu| End {
        address: settings.address,
        port: GENEVE_PORT,
        mtu,
        is_geneve: true,
        may_fragment: settings.may_fragment,
        is_encrypted: false,
        is_chosen: true,
        is_assigned: holder.is_some(),
        is_up: true,
    };
    Ok(mtus.into_iter().map(|(network, mtu)| (network, end(mtu))).collect())
}
