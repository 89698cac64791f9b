//! Bridges with `bridge.mode=fan`. Each member has a part of the overlay subnet, which follows from its address in the
//! underlay subnet.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

use super::check::{self, Checked};
use super::device::get;
use super::{Effective, Invalid, Map, setting};

/// The key with the subnet of the hosts.
pub const UNDERLAY: &str = "fan.underlay_subnet";
/// The member-specific key with the address of a host in the underlay.
pub const UNDERLAY_ADDRESS: &str = "volatile.fan.underlay_address";
/// The default and the largest MTU.
pub const MTU: u32 = 1450;

/// The longest name that LXD accepts.
const NAME_MAX: usize = 11;
/// The keys of IPv4 that do not contradict the addresses of a Fan.
const IPV4_KEYS: [&str; 4] = ["ipv4.dhcp.expiry", "ipv4.firewall", "ipv4.nat", "ipv4.nat.order"];

/// The subnets of a Fan network. The overlay has 256 addresses for each address of the underlay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fan {
    underlay: Ipv4Net,
    overlay: Ipv4Net,
}

impl Fan {
    /// Reads the subnets of a Fan network whose `auto` has been replaced.
    ///
    /// # Errors
    /// A subnet is missing or has an unsupported size.
    pub fn of(config: &Map) -> Result<Self, Invalid> {
        let underlay = get(config, UNDERLAY).and_then(|subnet| subnet.parse().ok());
        let missing = || Invalid::new(format_args!("\"{UNDERLAY}\" must be set in 'fan' mode"));
        let overlay = Effective::network(config).parsed(setting::network::FAN_OVERLAY_SUBNET);
        Self::new(underlay.ok_or_else(missing)?, overlay)
    }

    /// Returns the subnet of the hosts.
    pub fn underlay(self) -> Ipv4Net {
        self.underlay
    }

    /// Returns this Fan with the largest underlay, if the overlay has room for it.
    pub fn widened(self) -> Option<Self> {
        Self::new(Ipv4Net::new_assert(self.underlay.addr(), 16).trunc(), self.overlay).ok()
    }

    /// Returns the VXLAN ID, which consists of the upper 24 bits of the overlay.
    pub fn id(self) -> u32 {
        self.overlay.network().to_bits() >> 8
    }

    /// Returns the address of the bridge on a host, or `None` if the host is outside the underlay.
    pub fn gateway(self, host: Ipv4Addr) -> Option<Ipv4Net> {
        let Self { underlay, overlay } = self;
        let part = (host & underlay.hostmask()).to_bits();
        let part = part << (underlay.prefix_len() - overlay.prefix_len());
        let address = Ipv4Addr::from_bits(overlay.network().to_bits() | part | 1);
        underlay.contains(&host).then(|| Ipv4Net::new_assert(address, overlay.prefix_len()))
    }

    fn new(underlay: Ipv4Net, overlay: Ipv4Net) -> Result<Self, Invalid> {
        Err(Invalid::new(match (underlay.prefix_len(), overlay.prefix_len()) {
            (16, 8) | (24, 8 | 16) => return Ok(Self { underlay, overlay }),
            (16, 16) => "Underlay or overlay networks too large to accommodate the FAN",
            (16 | 24, _) => "Only /8 or /16 overlays are supported at this time",
            _ => "Only /16 or /24 underlays are supported at this time",
        }))
    }
}

/// Returns whether the keys of a network select the mode `fan`.
pub fn is_enabled(config: &Map) -> bool {
    get(config, "bridge.mode") == Some("fan")
}

