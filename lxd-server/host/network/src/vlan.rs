//! The VLANs of networks. A network without a bridge has one, whose interface instances use instead of the parent. A bridge
//! carries those that the interfaces of instances choose.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;

use containers::{Creator, Ownership};
use rtnetlink::LinkVlan;
use rtnetlink::packet_route::link::VlanFlags;
use rustix::io::Errno;
use sha2::{Digest, Sha256};
use shared_api::config::device::get;
use shared_api::config::{Effective, Map, setting};

use super::netlink::Netlink;
use super::plan::Plan;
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
        let parent = get(config, "parent")?.to_owned();
        let id = get(config, "vlan")?.parse().ok()?;
        let hash = Sha256::digest(format!("{network} {parent} {id}"));
        let name = format!("lxdvl{}", &format!("{hash:x}")[..10]);
        Some(Self {
            name,
            parent,
            id,
            gvrp: Effective::network(config).is_on(setting::network::GVRP),
        })
    }

    /// Creates the interface unless it exists, and brings the parent up. `root` is the daemon's directory.
    ///
    /// # Errors
    /// [`Error::VlanInUse`] if the VLAN has another interface, or one in a container.
    pub(super) async fn create(&self, root: &Path) -> Result<(), Error> {
        let netlink = Netlink::open()?;
        let parent = netlink.link(&self.parent).await?;
        let parent = parent.ok_or_else(|| Error::NoParent(self.parent.clone()))?;
        if netlink.link(&self.name).await?.is_none() {
            let flags = if self.gvrp { VlanFlags::Gvrp } else { VlanFlags::empty() };
            let link =
                LinkVlan::new(&self.name, parent.index, self.id).flags(flags, VlanFlags::Gvrp);
            match netlink.add(&self.name, link.build()).await {
                Err(error) if code(&error) == Some(Errno::EXIST) => {
                    return Err(Error::VlanInUse(self.id, parent.name));
                }
                Err(error) if code(&error) == Some(Errno::OPNOTSUPP) => return Err(Error::NoVlans),
                added => added?,
            }
        }

        self.mark(&netlink, &creator(root)?).await?;
        netlink.set_up(&parent.name).await
    }

    /// Brings the interface up, without IPv6 addresses for the host.
    pub(super) async fn activate(&self) -> Result<(), Error> {
        sysctl::disable_ipv6(&self.name)?;
        Netlink::open()?.set_up(&self.name).await
    }

    /// Deletes the interface, if it exists and only the daemon with the directory `root` has used it.
    pub(super) async fn delete(&self, root: &Path) -> Result<(), Error> {
        let netlink = Netlink::open()?;
        let Some(link) = netlink.link(&self.name).await? else { return Ok(()) };

        match creator(root)?.ownership(link.alias.as_deref()) {
            Ownership::Own => netlink.delete(&link).await,
            Ownership::Foreign | Ownership::Unmarked => Ok(()),
        }
    }

    /// Records that a daemon uses the interface.
    async fn mark(&self, netlink: &Netlink, creator: &Creator) -> Result<(), Error> {
        let Some(link) = netlink.link(&self.name).await? else { return Ok(()) };
        let present = link.alias.as_deref();
        let alias = match creator.ownership(present) {
            Ownership::Own | Ownership::Unmarked => creator.alias(),
            Ownership::Foreign => Creator::SHARED,
        };

        if present == Some(alias) {
            return Ok(());
        }
        netlink.set_alias(&link, alias.to_owned()).await
    }
}

/// Makes the bridge of a network separate VLANs, and lets its tunnels and external interfaces carry these ones.
///
/// A kernel that cannot do so is no error, because it only prevents the start of instances with VLANs.
pub async fn carry_vlans(bridge: &str, config: &Map, ids: &BTreeSet<u16>) -> Result<(), Error> {
    let ports = get(config, "bridge.external_interfaces").into_iter();
    let ports = ports.flat_map(|list| list.split(',')).map(|name| name.trim().to_owned());
    carry(bridge, ports.collect(), ids).await
}

/// Like [`carry_vlans`], if any instance of the cluster has VLANs on the network. Without that, instances of this member
/// would receive the packets of all VLANs from the others.
pub(super) async fn apply(plan: &Plan) -> Result<(), Error> {
    match &plan.traffic.vlans {
        Some(ids) => carry(&plan.name, plan.ports.clone(), ids).await,
        None => Ok(()),
    }
}

async fn carry(bridge: &str, ports: Vec<String>, ids: &BTreeSet<u16>) -> Result<(), Error> {
    let name = bridge.to_owned();
    let ids = ids.clone();
    let work = tokio::task::spawn_blocking(move || containers::carry_vlans(&name, &ports, &ids));
    match work.await.map_err(io::Error::other).flatten() {
        Err(error) if error.kind() != ErrorKind::Unsupported => {
            let action = format!("set the VLANs of {bridge:?}");
            Err(Error::Netlink { action, source: Box::new(error) })
        }
        _ => Ok(()),
    }
}

fn creator(root: &Path) -> Result<Creator, Error> {
    let folder = root.join("run");
    Creator::of(&folder).map_err(Error::host("read", &folder))
}

/// Returns the reason why the kernel has rejected a request.
fn code(error: &Error) -> Option<Errno> {
    let Error::Netlink { source, .. } = error else { return None };
    let rtnetlink::Error::NetlinkError(reply) = source.downcast_ref()? else { return None };
    Errno::from_io_error(&reply.to_io())
}
