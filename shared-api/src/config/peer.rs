//! The settings of network peers.

use super::Invalid;
use super::check::any;
use super::keys::Type::Text;
use super::keys::{Key, check_options, key};
use crate::name::{AclName, NetworkName, ProjectName};
use crate::networks::NetworkPeer;

/// The keys of network peers.
pub const KEYS: &[Key] = &[key("user.*", Text(any), "", "Free text")];

/// Names that selectors of ACLs use for other purposes.
const RESERVED: [&str; 2] = ["internal", "external"];

/// Checks the names and keys of a peer. Its target need not exist.
pub fn validate(peer: &NetworkPeer) -> Result<(), Invalid> {
    peer.name.parse::<AclName>().map_err(Invalid::new)?;
    if RESERVED.contains(&peer.name.as_str()) {
        return Err(Invalid::new(format_args!(
            "Name cannot be one of the reserved network subjects: [{}]",
            RESERVED.join(" ")
        )));
    }
    if peer.target_network.is_empty() {
        return Err(Invalid::new("Target network is required"));
    }
    let invalid = |noun, reason| Invalid::new(format_args!("Invalid target {noun}: {reason}"));
    peer.target_network.parse::<NetworkName>().map_err(|reason| invalid("network", reason))?;
    peer.target_project.parse::<ProjectName>().map_err(|reason| invalid("project", reason))?;
    check_options(&[KEYS], &peer.config)
}
