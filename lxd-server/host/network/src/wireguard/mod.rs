//! The *link*: a WireGuard interface that carries the VXLAN packets of all encrypted networks with the same port.
//!
//! The ends of VXLAN are link-local addresses on this interface, so the kernel neither sends nor accepts its packets on any
//! other, whatever the routes and the firewall are. Each public key has its own address. A member can therefore be a peer
//! with two keys, and switches between them without waiting for the others.

mod attachment;
mod keys;

pub use attachment::Attachment;
pub use keys::{KeyFiles, PublicKey};

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::path::Path;

use ipnet::Ipv6Net;
use rtnetlink::LinkWireguard;
use rtnetlink::packet_route::link::InfoKind;
use shared_api::config::encryption;

use super::netlink::{Link, Netlink};
use super::plan::{MTU, Plan};
use super::{Error, Network, sysctl, tunnel};
use host_system::programs::Program;

/// Bytes that WireGuard adds to each packet, by the version of IP between the members.
pub(super) const OVERHEAD: (u32, u32) = (60, 80);
/// The first letters of the names of all interfaces.
const PREFIX: &str = "lxdwg";
/// The port of the service `discard`.
const DISCARD: u16 = 9;

/// The settings of a link on this member, which are the same for all its networks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encryption {
    /// The UDP port, which is the same on all members.
    pub port: u16,
    /// The address of this host.
    pub local: IpAddr,
    /// The files and the key of this member, from [`Attachment::attach`].
    pub files: KeyFiles,
    pub key: PublicKey,
    /// The keys of the other members, with the addresses of their hosts.
    pub peers: BTreeMap<PublicKey, IpAddr>,
    /// The values of `bridge.mtu` in the networks of the link; `None` stands for the default.
    pub mtus: BTreeSet<Option<u32>>,
}

impl Encryption {
    /// Returns an error if this host cannot encrypt tunnels. Changes nothing.
    pub async fn check_support() -> Result<(), Error> {
        if !Netlink::open()?.supports(InfoKind::Wireguard).await {
            return Err(Error::NoEncryption("the kernel has no WireGuard"));
        }
        if !sysctl::has_ipv6() {
            return Err(Error::NoEncryption("the kernel has no IPv6"));
        }
        let missing = "the package wireguard-tools is missing";
        let version = Program::new("wg").arg("--version").run().await;
        version.map(drop).map_err(|_| Error::NoEncryption(missing))
    }

    /// Returns an error if this host can neither use nor create the link with a port. `root` is the daemon's directory.
    pub async fn check_port(root: &Path, port: u16) -> Result<(), Error> {
        Self::check_support().await?;
        let is_taken = attachment::find_link(root, port)?.is_none() && is_bound(port);
        if is_taken { Err(Error::TunnelPortInUse(port)) } else { Ok(()) }
    }

    /// Returns the lines for `wg` that follow the private key.
    fn settings(&self) -> String {
        let peer = |(key, host): (&PublicKey, &IpAddr)| {
            let endpoint = SocketAddr::new(*host, self.port);
            let address = key.address();
            format!("[Peer]\nPublicKey={key}\nEndpoint={endpoint}\nAllowedIPs={address}/128\n")
        };
        format!("ListenPort={}\n{}", self.port, String::from_iter(self.peers.iter().map(peer)))
    }

    /// Returns whether the output of `wg show INTERFACE dump` has exactly these settings. See wg(8) for its format.
    fn matches(&self, dump: &str) -> bool {
        let present = dump.lines().map(|line| match Vec::from_iter(line.split('\t'))[..] {
            [_private, key, port, _mark] => format!("{key} {port}"),
            [key, _preshared, endpoint, allowed, ..] => format!("{key} {endpoint} {allowed}"),
            _ => String::new(),
        });

        let peers = self.peers.iter().map(|(key, host)| {
            format!("{key} {} {}/128", SocketAddr::new(*host, self.port), key.address())
        });
        let wanted = peers.chain([format!("{} {}", self.key, self.port)]);
        BTreeSet::from_iter(present) == BTreeSet::from_iter(wanted)
    }

    /// Sends each peer an empty packet, which starts a handshake. A peer whose own attempt came before this host was ready
    /// would otherwise wait five seconds for its next one.
    fn greet(&self, link: &Link) {
        let Ok(socket) = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)) else { return };
        for key in self.peers.keys() {
            // After a failure, the handshake starts with the next packet of the network.
            let _ = socket.send_to(&[], SocketAddrV6::new(key.address(), DISCARD, 0, link.index));
        }
    }
}

/// Checks that this host can encrypt a new network, if its keys ask for that.
pub(super) async fn check(network: &Network) -> Result<(), Error> {
    let Some(port) = encryption::port(&network.config) else { return Ok(()) };
    Encryption::check_port(&network.root, port).await
}

/// Creates or changes the interface of a network's link and returns it, if the plan has encryption.
pub(super) async fn apply(netlink: &Netlink, plan: &Plan) -> Result<Option<Link>, Error> {
    let Some(encryption) = plan.encryption() else { return Ok(None) };
    let name = encryption.files.interface().to_owned();
    if netlink.link(&name).await?.is_none() {
        Encryption::check_support().await?;
        netlink.add(&name, LinkWireguard::new(&name).build()).await?;
    }
    let link = netlink.link(&name).await?.filter(is_interface).ok_or(Error::Exists(name))?;
    sysctl::enable_ipv6(&link.name)?;

    // The MTU of the interface limits those of the VXLAN ports. The MTU of IPv6 limits the packets.
    let largest = tunnel::largest_mtu(plan);
    let mtu = largest.max(MTU) + tunnel::OVERHEAD.1;
    if link.mtu != mtu || !link.is_up() {
        netlink.configure(&link, mtu, &link.hwaddr).await?;
    }
    sysctl::set_ipv6_mtu(&link.name, largest + tunnel::OVERHEAD.1)?;

    let own = Ipv6Net::new_assert(encryption.key.address(), 64).into();
    if netlink.addresses_of(&link).await?.iter().all(|entry| entry.net != own) {
        netlink.add_address(&link, own, true).await?;
    }
    restore(plan).await?;
    Ok(Some(link))
}

