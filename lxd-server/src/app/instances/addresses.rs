//! Addresses of the network interfaces of instances.

use super::{change, identities};
use crate::app::model::expand::{self, Expanded};
use crate::app::networks::addresses::choose;
use crate::app::networks::member_keys::effective;
use crate::context::Context;
use crate::db::tables::addresses::{self, Owner};
use crate::db::tables::instances::{self, Instance};
use crate::db::tables::objects::NETWORKS;
use crate::db::{Tx, new_id};
use crate::error::{Error, Result};
use base::id::InstanceId;
use host::network::address_ranges;
use sha2::{Digest, Sha256};
use shared_api::config::nic::bridge;
use shared_api::config::{Devices, Effective, Map, device};
use shared_api::instances::identity::Kind;
use std::collections::HashSet;

/// The families of addresses, as keys and messages name them.
const FAMILIES: [(&str, &str); 2] = [("ipv4", "IPv4"), ("ipv6", "IPv6")];

/// Chooses the MAC and IP addresses of network interfaces that have none. They stay the same until the interface is
/// removed, or is outside the range that its network has on the member `node`.
///
/// Every configuration passes through this function before it is stored, so it also renews the identities that came
/// along with another instance.
pub(super) fn add(
    tx: &mut Tx<'_>,
    id: InstanceId,
    node: u64,
    config: &mut Map,
    devices: &Devices,
) -> Result<()> {
    config.retain(|key, _| {
        let key = key.strip_prefix("volatile.").unwrap_or_default();
        let name = [".hwaddr", ".ipv4.address", ".ipv6.address"]
            .iter()
            .find_map(|end| key.strip_suffix(end));
        name.is_none_or(|name| devices.contains_key(name))
    });
    identities::renew(tx, id, config)?;
    for (name, nic) in nics(devices) {
        let key = format!("volatile.{name}.hwaddr");
        if device::get(nic, "hwaddr").is_none() && !config.contains_key(&key) {
            config.insert(key, choose_hwaddr(tx, id, &format!("{id} {name}"))?);
        }
    }
    FAMILIES.iter().try_for_each(|(family, _)| add_family(tx, id, node, family, config, devices))
}

/// Gives an instance that has changed its member the IPv4 addresses that it needs there. Those in its `former`
/// configuration stay if they are valid on that member.
pub(in crate::app) fn follow_move(tx: &mut Tx<'_>, id: InstanceId, former: &Map) -> Result<()> {
    let Expanded { row, devices, .. } = expand::by_id(tx, id)?;
    let mut config = former.clone();
    add_family(tx, id, row.node, "ipv4", &mut config, &devices)?;
    for key in nics(&devices).map(|(name, _)| ipv4_key(name)) {
        if config.get(&key) != row.config.get(&key) {
            instances::delete_key(tx, id, &key)?;
            instances::add_keys(tx, id, &Map::from_iter(config.remove_entry(&key)))?;
        }
    }
    Ok(())
}

/// Returns an error if an instance has lost an IPv4 address by its move, because the new member has none left.
pub(super) fn require_after_move(tx: &mut Tx<'_>, former: &Instance) -> Result<()> {
    let Expanded { row, devices, .. } = expand::by_id(tx, former.id)?;
    for (name, nic) in nics(&devices) {
        let key = ipv4_key(name);
        let is_lost = former.config.contains_key(&key) && !row.config.contains_key(&key);
        if is_lost && network(tx, row.node, "ipv4", nic)?.is_some() {
            return Err(Error::invalid(format_args!(
                "The network of device \"{name}\" has no free IPv4 address on member \"{}\"",
                row.member
            )));
        }
    }
    Ok(())
}

fn add_family(
    tx: &mut Tx<'_>,
    id: InstanceId,
    node: u64,
    family: &'static str,
    config: &mut Map,
    devices: &Devices,
) -> Result<()> {
    let mut used: Option<HashSet<_>> = None;
    for (name, nic) in nics(devices) {
        let owner = format!("{id} {name}");
        let key = format!("volatile.{name}.{family}.address");
        let former = config.remove(&key);
        let Some(network) = network(tx, node, family, nic)? else { continue };
        let used = match &mut used {
            Some(used) => used,
            none => none.insert(addresses::used(tx, family, Owner::Instance(id))?),
        };
        if let Some(address) = choose(&network, family, used, &owner, former.as_deref()) {
            used.insert(address);
            config.insert(key, address.to_string());
        }
    }
    Ok(())
}

