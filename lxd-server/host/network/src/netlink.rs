//! Netlink requests for interfaces, addresses and routes.

mod floating;
mod vxlan;

pub(super) use floating::Tag;
pub(super) use vxlan::Entry;

use std::fmt;
use std::net::IpAddr;
use std::pin::pin;

use futures::{StreamExt, TryStream, TryStreamExt};
use ipnet::IpNet;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::address::{AddressAttribute, AddressMessage, AddressScope, CacheInfo};
use rtnetlink::packet_route::link::{
    InfoBridge, InfoData, InfoKind, InfoVxlan, LinkAttribute, LinkFlags, LinkInfo, LinkMessage,
    Stats64,
};
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::sys::AsyncSocket;
use rtnetlink::{
    Handle, LinkBridge, LinkGetRequest, LinkMessageBuilder, LinkUnspec, RouteMessageBuilder,
};
use rustix::io::Errno;
use tokio_util::task::AbortOnDropHandle;

use super::Error;

/// The kernel's error code for an unknown interface name.
const NO_DEVICE: i32 = -Errno::NODEV.raw_os_error();
/// The kernel's error code for an unknown kind of interface.
const NO_SUPPORT: i32 = -Errno::OPNOTSUPP.raw_os_error();

/// An open netlink socket.
pub(super) struct Netlink {
    handle: Handle,
    _connection: AbortOnDropHandle<()>,
}

/// An interface.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) index: u32,
    pub(super) name: String,
    pub(super) flags: LinkFlags,
    pub(super) mtu: u32,
    pub(super) hwaddr: Vec<u8>,
    /// `None` for a hardware device.
    pub(super) kind: Option<InfoKind>,
    /// The index of the bridge or bond that this interface is a port of.
    pub(super) controller: Option<u32>,
    /// Free text.
    pub(super) alias: Option<String>,
    pub(super) stats: Stats64,
    /// Properties that only bridges have.
    pub(super) bridge: Vec<InfoBridge>,
    /// Properties that only VXLAN interfaces have.
    vxlan: Vec<InfoVxlan>,
}

/// An IP address of an interface.
#[derive(Clone, Debug)]
pub(super) struct AddressEntry {
    pub(super) index: u32,
    pub(super) net: IpNet,
    pub(super) scope: AddressScope,
    message: AddressMessage,
}

/// A route to a subnet.
#[derive(Clone, Debug)]
pub(super) struct RouteEntry {
    pub(super) net: IpNet,
    message: RouteMessage,
}

impl Link {
    pub(super) fn is_bridge(&self) -> bool {
        self.kind == Some(InfoKind::Bridge)
    }

    pub(super) fn is_up(&self) -> bool {
        self.flags.contains(LinkFlags::Up)
    }
}

impl Netlink {
    /// Opens a socket in the network namespace of the calling thread.
    pub(super) fn open() -> Result<Self, Error> {
        let (mut connection, handle, _) =
            rtnetlink::new_connection().map_err(failed("open a netlink socket"))?;
        // Otherwise, the kernel ignores the interface in requests for forwarding entries.
        let strict = connection.socket_mut().socket_mut().set_netlink_get_strict_chk(true);
        strict.map_err(failed("configure a netlink socket"))?;
        let connection = AbortOnDropHandle::new(tokio::spawn(connection));
        Ok(Self { handle, _connection: connection })
    }

    /// Returns an interface by name.
    pub(super) async fn link(&self, name: &str) -> Result<Option<Link>, Error> {
        one_link(self.handle.link().get().match_name(name), name).await
    }

    /// Returns an interface by index.
    pub(super) async fn link_at(&self, index: u32) -> Result<Option<Link>, Error> {
        one_link(self.handle.link().get().match_index(index), index).await
    }

    /// Returns all interfaces.
    pub(super) async fn links(&self) -> Result<Vec<Link>, Error> {
        let messages = all(self.handle.link().get().execute(), "list interfaces").await?;
        Ok(messages.into_iter().map(Link::from).collect())
    }

    /// Returns the ports of a bridge.
    pub(super) async fn ports(&self, bridge: &Link) -> Result<Vec<Link>, Error> {
        let mut request = self.handle.link().get();
        request.message_mut().attributes.push(LinkAttribute::Controller(bridge.index));
        Ok(all(request.execute(), "list ports").await?.into_iter().map(Link::from).collect())
    }

    /// Returns the addresses of all interfaces, except floating ones, which do not identify this host.
    pub(super) async fn addresses(&self) -> Result<Vec<AddressEntry>, Error> {
        let all = self.addresses_with_floating().await?;
        Ok(all.into_iter().filter(|entry| entry.tag().is_none()).collect())
    }

