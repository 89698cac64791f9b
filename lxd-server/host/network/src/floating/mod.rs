//! Floating addresses on the interfaces of this host.
//!
//! An address has the lifetime of its member's lease, so the kernel removes it even if the daemon hangs.

mod neighbours;
pub(super) mod rules;

pub use rules::api_socket;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use base::clock;
use ipnet::IpNet;
use rtnetlink::packet_route::link::LinkFlags;

use super::netlink::{AddressEntry, Netlink, Tag};
use super::{Error, hwaddr_text};
use neighbours::Sender;

/// The kernel's timers fire up to an eighth late, and it checks the lifetimes at least every two minutes.
const TIMER_SLACK_MAX: Duration = Duration::from_secs(15);
/// Duration of a request after which its lifetime counts as outdated.
const REQUEST_MAX: Duration = Duration::from_millis(100);

/// The reason why this host cannot have a floating address.
#[derive(Debug, thiserror::Error)]
pub enum Unsuitable {
    #[error("It is in no subnet of the host; choose another address, or set \"floating.parent\"")]
    NoSubnet,
    #[error("It is reserved in the subnet {0}")]
    Reserved(IpNet),
    #[error("Interface {0:?} is not an Ethernet interface")]
    NoEthernet(String),
    #[error("Interface {0:?} has no link")]
    NoLink(String),
    #[error("Interface {0:?} has no IPv6")]
    NoIpv6(String),
    #[error(transparent)]
    Host(#[from] Error),
}

/// The time at which the kernel removes an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    Never,
    /// At the end of a lease, which is a time since the boot of the host.
    At(Duration),
}

/// The addresses of this host at one time.
pub struct Addresses {
    netlink: Netlink,
    tag: Tag,
    entries: Vec<AddressEntry>,
}

/// A floating address with the interface to which it belongs on this host.
#[derive(Clone, Debug)]
pub struct Position {
    name: String,
    sender: Sender,
}

impl Addresses {
    /// Reads the addresses for the daemon with the data directory `root`.
    pub async fn read(root: &Path) -> Result<Self, Error> {
        let netlink = Netlink::open()?;
        let entries = netlink.addresses_with_floating().await?;
        Ok(Self { netlink, tag: Tag::of_daemon(root), entries })
    }

    /// Returns the floating addresses of this daemon.
    pub fn floating(&self) -> BTreeSet<IpAddr> {
        self.own().map(|entry| entry.net.addr()).collect()
    }

    /// Returns whether another program has given the host this address.
    pub fn is_foreign(&self, address: IpAddr) -> bool {
        let mut same = self.entries.iter().filter(|entry| entry.net.addr() == address);
        same.any(|entry| entry.tag() != Some(self.tag))
    }

    /// Finds the interface for an address: `parent`, or else the one with the smallest subnet that contains it.
    pub async fn locate(
        &self,
        address: IpAddr,
        parent: Option<&str>,
    ) -> Result<Position, Unsuitable> {
        let ordinary = self.entries.iter().filter(|entry| entry.tag().is_none());
        let subnets = ordinary.filter(|entry| entry.net.contains(&address));
        let subnet = subnets.max_by_key(|entry| entry.net.prefix_len());
        if let Some(entry) = subnet.filter(|entry| is_reserved(address, entry.net)) {
            return Err(Unsuitable::Reserved(entry.net.trunc()));
        }

        let link = match parent {
            Some(name) => {
                self.netlink.link(name).await?.ok_or_else(|| Error::NoParent(name.to_owned()))?
            }
            None => {
                let index = subnet.ok_or(Unsuitable::NoSubnet)?.index;
                self.netlink.link_at(index).await?.ok_or(Unsuitable::NoSubnet)?
            }
        };

        let has_neighbours = !link.flags.intersects(LinkFlags::Loopback | LinkFlags::Noarp);
        let Some(hwaddr) = link.hwaddr.as_slice().try_into().ok().filter(|_| has_neighbours) else {
            return Err(Unsuitable::NoEthernet(link.name));
        };
        if !link.flags.contains(LinkFlags::Up | LinkFlags::LowerUp) {
            return Err(Unsuitable::NoLink(link.name));
        }

        let mut on_link = self.entries.iter().filter(|entry| entry.index == link.index);
        if address.is_ipv6() && !on_link.any(|entry| entry.net.addr().is_ipv6()) {
            return Err(Unsuitable::NoIpv6(link.name));
        }
        Ok(Position { sender: Sender { interface: link.index, hwaddr, address }, name: link.name })
    }