/// Returns whether all network interfaces have a MAC and an IPv4 address.
pub(super) fn are_complete(config: &Map, devices: &Devices) -> bool {
    nics(devices).all(|(name, nic)| {
        ["hwaddr", "ipv4.address"].iter().all(|key| {
            device::get(nic, key).is_some()
                || config.contains_key(&format!("volatile.{name}.{key}"))
        })
    })
}

/// Returns an error if a network has no address left for an interface.
pub(super) fn require(tx: &mut Tx<'_>, node: u64, config: &Map, devices: &Devices) -> Result<()> {
    for (name, nic) in nics(devices) {
        for (family, word) in FAMILIES {
            let key = format!("volatile.{name}.{family}.address");
            if !config.contains_key(&key) && network(tx, node, family, nic)?.is_some() {
                return Err(Error::invalid(format_args!(
                    "The network of device \"{name}\" has no free {word} address. Enlarge its subnet \
                     ({family}.address) or {family}.dhcp.ranges, or use another member if each has its own range"
                )));
            }
        }
    }
    Ok(())
}

fn nics(devices: &Devices) -> impl Iterator<Item = (&String, &Map)> {
    devices.iter().filter(|(_, nic)| device::get(nic, "type") == Some("nic"))
}

fn ipv4_key(device: &str) -> String {
    format!("volatile.{device}.ipv4.address")
}

/// Returns a MAC address that no other instance has.
fn choose_hwaddr(tx: &mut Tx<'_>, id: InstanceId, owner: &str) -> Result<String> {
    let mut hash = Sha256::digest(owner);
    loop {
        let address = format!("00:16:3e:{:02x}:{:02x}:{:02x}", hash[0], hash[1], hash[2]);
        if addresses::holders(tx, id, Kind::Mac, &address)?.is_empty() {
            return Ok(address);
        }
        hash = Sha256::digest(hash);
    }
}

/// Returns the configuration of the network that assigns an address to an interface on a member, if any does.
fn network(tx: &mut Tx<'_>, node: u64, family: &str, nic: &Map) -> Result<Option<Map>> {
    let Some(name) =
        bridge(nic).filter(|_| device::get(nic, &format!("{family}.address")).is_none())
    else {
        return Ok(None);
    };
    let found = NETWORKS.by_name(tx, name)?.map(|network| effective(&network, node));
    Ok(found.filter(|config| {
        Effective::network(config).is_on(&format!("{family}.dhcp"))
            && !address_ranges(config, family).is_empty()
    }))
}

/// Returns an instance whose interfaces have valid addresses. Without a majority, it keeps those that it has.
///
/// # Errors
/// Another instance has one of its fixed addresses.
pub(super) async fn refresh(ctx: &Context, found: Expanded) -> Result<Expanded> {
    let id = found.row.id;
    let (is_outdated, conflict) = ctx
        .db
        .read_local(|tx| {
            let mut config = found.row.config.clone();
            add(tx, id, found.row.node, &mut config, &found.devices)?;
            Ok((config != found.row.config, conflict(tx, &found)?))
        })
        .await?;
    if let Some(conflict) = conflict {
        return Err(conflict);
    }
    if !is_outdated {
        return Ok(found);
    }
    let device = new_id();
    let written = ctx.db.write_idempotent(|tx| {
        let mut now = expand::by_id(tx, id)?;
        add(tx, id, now.row.node, &mut now.row.config, &now.devices)?;
        change::store(tx, device, &now.row)
    });
    if let Err(error) = written.await {
        tracing::warn!(
            instance = found.row.name,
            "Could not update the addresses of an instance: {}",
            error.chain()
        );
        return Ok(found);
    }
    ctx.db.read_local(|tx| expand::by_id(tx, id)).await
}

/// Returns an error if another instance has a fixed address of this one.
fn conflict(tx: &mut Tx<'_>, found: &Expanded) -> Result<Option<Error>> {
    for (name, nic) in found.devices.iter().filter(|(_, nic)| bridge(nic).is_some()) {
        let Some(address) = device::get(nic, "ipv4.address") else { continue };
        let network = bridge(nic).unwrap_or_default();
        if address != "none" && addresses::is_used(tx, found.row.id, address, network)? {
            return Ok(Some(Error::invalid(format_args!(
                "Failed start validation for device \"{name}\": IP address \"{address}\" already \
                 defined on another NIC"
            ))));
        }
    }
    Ok(None)
}
