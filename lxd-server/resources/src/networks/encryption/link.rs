//! Links as the database describes them. A link has no row: it consists of the encrypted networks with the same port.

use super::published;
use crate::model::cache;
use crate::networks::member_keys::effective;
use base::id::MemberId;
use host::network::{PublicKey, Tunnel};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{NETWORKS, Object};
use lxd_member::error::Result;
use shared_api::config::{device, encryption, setting};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// The encrypted networks with one port, and the settings that follow from them.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Link {
    pub(super) port: u16,
    pub(super) networks: Vec<Object>,
    /// The keys that members have published in any of the networks.
    pub(super) keys: BTreeMap<MemberId, BTreeSet<PublicKey>>,
    /// The addresses that members use instead of their cluster addresses.
    pub(super) addresses: BTreeMap<MemberId, IpAddr>,
    /// The values of `bridge.mtu`.
    pub(super) mtus: BTreeSet<Option<u32>>,
}

impl Link {
    /// Returns the link with a port from this member's replica. It may have no networks.
    pub(super) async fn stored(ctx: &Context, port: u16) -> Result<Arc<Self>> {
        let all = cache::list(ctx, |tx, _| Ok(Self::all(tx)?.into_iter().map(Arc::new).collect()));
        let all: Arc<Vec<Arc<Self>>> = all.await?;
        let found = all.iter().find(|link| link.port == port).cloned();
        Ok(found.unwrap_or_else(|| Arc::new(Self::of(port, Vec::new()))))
    }

    /// Reads the links that have networks.
    pub(super) fn all(tx: &mut Tx<'_>) -> Result<Vec<Self>> {
        Ok(Self::among(NETWORKS.list(tx)?))
    }

    /// Groups the encrypted networks by their ports.
    pub(super) fn among(networks: Vec<Object>) -> Vec<Self> {
        let mut by_port = BTreeMap::<u16, Vec<Object>>::new();
        for network in networks {
            if let Some(port) = encryption::port(&network.config) {
                by_port.entry(port).or_default().push(network);
            }
        }
        by_port.into_iter().map(|(port, networks)| Self::of(port, networks)).collect()
    }

    fn of(port: u16, networks: Vec<Object>) -> Self {
        let mut link = Self { port, ..Self::default() };
        for network in &networks {
            let mtu = device::get(&network.config, setting::network::BRIDGE_MTU.name);
            link.mtus.insert(mtu.and_then(|mtu| mtu.parse().ok()));
            for part in &network.parts {
                link.keys.entry(part.node).or_default().extend(published(&part.config));
            }
        }

        let addresses =
            link.keys.keys().filter_map(|node| Some((*node, address(&networks, *node)?)));
        link.addresses = addresses.collect();
        Self { networks, ..link }
    }
}

/// Returns the address that any of the networks selects for a member. The underlay of a Fan only counts among other Fans,
/// so that a new Fan does not move the traffic of bridges.
fn address(networks: &[Object], node: MemberId) -> Option<IpAddr> {
    let chosen = |network: &Object| Tunnel::chosen_address(&network.part(node)?.config);
    let underlay = |network: &Object| Tunnel::chosen_address(&effective(network, node));
    networks.iter().find_map(chosen).or_else(|| networks.iter().map(underlay).min()?)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use lxd_member::db::tables::objects::{MemberPart, State};
    use shared_api::config::Map;

    const FAN: &str = "bridge.mode=fan fan.underlay_subnet=10.1.0.0/24";

    /// Returns an encrypted bridge with further keys, and those of its members, whose node ids begin with 1.
    pub(in super::super) fn network(shared: &str, members: &[&str]) -> Object {
        let keys = |words: &str| {
            let pairs = words.split(' ').filter_map(|word| word.split_once('='));
            Map::from_iter(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
        };
        let state = State::Created;
        let parts = (1..).zip(members).map(|(node, own)| MemberPart {
            node: MemberId::new(node),
            member: format!("node{node}"),
            state,
            config: keys(own),
        });

        Object {
            id: 1,
            name: "blue".to_owned(),
            description: String::new(),
            kind: "bridge".to_owned(),
            state,
            config: keys(&format!("{}=true {shared}", encryption::ENCRYPTION)),
            parts: parts.collect(),
        }
    }

    #[test]
    fn a_key_in_one_network_serves_all_with_the_same_port() {
        let key = format!("{}={}=", encryption::PUBLIC_KEYS, "A".repeat(43));
        let links = Link::among(vec![
            network("", &[&key]),
            network("tunnel.cluster.port=4791", &[""]),
            network("tunnel.cluster.encryption=false", &[""]),
            network("bridge.mtu=1300", &[""]),
        ]);

        let counts =
            |link: &Link| (link.port, link.networks.len(), link.keys[&MemberId::new(1)].len());
        assert_eq!(Vec::from_iter(links.iter().map(counts)), [(4790, 2, 1), (4791, 1, 0)]);
        assert_eq!(links[0].mtus, [None, Some(1300)].into());
    }

    #[test]
    fn a_chosen_address_moves_the_link_but_a_fan_among_bridges_does_not() {
        let plain = || network("", &[""]);
        let chosen = || network("", &["tunnel.cluster.local=10.7.0.1"]);
        let fan = || network(FAN, &["volatile.fan.underlay_address=10.1.0.1"]);

        for (networks, expected) in [
            (vec![plain()], None),
            (vec![fan(), plain(), chosen()], Some("10.7.0.1")),
            (vec![fan()], Some("10.1.0.1")),
            (vec![fan(), plain()], None),
        ] {
            let found = address(&networks, MemberId::new(1)).map(|address| address.to_string());
            assert_eq!(found.as_deref(), expected);
        }
    }
}