    /// Adds an address or replaces its expiry. Returns `false`, and removes it, if too little time is left.
    pub async fn set(&self, position: &Position, expiry: Expiry) -> Result<bool, Error> {
        let address = position.sender.address;
        let is_misplaced = |entry: &AddressEntry| {
            entry.net.addr() == address && entry.index != position.sender.interface
        };
        if self.own().any(is_misplaced) {
            self.remove(address).await?;
        }

        self.set_on(position.sender.interface, address, expiry).await
    }

    /// Replaces the expiry of an address that the host has.
    pub async fn renew(&self, address: IpAddr, expiry: Expiry) -> Result<(), Error> {
        match self.find(address).await? {
            Some(entry) => self.set_on(entry.index, address, expiry).await.map(drop),
            None => Ok(()),
        }
    }

    /// Removes a floating address of this daemon, if the host has it now.
    pub async fn remove(&self, address: IpAddr) -> Result<(), Error> {
        while let Some(entry) = self.find(address).await? {
            let removed = self.netlink.remove_address(entry).await;
            // The request also fails if the address has just expired.
            if removed.is_err() && self.find(address).await?.is_some() {
                return removed;
            }
        }
        Ok(())
    }

    async fn set_on(&self, interface: u32, address: IpAddr, expiry: Expiry) -> Result<bool, Error> {
        // The lifetime begins when the kernel receives the request, which is too late if the daemon was paused.
        loop {
            let begin = clock::since_boot();
            let seconds = match expiry {
                Expiry::Never => u32::MAX,
                Expiry::At(end) => lifetime(end.saturating_sub(begin)),
            };
            if seconds == 0 {
                return self.remove(address).await.map(|()| false);
            }

            self.netlink.set_floating(interface, address, self.tag, seconds).await?;
            if expiry == Expiry::Never || clock::since_boot() < begin + REQUEST_MAX {
                return Ok(true);
            }
        }
    }

    async fn find(&self, address: IpAddr) -> Result<Option<AddressEntry>, Error> {
        let mut present = self.netlink.addresses_with_floating().await?.into_iter();
        Ok(present.find(|entry| entry.net.addr() == address && entry.tag() == Some(self.tag)))
    }

    fn own(&self) -> impl Iterator<Item = &AddressEntry> {
        self.entries.iter().filter(|entry| entry.tag() == Some(self.tag))
    }
}

impl Position {
    /// Returns the name of the interface.
    pub fn interface(&self) -> &str {
        &self.name
    }

    /// Makes the neighbours send the packets for the address to this host.
    pub fn announce(&self) -> Result<(), Error> {
        self.sender.announce().map_err(self.failed("announce a floating address on"))
    }

    /// Asks the neighbours for the address, and returns the MAC address of one that has it.
    pub async fn probe(&self) -> Result<Option<String>, Error> {
        let user = self.sender.probe().await.map_err(self.failed("probe an address on"))?;
        Ok(user.map(hwaddr_text))
    }

    fn failed(&self, action: &'static str) -> impl FnOnce(std::io::Error) -> Error {
        Error::host(action, Path::new(&self.name))
    }
}

/// Returns whether an address stands for its subnet, for the routers in it, or for all its hosts.
fn is_reserved(address: IpAddr, subnet: IpNet) -> bool {
    let has_reserved = subnet.prefix_len() + 1 < subnet.max_prefix_len();
    let is_broadcast = address.is_ipv4() && address == subnet.broadcast();
    has_reserved && (address == subnet.network() || is_broadcast)
}

/// Returns the lifetime in seconds for the rest of a lease. The kernel checks lifetimes at most once per second, and the
/// margin of a fence covers that delay.
fn lifetime(rest: Duration) -> u32 {
    let slack = (rest / 8).min(TIMER_SLACK_MAX);
    rest.saturating_sub(slack).as_secs().try_into().unwrap_or(u32::MAX - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lifetime_leaves_room_for_late_timers() {
        let rests = [0, 1_100, 2_990, 9_990, 1_800_000].map(Duration::from_millis);
        assert_eq!(rests.map(lifetime), [0, 0, 2, 8, 1_785]);
    }

    #[test]
    fn only_large_subnets_reserve_addresses() {
        for (address, subnet, expected) in [
            ("192.0.2.0", "192.0.2.1/24", true),
            ("192.0.2.255", "192.0.2.1/24", true),
            ("192.0.2.255", "192.0.2.1/23", false),
            ("192.0.2.0", "192.0.2.1/31", false),
            ("2001:db8::", "2001:db8::1/64", true),
            ("2001:db8::ff", "2001:db8::1/120", false),
        ] {
            let found = is_reserved(address.parse().unwrap(), subnet.parse().unwrap());
            assert_eq!(found, expected, "{address} in {subnet}");
        }
    }
}