    /// Returns the addresses of all interfaces.
    pub(super) async fn addresses_with_floating(&self) -> Result<Vec<AddressEntry>, Error> {
        let messages = all(self.handle.address().get().execute(), "list addresses").await?;
        Ok(messages.into_iter().filter_map(AddressEntry::read).collect())
    }

    /// Returns the addresses of one interface.
    pub(super) async fn addresses_of(&self, link: &Link) -> Result<Vec<AddressEntry>, Error> {
        let mut request = self.handle.address().get().set_link_index_filter(link.index);
        // With the index in the header, the kernel omits the other interfaces.
        request.message_mut().header.index = link.index;
        let messages = all(request.execute(), "list addresses").await?;
        Ok(messages.into_iter().filter_map(AddressEntry::read).collect())
    }

    /// Returns all routes, except default routes.
    pub(super) async fn routes(&self) -> Result<Vec<RouteEntry>, Error> {
        self.routes_like(RouteMessage::default()).await
    }

    /// Returns the index of the interface through which an address is reached, if there is a route.
    pub(super) async fn interface_to(&self, address: IpAddr) -> Option<u32> {
        self.route_to(address).await?.attributes.into_iter().find_map(|attribute| match attribute {
            RouteAttribute::Oif(index) => Some(index),
            _ => None,
        })
    }

    /// Returns whether the kernel delivers the packets for an address to this host.
    pub(super) async fn is_local(&self, address: IpAddr) -> bool {
        !address.is_unspecified()
            && self
                .route_to(address)
                .await
                .is_some_and(|route| route.header.kind == RouteType::Local)
    }

    async fn route_to(&self, address: IpAddr) -> Option<RouteMessage> {
        // The kernel rejects the table and the protocol that `RouteMessageBuilder` sets.
        let (family, destination) = match address {
            IpAddr::V4(address) => (AddressFamily::Inet, RouteAddress::Inet(address)),
            IpAddr::V6(address) => (AddressFamily::Inet6, RouteAddress::Inet6(address)),
        };
        let mut request = RouteMessage::default();
        request.header.address_family = family;
        request.header.destination_prefix_length = IpNet::from(address).prefix_len();
        request.attributes.push(RouteAttribute::Destination(destination));
        let routes = self.handle.route().get(request).execute();
        pin!(routes).next().await?.ok()
    }

    /// Returns the routes to an interface that were not added by the kernel.
    pub(super) async fn static_routes(&self, link: &Link) -> Result<Vec<RouteEntry>, Error> {
        let mut filter = RouteMessage::default();
        filter.header.protocol = RouteProtocol::Static;
        filter.attributes.push(RouteAttribute::Oif(link.index));
        let mut routes = self.routes_like(filter).await?;
        routes.retain(|route| route.is_static_on(link));
        Ok(routes)
    }

