//! Encrypted bridges, whose VXLAN packets travel inside WireGuard.

use jiff::Timestamp;

use super::check::{Checked, ensure, list};
use super::device::get;
use super::network::{has_tunnel, invalid};
use super::{Effective, Invalid, Map, tunnel};

/// The key with which an administrator enables or disables the encryption.
pub const ENCRYPTION: &str = "tunnel.cluster.encryption";
/// The key of a network that has been encrypted by default since its creation. Terraform would report [`ENCRYPTION`] as drift.
pub const BY_DEFAULT: &str = "volatile.tunnel.encryption";
/// The member-specific key with the public key of a member. It has two while the member replaces its key.
pub const PUBLIC_KEYS: &str = "volatile.tunnel.public_keys";
/// The member-specific key with the time at which a member replaces its key.
pub const KEY_EXPIRY: &str = "volatile.tunnel.key_expiry";
/// The UDP port of VXLAN inside WireGuard.
pub const INNER_PORT: u16 = 4789;

/// The default UDP port of WireGuard. Its usual port, 51820, stays free for the administrator's VPN.
pub const PORT: u16 = 4790;

/// Returns whether the keys of a network enable the encryption.
pub fn is_enabled(config: &Map) -> bool {
    choice(config).unwrap_or_else(|| is_by_default(config) && has_tunnel(config))
}

/// Returns whether an administrator has enabled or disabled the encryption.
pub fn choice(config: &Map) -> Option<bool> {
    get(config, ENCRYPTION).map(|_| Effective::network(config).is_on_by_name(ENCRYPTION))
}

/// Returns whether a network has [`BY_DEFAULT`].
pub fn is_by_default(config: &Map) -> bool {
    get(config, BY_DEFAULT).is_some()
}

/// Returns the UDP port of WireGuard, if the network is encrypted.
pub fn port(config: &Map) -> Option<u16> {
    let chosen = get(config, "tunnel.cluster.port").and_then(|port| port.parse().ok());
    is_enabled(config).then(|| chosen.unwrap_or(PORT))
}

/// Returns the time at which a member replaces its key, if it has published one.
pub fn key_expiry(config: &Map) -> Option<Timestamp> {
    get(config, KEY_EXPIRY)?.parse().ok()
}

/// Rejects keys with which the encryption would have no effect, or would not cover all traffic between hosts although an
/// administrator has asked for it.
pub(super) fn check(name: &str, config: &Map) -> Result<(), Invalid> {
    let Some(port) = port(config) else { return Ok(()) };
    if !has_tunnel(config) {
        let reason = "The network has no tunnel between the members; set \"tunnel.cluster.protocol\" to \"vxlan\"";
        return Err(invalid(name, ENCRYPTION, reason));
    }
    let is_used = |other: &&str| get(config, &format!("tunnel.{other}.protocol")).is_some();
    if let Some(other) = tunnel::names(config).into_iter().find(is_used)
        && choice(config).is_some()
    {
        let reason = format!("The tunnel \"{other}\" to another host cannot be encrypted");
        return Err(invalid(name, ENCRYPTION, &reason));
    }
    if port == INNER_PORT {
        let reason = format!("With encryption, port {port} is reserved for VXLAN inside WireGuard");
        return Err(invalid(name, "tunnel.cluster.port", &reason));
    }
    Ok(())
}

/// Checks a value of [`PUBLIC_KEYS`].
pub(super) fn public_keys(value: &str) -> Checked {
    let is_base64 = |char: char| char.is_ascii_alphanumeric() || "+/".contains(char);
    list(value, |key| {
        let digits = key.strip_suffix('=').unwrap_or_default();
        let is_key = digits.len() == 43 && digits.chars().all(is_base64);
        ensure(is_key, || "Not a public key of WireGuard".to_owned())
    })
}

/// Checks a value of [`KEY_EXPIRY`].
pub(super) fn time(value: &str) -> Checked {
    ensure(value.parse::<Timestamp>().is_ok(), || {
        format!("Invalid time \"{value}\"; use the form 2030-12-31T23:59:59Z")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::network::validate;

    fn config(words: &str) -> Map {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        let pairs = [(ENCRYPTION, "true")].into_iter().chain(pairs);
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn settings_that_would_leave_cleartext_are_rejected() {
        for (words, reason) in [
            ("tunnel.cluster.protocol=none", "has no tunnel between the members"),
            ("bridge.hwaddr=00:16:3e:00:00:01", "has no tunnel between the members"),
            ("bridge.external_interfaces=eth1", "has no tunnel between the members"),
            ("tunnel.lab.protocol=vxlan", "The tunnel \"lab\" to another host cannot be encrypted"),
            ("tunnel.cluster.port=4789", "port 4789 is reserved"),
            ("volatile.tunnel.public_keys=abc=", "Not a public key"),
            ("volatile.tunnel.key_expiry=soon", "Invalid time"),
        ] {
            let error = validate("blue", "bridge", &config(words)).unwrap_err().to_string();
            assert!(error.contains(reason), "{words}: {error}");
        }
        let key = format!("{}=", "A".repeat(43));
        for words in [
            "bridge.mode=fan",
            "bridge.external_interfaces=eth1 tunnel.cluster.protocol=vxlan",
            "tunnel.cluster.encryption=false tunnel.lab.protocol=vxlan",
            &format!("{PUBLIC_KEYS}={key},{key} {KEY_EXPIRY}=2030-12-31T23:59:59Z"),
        ] {
            validate("blue", "bridge", &config(words)).unwrap();
        }
    }

    #[test]
    fn only_encrypted_networks_have_a_port_for_wireguard() {
        assert_eq!(port(&config("")), Some(4790));
        assert_eq!(port(&config("tunnel.cluster.port=5000")), Some(5000));
        assert_eq!(port(&config("tunnel.cluster.encryption=false")), None);
    }

    #[test]
    fn the_default_yields_to_the_administrator() {
        for (words, is_encrypted) in [
            ("tunnel.cluster.encryption=", true),
            ("tunnel.cluster.encryption= tunnel.lab.protocol=vxlan", true),
            ("tunnel.cluster.encryption= bridge.external_interfaces=eth1", false),
            ("tunnel.cluster.encryption=false", false),
        ] {
            let config = config(&format!("{BY_DEFAULT}=true {words}"));
            validate("blue", "bridge", &config).unwrap();
            assert_eq!(is_enabled(&config), is_encrypted, "{words}");
        }
    }
}