/// Gives the existing interface of a network's link its key, port and peers, unless it has exactly these.
pub(super) async fn restore(plan: &Plan) -> Result<(), Error> {
    let Some(encryption) = plan.encryption() else { return Ok(()) };
    let name = encryption.files.interface();

    // The output contains the private key.
    if encryption.matches(&Program::new("wg").args(["show", name, "dump"]).run().await?) {
        return Ok(());
    }

    let link = Netlink::open()?.link(name).await?.ok_or_else(|| Error::NotFound(name.into()))?;
    configure(&link, encryption).await
}

/// Removes the interface of a link, if it exists. The kernel removes the VXLAN ports with it.
pub(super) async fn remove(files: &KeyFiles) -> Result<(), Error> {
    let netlink = Netlink::open()?;
    match netlink.link(files.interface()).await?.filter(is_interface) {
        Some(link) => netlink.delete(&link).await,
        None => Ok(()),
    }
}

/// Removes the links that no network uses, around a change of a network. `root` is the daemon's directory.
///
/// Their interfaces go first, because a tunnel in cleartext may take over the port. Their keys stay for a rollback, until
/// the change has succeeded.
pub(super) async fn without_unused<T>(
    root: &Path,
    change: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let unused = attachment::unused(root)?;
    for files in &unused {
        remove(files).await?;
    }

    let result = change.await?;
    attachment::forget(root, unused).map(|()| result)
}

/// Removes the addresses of earlier keys from an interface, except for `kept`.
pub(super) async fn remove_addresses(
    netlink: &Netlink,
    link: &Link,
    kept: &[IpAddr],
) -> Result<(), Error> {
    let mut addresses = netlink.addresses_of(link).await?;
    addresses.retain(|entry| !kept.contains(&entry.net.addr()));
    for address in addresses {
        netlink.remove_address(address).await?;
    }
    Ok(())
}

/// Returns the name of the interface of a new link.
pub(super) fn default_interface(port: u16) -> String {
    format!("{PREFIX}{port}")
}

/// Returns whether an interface is that of a link.
pub(super) fn is_interface(link: &Link) -> bool {
    link.kind == Some(InfoKind::Wireguard) && link.name.starts_with(PREFIX)
}

/// Passes the key and the peers to the kernel. Sessions with unchanged peers continue.
async fn configure(link: &Link, encryption: &Encryption) -> Result<(), Error> {
    let key = encryption.files.private()?;
    let text = format!("[Interface]\nPrivateKey={}\n{}", key.secret(), encryption.settings());
    let program = Program::new("wg").args(["syncconf", &link.name, "/dev/stdin"]).stdin(text);
    if let Err(failure) = program.run().await {
        let port = Program::new("wg").args(["show", &link.name, "listen-port"]).run().await?;
        let is_taken = port.trim().parse() != Ok(encryption.port) && is_bound(encryption.port);
        return Err(if is_taken {
            Error::TunnelPortInUse(encryption.port)
        } else {
            failure.into()
        });
    }
    encryption.greet(link);
    Ok(())
}

/// Returns whether a UDP port is in use for any version of IP, because WireGuard binds it for both.
fn is_bound(port: u16) -> bool {
    let addresses: [IpAddr; 2] = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    let is_in_use = |address| {
        UdpSocket::bind((address, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    };
    addresses.into_iter().any(is_in_use)
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Encryption {
        /// Returns a link on the default port without peers, whose key consists of the letter A.
        pub(crate) fn example(local: IpAddr) -> Self {
            Self {
                port: 4790,
                local,
                files: KeyFiles::of("/lxd".as_ref(), &default_interface(4790)),
                key: format!("{}=", "A".repeat(43)).parse().unwrap(),
                peers: BTreeMap::new(),
                mtus: BTreeSet::new(),
            }
        }
    }

    #[test]
    fn each_change_of_the_key_the_port_and_the_peers_is_noticed() {
        let key = |letter: &str| format!("{}=", letter.repeat(43)).parse::<PublicKey>().unwrap();
        let peers = [(key("E"), "fd00::2".parse().unwrap())].into();
        let encryption = Encryption { peers, ..Encryption::example("fd00::1".parse().unwrap()) };

        let own = format!("private\t{}\t4790\toff\n", key("A"));
        let peer = |key: PublicKey| {
            format!("{key}\t(none)\t[fd00::2]:4790\t{}/128\t17\t92\t180\toff\n", key.address())
        };
        let intact = own.clone() + &peer(key("E"));
        assert!(encryption.matches(&intact));

        for changed in [
            own,
            intact.clone() + &peer(key("I")),
            intact.replace("AAAA", "IIII"),
            intact.replace("\t4790", "\t4791"),
            intact.replace("fd00::2", "fd00::3"),
            intact.replace("/128", "/128,::/0"),
        ] {
            assert!(!encryption.matches(&changed), "{changed}");
        }
    }
}
