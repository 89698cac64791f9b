//! Test packets between hosts. The receiver records them instead of answering, so each direction has a separate result.

mod end;
mod geneve;
mod socket;

pub use end::{End, Interfaces};
pub use geneve::{Unmeasurable, geneve_ends};

use base::id::MemberId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use rustix::net::sockopt::{
    Ipv4PathMtuDiscovery, Ipv6PathMtuDiscovery, set_ip_mtu_discover, set_ipv6_mtu_discover,
};
use serde::{Deserialize, Serialize};

use end::Connection;
use socket::{Layer, RawSocket};

/// The start of each payload. It is not a valid header of VXLAN, WireGuard or Geneve, so the kernel discards such a datagram.
const MAGIC: [u8; MAGIC_BYTES as usize] = *b"LXDprobe";
const MAGIC_BYTES: u8 = 8;

/// The way that test packets take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Ethernet frames inside the tunnels, like those of instances. OVN networks take [`Route::Port`] instead.
    Tunnel,
    /// Datagrams with the addresses, the port and the size of a tunnel's packets, for a host that has no tunnels yet.
    Port,
}

/// The size of a test packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Size {
    Small,
    /// The MTU of the network.
    Full,
}

/// The largest packets that have arrived, by network and by the node id of the sender.
pub type Arrivals = BTreeMap<String, BTreeMap<MemberId, Size>>;

/// The part of this host in one measurement. The kernel queues the packets of the others while it exists.
pub struct Probe {
    id: u32,
    node: MemberId,
    ends: BTreeMap<String, End>,
    sockets: BTreeMap<Layer, RawSocket>,
    arrivals: Mutex<Arrivals>,
}

/// The content of a test packet.
#[derive(Serialize, Deserialize)]
struct Label<'a> {
    sender: MemberId,
    network: &'a str,
    size: Size,
}

impl Probe {
    /// Starts to receive the packets of the measurement `id`. `node` identifies this host in its own packets.
    pub fn open(
        id: u32,
        node: MemberId,
        route: Route,
        ends: BTreeMap<String, End>,
    ) -> io::Result<Self> {
        let layers = BTreeSet::from_iter(ends.values().map(|end| match route {
            Route::Tunnel if !end.is_geneve => Layer::Ethernet,
            _ if end.address.is_ipv4() => Layer::Udp4,
            _ => Layer::Udp6,
        }));

        let mut sockets = BTreeMap::new();
        for layer in layers {
            sockets.insert(layer, RawSocket::open(layer, MAGIC_BYTES, id)?);
        }
        Ok(Self { id, node, ends, sockets, arrivals: Mutex::default() })
    }

    /// Returns whether the tunnel of a network belongs to OVN.
    pub fn is_geneve(&self, network: &str) -> bool {
        self.ends.get(network).is_some_and(|end| end.is_geneve)
    }

    /// Sends a packet of each size through the tunnel of a network, which copies them to all members.
    pub fn send_through(&self, interfaces: &Interfaces, network: &str) {
        let Some(socket) = self.sockets.get(&Layer::Ethernet) else { return };
        let Some(Connection { bridge, port }) = interfaces.connection(network) else { return };

        for payload in self.payloads(network, bridge.mtu) {
            // A packet that cannot leave counts as lost.
            let _ = socket.send_frame(port.index, &bridge.hwaddr, &payload);
        }
    }

    /// Sends a datagram of each size to the port of a network on another host.
    pub fn send_to(&self, network: &str, host: IpAddr) -> io::Result<()> {
        let Some(end) = self.ends.get(network).filter(|end| !end.lacks_address()) else {
            return Ok(());
        };
        let source = match end.address {
            address if !end.is_encrypted => address,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };

        let socket = UdpSocket::bind((source, 0))?;
        socket.set_nonblocking(true)?;
        // Unlike `DO`, `PROBE` ignores the cached MTU of the path, which outlasts a repair.
        match source {
            IpAddr::V4(_) if end.may_fragment => {
                set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::DONT)?;
            }
            IpAddr::V4(_) => set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::PROBE)?,
            IpAddr::V6(_) if end.may_fragment => {}
            IpAddr::V6(_) => set_ipv6_mtu_discover(&socket, Ipv6PathMtuDiscovery::PROBE)?,
        }

        let header_bytes = if source.is_ipv4() { 28 } else { 48 };
        for payload in self.payloads(network, end.packet_bytes() - header_bytes) {
            // A packet that cannot leave counts as lost.
            let _ = socket.send_to(&payload, (host, end.port));
        }
        Ok(())
    }

    /// Returns the packets that have arrived since the start.
    pub fn arrivals(&self) -> Arrivals {
        let mut arrivals = self.arrivals.lock();
        let prefix = self.prefix();

        for payload in
            self.sockets.values().flat_map(|socket| std::iter::from_fn(|| socket.receive()))
        {
            let Some(content) = payload.strip_prefix(prefix.as_slice()) else { continue };
            let Ok(label) = postcard::from_bytes::<Label>(content) else { continue };

            let senders = arrivals.entry(label.network.to_owned()).or_default();
            let largest = senders.entry(label.sender).or_insert(label.size);
            *largest = label.size.max(*largest);
        }
        arrivals.clone()
    }

    fn prefix(&self) -> Vec<u8> {
        [&MAGIC[..], &self.id.to_be_bytes()].concat()
    }

    fn payloads(&self, network: &str, full_bytes: u32) -> [Vec<u8>; 2] {
        [Size::Small, Size::Full].map(|size| {
            let label = Label { sender: self.node, network, size };
            let mut payload = postcard::to_extend(&label, self.prefix()).expect("a vector grows");
            if size == Size::Full {
                payload.resize(full_bytes as usize, 0);
            }
            payload
        })
    }
}
