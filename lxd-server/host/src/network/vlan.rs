//! The VLAN of a network without a bridge. Instances use its interface instead of the parent.

use std::io::ErrorKind;

use rtnetlink::LinkVlan;
use rtnetlink::packet_route::link::VlanFlags;
use sha2::{Digest, Sha256};
use shared_api::config::device::get;
use shared_api::config::{Effective, Map};

use super::netlink::Netlink;
use super::{Error, sysctl};

/// A VLAN on an interface of this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vlan {
    /// The name of its interface. Unlike `PARENT.ID`, it is never too long and never that of an administrator's interface.
    pub(super) name: String,
    parent: String,
    id: u16,
    gvrp: bool,
}

impl Vlan {
    /// Returns the VLAN in the configuration of a network, if it has one.
    pub fn of(network: &str, config: &Map) -> Option<Self> {
        let (parent, id) = (get(config, "parent")?.to_owned(), get(config, "vlan")?.parse().ok()?);
        let hash = Sha256::digest(format!("{network} {parent} {id}"));
        let name = format!("lxdvl{}", &format!("{hash:x}")[..10]);
        Some(Self { name, parent, id, gvrp: Effective::network(config).is_on("gvrp") })
    }

    /// Creates the interface unless it exists, and brings the parent up.
    ///
    /// # Errors
    /// [`Error::VlanInUse`] if the VLAN has another interface, or one in a container.
    pub(super) async fn create(&self) -> Result<(), Error> {
        let netlink = Netlink::open()?;
        let parent = netlink.link(&self.parent).await?;
        let parent = parent.ok_or_else(|| Error::NoParent(self.parent.clone()))?;
        if netlink.link(&self.name).await?.is_none() {
            let flags = if self.gvrp { VlanFlags::Gvrp } else { VlanFlags::empty() };
            let link =
                LinkVlan::new(&self.name, parent.index, self.id).flags(flags, VlanFlags::Gvrp);
            match netlink.add(&self.name, link.build()).await {
                Err(error) if is_duplicate(&error) => {
                    return Err(Error::VlanInUse(self.id, parent.name));
                }
                added => added?,
            }
        }
        netlink.set_up(&parent.name).await
    }

    /// Brings the interface up, without IPv6 addresses for the host.
    pub(super) async fn activate(&self) -> Result<(), Error> {
        sysctl::disable_ipv6(&self.name)?;
        Netlink::open()?.set_up(&self.name).await
    }

    /// Deletes the interface, if it exists.
    pub(super) async fn delete(&self) -> Result<(), Error> {
        let netlink = Netlink::open()?;
        let Some(link) = netlink.link(&self.name).await? else { return Ok(()) };
        netlink.delete(&link).await
    }
}

fn is_duplicate(error: &Error) -> bool {
    let Error::Netlink { source, .. } = error else { return false };
    let Some(rtnetlink::Error::NetlinkError(reply)) = source.downcast_ref() else { return false };
    reply.to_io().kind() == ErrorKind::AlreadyExists
}