    async fn routes_like(&self, filter: RouteMessage) -> Result<Vec<RouteEntry>, Error> {
        let mut found = Vec::new();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut request = filter.clone();
            request.header.address_family = family;
            let routes = all(self.handle.route().get(request).execute(), "list routes").await?;
            found.extend(routes.into_iter().filter_map(RouteEntry::read));
        }
        Ok(found)
    }

    /// Adds a route to an interface that [`Self::static_routes`] returns.
    pub(super) async fn add_route(&self, link: &Link, net: IpNet) -> Result<(), Error> {
        let route = RouteMessageBuilder::<IpAddr>::new()
            .destination_prefix(net.addr(), net.prefix_len())
            .map_err(failed(format_args!("add a route to {net}")))?
            .output_interface(link.index)
            .protocol(RouteProtocol::Static)
            .scope(RouteScope::Link);
        let request = self.handle.route().add(route.build());
        request.execute().await.map_err(failed(format_args!("add a route to {net}")))
    }

    pub(super) async fn remove_route(&self, route: RouteEntry) -> Result<(), Error> {
        let request = self.handle.route().del(route.message);
        request.execute().await.map_err(failed(format_args!("remove the route to {}", route.net)))
    }

    pub(super) async fn add_bridge(&self, name: &str) -> Result<(), Error> {
        let request = self.handle.link().add(LinkMessageBuilder::<LinkBridge>::new(name).build());
        request.execute().await.map_err(failed(format_args!("create bridge {name:?}")))
    }

    /// Returns whether the kernel can create interfaces of a kind, and loads its module. Creates nothing.
    pub(super) async fn supports(&self, kind: InfoKind) -> bool {
        // The kernel looks up the kind before it rejects the number of queues.
        let invalid = LinkMessageBuilder::<LinkUnspec>::new_with_info_kind(kind)
            .append_extra_attribute(LinkAttribute::NumTxQueues(0));
        let reply = self.handle.link().add(invalid.build()).execute().await;
        !matches!(reply, Err(rtnetlink::Error::NetlinkError(error)) if error.raw_code() == NO_SUPPORT)
    }

    /// Creates an interface.
    pub(super) async fn add(&self, name: &str, link: LinkMessage) -> Result<(), Error> {
        let request = self.handle.link().add(link);
        request.execute().await.map_err(failed(format_args!("create {name:?}")))
    }

    /// Sets the alias of an interface, which is free text.
    pub(super) async fn set_alias(&self, link: &Link, alias: String) -> Result<(), Error> {
        let change = LinkUnspec::new_with_index(link.index).alias(alias);
        let request = self.handle.link().set(change.build());
        request.execute().await.map_err(failed(format_args!("describe {:?}", link.name)))
    }

    /// Returns the index of an interface, or by default that of the default route.
    pub(super) async fn multicast_interface(&self, name: Option<&str>) -> Result<u32, Error> {
        if let Some(name) = name {
            let link = self.link(name).await?;
            return link.map(|link| link.index).ok_or_else(|| Error::NoParent(name.to_owned()));
        }
        self.default_interface().await?.ok_or_else(|| Error::NoParent("default route".to_owned()))
    }

    /// Returns the index of the interface of the default route for IPv4.
    pub(super) async fn default_interface(&self) -> Result<Option<u32>, Error> {
        let mut request = RouteMessage::default();
        request.header.address_family = AddressFamily::Inet;
        let routes = all(self.handle.route().get(request).execute(), "list routes").await?;
        let defaults = routes.iter().filter(|route| route.header.destination_prefix_length == 0);
        // VPNs add default routes to other tables.
        let default = defaults.min_by_key(|route| route.header.table != RouteHeader::RT_TABLE_MAIN);
        Ok(default.and_then(|route| {
            route.attributes.iter().find_map(|attribute| match attribute {
                RouteAttribute::Oif(index) => Some(*index),
                _ => None,
            })
        }))
    }

    /// Brings an interface up.
    pub(super) async fn set_up(&self, name: &str) -> Result<(), Error> {
        let request = self.handle.link().set(LinkUnspec::new_with_name(name).up().build());
        request.execute().await.map_err(failed(format_args!("bring up {name:?}")))
    }

    /// Sets MTU and hardware address if they differ, and brings the interface up.
    pub(super) async fn configure(
        &self,
        link: &Link,
        mtu: u32,
        hwaddr: &[u8],
    ) -> Result<(), Error> {
        if link.is_up() && link.mtu == mtu && link.hwaddr == hwaddr {
            return Ok(());
        }
        let mut change = LinkUnspec::new_with_index(link.index).up();
        if link.mtu != mtu {
            change = change.mtu(mtu);
        }
        if link.hwaddr != hwaddr {
            change = change.address(hwaddr.to_vec());
        }
        let request = self.handle.link().set(change.build());
        request.execute().await.map_err(failed(format_args!("configure {:?}", link.name)))
    }

    /// Adds an interface to the bridge with this index, or removes it from its bridge (index 0), and brings it up.
    pub(super) async fn set_controller(&self, port: &Link, bridge: u32) -> Result<(), Error> {
        let change = LinkUnspec::new_with_index(port.index).controller(bridge).up();
        let request = self.handle.link().set(change.build());
        request.execute().await.map_err(failed(format_args!("bridge {:?}", port.name)))
    }

    /// Deletes an interface. The kernel blocks the sender for tens of milliseconds, so a separate thread sends the request.
    pub(super) async fn delete(&self, link: &Link) -> Result<(), Error> {
        let action = format!("delete {:?}", link.name);
        let index = link.index;
        let (connection, handle, _) = rtnetlink::new_connection().map_err(failed(&action))?;
        let request = async move {
            tokio::select! {
                deleted = handle.link().del(index).execute() => deleted,
                () = connection => Err(rtnetlink::Error::RequestFailed),
            }
        };
        let runtime = tokio::runtime::Handle::current();
        let deleted = tokio::task::spawn_blocking(move || runtime.block_on(request)).await;
        deleted.map_err(failed(&action))?.map_err(failed(&action))
    }

    /// Adds an address. The host's own packets never have an IPv6 address that is not `preferred`.
    pub(super) async fn add_address(
        &self,
        link: &Link,
        net: IpNet,
        preferred: bool,
    ) -> Result<(), Error> {
        let mut request = self.handle.address().add(link.index, net.addr(), net.prefix_len());
        if net.addr().is_ipv6() && !preferred {
            let mut lifetime = CacheInfo::default();
            lifetime.ifa_valid = u32::MAX;
            request.message_mut().attributes.push(AddressAttribute::CacheInfo(lifetime));
        }
        request.execute().await.map_err(failed(format_args!("add {net} to {:?}", link.name)))
    }

    pub(super) async fn remove_address(&self, address: AddressEntry) -> Result<(), Error> {
        let request = self.handle.address().del(address.message);
        request.execute().await.map_err(failed(format_args!("remove {}", address.net)))
    }
}

