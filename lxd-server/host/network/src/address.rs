//! Subnets and MAC addresses, and the choice of random subnets for networks with `auto` addresses.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use rand::Rng;
use shared_api::config::Map;

use super::netlink::Netlink;
use super::{Error, fan, sysctl};

/// The subnet of link-local addresses.
const LINK_LOCAL: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0);

/// Limit of random subnets that are tried.
const TRIES_MAX: usize = 1000;

/// Completes the configuration of a new network. Addresses default to `auto`, and such networks use NAT by default.
/// Then replaces `auto` like [`choose`].
///
/// The member that receives the request does this once for the whole cluster.
pub async fn fill(mut config: Map) -> Result<Map, Error> {
    let mut set_defaults = |family: &str, default: &str| {
        let address = format!("{family}.address");
        let nat = format!("{family}.nat");
        if config.get(&address).is_none_or(String::is_empty) {
            config.insert(address.clone(), default.to_owned());
        }
        if config[&address] == "auto" && config.get(&nat).is_none_or(String::is_empty) {
            config.insert(nat, "true".to_owned());
        }
    };
    set_defaults("ipv4", "auto");
    set_defaults("ipv6", if sysctl::has_ipv6() { "auto" } else { "none" });
    choose(config).await
}

/// Replaces `auto` with a random subnet that no interface or route of this host uses, and chooses the underlay of a Fan.
pub async fn choose(config: Map) -> Result<Map, Error> {
    let mut config = fan::choose(config).await?;
    let is_auto = |config: &Map, key| config.get(key).is_some_and(|value| value == "auto");
    if !is_auto(&config, "ipv4.address") && !is_auto(&config, "ipv6.address") {
        return Ok(config);
    }
    let used = used_subnets().await?;
    let mut set = |key: &'static str, random: fn() -> IpNet| -> Result<(), Error> {
        if is_auto(&config, key) {
            let mut tries = std::iter::repeat_with(random).take(TRIES_MAX);
            let free = tries.find(|net| !used.iter().any(|other| overlap(net, other)));
            let net = free.ok_or(Error::NoSubnet(key))?;
            config.insert(key.to_owned(), net.to_string());
        }
        Ok(())
    };
    set("ipv4.address", random_v4)?;
    set("ipv6.address", random_v6)?;
    Ok(config)
}

/// Returns the subnets of all interfaces and routes.
async fn used_subnets() -> Result<Vec<IpNet>, Error> {
    let netlink = Netlink::open()?;
    let addresses = netlink.addresses().await?;
    let mut used: Vec<IpNet> = addresses.into_iter().map(|address| address.net).collect();
    used.extend(netlink.routes().await?.into_iter().map(|route| route.net));
    Ok(used)
}

/// Returns whether two subnets have an address in common.
pub fn overlap(one: &IpNet, other: &IpNet) -> bool {
    one.contains(&other.network()) || other.contains(&one.network())
}

/// Parses a MAC address.
pub fn parse_hwaddr(text: &str) -> Option<[u8; 6]> {
    let bytes: Vec<u8> =
        text.split(':').map(|byte| u8::from_str_radix(byte, 16).ok()).collect::<Option<_>>()?;
    bytes.try_into().ok()
}

/// Returns a MAC address as `00:16:3e:…`.
pub fn hwaddr_text(hwaddr: [u8; 6]) -> String {
    hwaddr.map(|byte| format!("{byte:02x}")).join(":")
}

/// Returns the address that an interface with this MAC address chooses in a subnet.
pub fn autoconfigured(subnet: Ipv6Addr, hwaddr: [u8; 6]) -> Ipv6Addr {
    let [a, b, c, d, e, f] = hwaddr;
    let interface = u64::from_be_bytes([a ^ 2, b, c, 0xff, 0xfe, d, e, f]);
    Ipv6Addr::from(u128::from(subnet) >> 64 << 64 | u128::from(interface))
}

/// Returns the link-local address of an interface with this MAC address.
pub fn link_local(hwaddr: [u8; 6]) -> Ipv6Addr {
    autoconfigured(LINK_LOCAL, hwaddr)
}

/// Returns a subnet of the form 10.X.Y.1/24.
fn random_v4() -> IpNet {
    let [x, y] = rand::rng().random::<[u8; 2]>();
    Ipv4Net::new_assert(Ipv4Addr::new(10, x, y, 1), 24).into()
}

/// Returns a subnet of the form fd42:X:Y:Z::1/64.
fn random_v6() -> IpNet {
    let [x, y, z] = rand::rng().random::<[u16; 3]>();
    Ipv6Net::new_assert(Ipv6Addr::new(0xfd42, x, y, z, 0, 0, 0, 1), 64).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn autoconfigured_addresses_are_those_of_the_kernel() {
        let address = autoconfigured("fe80::1".parse().unwrap(), [0, 0x16, 0x3e, 1, 2, 3]);
        assert_eq!(address, link_local([0, 0x16, 0x3e, 1, 2, 3]));
        assert_eq!(address.to_string(), "fe80::216:3eff:fe01:203");
    }

    #[test]
    fn subnets_overlap_if_one_contains_the_other() {
        for (one, other, expected) in [
            ("10.1.2.1/24", "10.1.2.77/25", true),
            ("10.1.2.1/24", "10.0.0.0/8", true),
            ("10.1.2.1/24", "10.1.3.0/24", false),
            ("10.1.2.1/24", "fd42::1/64", false),
            ("fd42:1:2:3::1/64", "fd42:1:2::/48", true),
        ] {
            let [one, other] = [one, other].map(|net| net.parse::<IpNet>().unwrap());
            assert_eq!(overlap(&one, &other), expected, "{one} {other}");
            assert_eq!(overlap(&other, &one), expected, "{other} {one}");
        }
    }
}
