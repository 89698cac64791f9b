//! Ends the DHCP lease of an interface that has left this host. dnsmasq would otherwise withhold the address from
//! its next owner until the lease expires.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::Path;

use super::parse_hwaddr;

const SERVER_PORT: u16 = 67;

/// Releases the IPv4 lease of a MAC address, if it has one. `network` is the directory of the network. Failures are
/// only logged, because the lease also expires.
pub(super) fn release(network: &Path, hwaddr: &str) {
    let leases = fs::read_to_string(network.join("dnsmasq.leases")).unwrap_or_default();
    // A line starts with the expiry, the MAC address and the IP address.
    let lease = |line: &str| {
        let mut words = line.split(' ').skip(1);
        let own = words.next().filter(|word| *word == hwaddr)?;
        parse_hwaddr(own).zip(words.next()?.parse().ok())
    };
    let Some((client, address)) = leases.lines().find_map(lease) else { return };
    if let Err(error) = send(client, address) {
        tracing::warn!(%address, %error, "Failed to release a DHCP lease");
    }
}

/// Sends DHCPRELEASE to the server on this host.
fn send(client: [u8; 6], address: Ipv4Addr) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    // Connecting sends nothing, but selects the first address of the bridge, by which dnsmasq identifies itself.
    socket.connect((address, SERVER_PORT))?;
    let IpAddr::V4(server) = socket.local_addr()?.ip() else { return Ok(()) };
    socket.send_to(&message(client, address, server), (server, SERVER_PORT)).map(drop)
}

/// Returns a DHCPRELEASE as RFC 2131 defines it.
fn message(client: [u8; 6], address: Ipv4Addr, server: Ipv4Addr) -> Vec<u8> {
    const REQUEST_ON_ETHERNET: [u8; 3] = [1, 1, 6];
    const MAGIC_COOKIE: [u8; 4] = [99, 130, 83, 99];
    const TYPE_RELEASE: [u8; 3] = [53, 1, 7];
    const SERVER_IDENTIFIER: [u8; 2] = [54, 4];
    const END: [u8; 1] = [255];
    let mut header = [0; 236];
    header[..3].copy_from_slice(&REQUEST_ON_ETHERNET);
    header[12..16].copy_from_slice(&address.octets());
    header[28..34].copy_from_slice(&client);
    [&header[..], &MAGIC_COOKIE, &TYPE_RELEASE, &SERVER_IDENTIFIER, &server.octets(), &END].concat()
}
