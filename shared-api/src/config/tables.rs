//! The list of all tables of keys.

use super::device::get;
use super::{
    Key, Map, Usage, acl, effect, forward, ingress, instance, load_balancer, member, network,
    notification, peer, placement, pool, project, restrictions, route, server, sites, target,
    volume, zone,
};

/// The keys that a kind of object accepts.
#[derive(Clone, Debug)]
pub struct Table {
    /// The kind of object, such as `instance`, `pool zfs` or `device disk`.
    pub object: String,
    pub keys: Vec<&'static Key>,
}

/// Returns the keys of all kinds of objects, without those that they reject as unsupported.
pub fn tables() -> Vec<Table> {
    let plain = [
        ("acl", acl::KEYS),
        ("backup target", target::KEYS),
        ("cluster link", sites::LINK_KEYS),
        ("forward", forward::KEYS),
        ("ingress", ingress::KEYS),
        ("load balancer", load_balancer::KEYS),
        ("member", member::KEYS),
        ("peer", peer::KEYS),
        ("placement group", placement::KEYS),
        ("pool", pool::COMMON),
        ("project", project::KEYS),
        ("replicator", sites::REPLICATOR_KEYS),
        ("restrictions", restrictions::KEYS),
        ("route", route::KEYS),
        ("server", server::KEYS),
        ("volume", volume::KEYS),
        ("volume", volume::TUNING),
        ("zone", zone::KEYS),
        ("zone record", zone::RECORD_KEYS),
    ];
    let plain = plain.map(|(object, keys)| (object.to_owned(), keys));
    let targets = notification::ALL.iter().map(|keys| ("notification target".to_owned(), *keys));
    let networks = network::TYPES.iter().map(|kind| (format!("network {}", kind.name), kind.keys));
    let pools = pool::DRIVERS.iter().map(|driver| (format!("pool {}", driver.name), driver.keys));
    let supported =
        plain.into_iter().chain(targets).chain(networks).chain(pools).map(|(object, keys)| Table {
            object,
            keys: keys.iter().filter(|key| key.usage != Usage::Unsupported).collect(),
        });
    let keys = effect::instance_keys().chain(instance::OWN_KEYS).collect();
    let devices =
        effect::device_keys().map(|(kind, keys)| Table { object: format!("device {kind}"), keys });
    supported.chain([Table { object: "instance".to_owned(), keys }]).chain(devices).collect()
}

/// Returns the keys of these tables that a configuration sets although they have no effect.
pub fn ignored_keys(tables: &[&'static [Key]], config: &Map) -> Vec<&'static str> {
    let is_set = |key: &&Key| get(config, key.name).is_some_and(|value| value != key.default);
    let keys = tables.iter().copied().flatten().filter(|key| key.usage == Usage::Ignored);
    keys.filter(is_set).map(|key| key.name).collect()
}