/// Checks the keys of a bridge that depend on its mode.
pub(super) fn check(name: &str, config: &Map) -> Result<(), Invalid> {
    let mut keys = config.keys().map(String::as_str).filter(|key| get(config, key).is_some());
    if !is_enabled(config) {
        return match keys.any(|key| key.starts_with("fan.")) {
            true => Err(Invalid::new("FAN configuration may only be set when in 'fan' mode")),
            false => Ok(()),
        };
    }
    if name.len() > NAME_MAX {
        return Err(Invalid::new(format_args!(
            "Network name too long to use with the FAN (must be {NAME_MAX} characters or less)"
        )));
    }
    if let Some(reason) = keys.find_map(conflict) {
        return Err(Invalid::new(reason));
    }
    if get(config, "bridge.mtu").is_some_and(|mtu| mtu.parse().is_ok_and(|mtu: u32| mtu > MTU)) {
        return Err(Invalid::new(format_args!("Maximum MTU for a VXLAN FAN bridge is {MTU}")));
    }
    match get(config, UNDERLAY) {
        None | Some("auto") => Ok(()),
        Some(_) => Fan::of(config).map(drop),
    }
}

/// Checks a value of [`UNDERLAY`].
pub(super) fn underlay(value: &str) -> Checked {
    if value == "auto" { Ok(()) } else { check::ipv4_network(value) }
}

/// Returns the reason why a Fan cannot have a key.
fn conflict(key: &str) -> Option<&'static str> {
    match key.split_once('.')? {
        ("ipv4", _) if !IPV4_KEYS.contains(&key) => {
            Some("IPv4 configuration may not be set when in 'fan' mode")
        }
        ("ipv6", _) => Some("IPv6 configuration may not be set when in 'fan' mode"),
        ("bridge", "hwaddr") => Some("Cannot use static \"bridge.hwaddr\" MAC address in fan mode"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::network::validate;

    fn config(words: &str) -> Map {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        let pairs = [("bridge.mode", "fan")].into_iter().chain(pairs);
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn fan_addresses_match_lxd() {
        for (underlay, overlay, host, gateway, id) in [
            ("10.87.0.0/16", "", "10.87.2.13", "240.2.13.1/8", 15_728_640),
            ("10.87.1.0/24", "", "10.87.1.11", "240.11.0.1/8", 15_728_640),
            ("10.87.1.0/24", "250.7.0.0/16", "10.87.1.11", "250.7.11.1/16", 0xfa_0700),
        ] {
            let words = format!("{UNDERLAY}={underlay} fan.overlay_subnet={overlay}");
            let fan = Fan::of(&config(&words)).unwrap();
            assert_eq!(fan.gateway(host.parse().unwrap()).unwrap().to_string(), gateway);
            assert_eq!(fan.gateway(Ipv4Addr::new(10, 88, 1, 11)), None);
            assert_eq!(fan.id(), id);
        }
    }

    #[test]
    fn fan_rejects_invalid_keys() {
        let problem = |name, words| validate(name, "bridge", &config(words)).err();
        for (words, text) in [
            ("fan.underlay_subnet=10.0.0.0/20", "Only /16 or /24 underlays are supported"),
            ("fan.underlay_subnet=10.0.0.1/24", "Not an IPv4 network address"),
            ("fan.underlay_subnet=10.0.0.0/16 fan.overlay_subnet=250.0.0.0/16", "too large"),
            ("fan.underlay_subnet=10.0.0.0/24 fan.overlay_subnet=250.0.0.0/24", "Only /8 or /16"),
            ("fan.type=ipip", "Not supported by this server"),
            ("ipv4.address=none", "IPv4 configuration may not be set when in 'fan' mode"),
            ("ipv6.nat=true", "IPv6 configuration may not be set when in 'fan' mode"),
            ("bridge.mode=standard fan.type=vxlan", "FAN configuration may only be set when in"),
            ("bridge.hwaddr=00:16:3e:00:00:01", "Cannot use static \"bridge.hwaddr\" MAC address"),
            ("bridge.mtu=1451", "Maximum MTU for a VXLAN FAN bridge is 1450"),
        ] {
            let error = problem("lxdfan0", words).unwrap().to_string();
            assert!(error.contains(text), "{words}: {error}");
        }
        let error = problem("twelve-chars", "").unwrap().to_string();
        assert!(error.ends_with("(must be 11 characters or less)"), "{error}");
        let valid = "fan.underlay_subnet=auto fan.type=vxlan bridge.mtu=1450 ipv4.nat=false \
                     ipv4.dhcp.expiry=5m ipv6.address=";
        assert!(problem("eleven-char", valid).is_none());
    }
}