async fn one_link(request: LinkGetRequest, key: impl fmt::Debug) -> Result<Option<Link>, Error> {
    match pin!(request.execute()).try_next().await {
        Ok(message) => Ok(message.map(Link::from)),
        Err(rtnetlink::Error::NetlinkError(error)) if error.raw_code() == NO_DEVICE => Ok(None),
        Err(error) => Err(failed(format_args!("find interface {key:?}"))(error)),
    }
}

async fn all<T, S>(stream: S, action: &str) -> Result<Vec<T>, Error>
where
    S: TryStream<Ok = T, Error = rtnetlink::Error>,
{
    stream.try_collect().await.map_err(failed(action))
}

fn failed<E: std::error::Error + Send + Sync + 'static>(
    action: impl fmt::Display,
) -> impl FnOnce(E) -> Error {
    move |source| Error::Netlink { action: action.to_string(), source: Box::new(source) }
}

impl From<LinkMessage> for Link {
    fn from(message: LinkMessage) -> Self {
        let mut link = Self {
            index: message.header.index,
            name: String::new(),
            flags: message.header.flags,
            mtu: 0,
            hwaddr: Vec::new(),
            kind: None,
            controller: None,
            alias: None,
            stats: Stats64::default(),
            bridge: Vec::new(),
            vxlan: Vec::new(),
        };
        for attribute in message.attributes {
            match attribute {
                LinkAttribute::IfName(name) => link.name = name,
                LinkAttribute::Mtu(mtu) => link.mtu = mtu,
                LinkAttribute::Address(hwaddr) => link.hwaddr = hwaddr,
                LinkAttribute::Controller(index) => link.controller = Some(index),
                LinkAttribute::IfAlias(alias) => link.alias = Some(alias),
                LinkAttribute::Stats64(stats) => link.stats = stats,
                LinkAttribute::LinkInfo(infos) => infos.into_iter().for_each(|info| match info {
                    LinkInfo::Kind(kind) => link.kind = Some(kind),
                    LinkInfo::Data(InfoData::Bridge(bridge)) => link.bridge = bridge,
                    LinkInfo::Data(InfoData::Vxlan(vxlan)) => link.vxlan = vxlan,
                    _ => {}
                }),
                _ => {}
            }
        }
        link
    }
}

impl AddressEntry {
    fn read(message: AddressMessage) -> Option<Self> {
        // On point-to-point links, `Address` is the peer's address and `Local` the interface's.
        let find = |wanted: fn(&AddressAttribute) -> Option<IpAddr>| {
            message.attributes.iter().find_map(wanted)
        };
        let address = find(|attribute| match attribute {
            AddressAttribute::Local(address) => Some(*address),
            _ => None,
        })
        .or_else(|| {
            find(|attribute| match attribute {
                AddressAttribute::Address(address) => Some(*address),
                _ => None,
            })
        })?;
        let net = IpNet::new(address, message.header.prefix_len).ok()?;
        Some(Self { index: message.header.index, net, scope: message.header.scope, message })
    }
}

impl RouteEntry {
    fn read(message: RouteMessage) -> Option<Self> {
        Some(Self { net: destination(&message)?, message })
    }

    /// Returns whether the route leads to an interface and was not added by the kernel.
    fn is_static_on(&self, link: &Link) -> bool {
        self.message.header.protocol == RouteProtocol::Static
            && self.message.attributes.contains(&RouteAttribute::Oif(link.index))
    }
}

fn destination(route: &RouteMessage) -> Option<IpNet> {
    let length = route.header.destination_prefix_length;
    route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Destination(RouteAddress::Inet(address)) => {
            IpNet::new((*address).into(), length).ok()
        }
        RouteAttribute::Destination(RouteAddress::Inet6(address)) => {
            IpNet::new((*address).into(), length).ok()
        }
        _ => None,
    })
}
