//! The network interfaces of containers.

use base::id::InstanceId;
use containers::{
    Device, Gateway, Ipvlan, IpvlanFamily, Link, Nic, PortVlans, Routes, Untagged, Vlan,
};
use ipnet::IpNet;
use sha2::{Digest, Sha256};
use shared_api::config::device::get;
use shared_api::config::nic::{has_vlans, tagged_vlans};
use shared_api::config::{Effective, Map, setting};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::devices::failed;
use super::{Error, Instance};
use crate::network::ovn::chassis::LocalPort;
use crate::network::{Lease, parse_hwaddr};
use crate::path::is_entry;

const FAMILIES: [&str; 2] = ["ipv4", "ipv6"];
/// The lengths of the prefixes of addresses that have none in the mode `l2` of `ipvlan`, for IPv4 and IPv6.
const DEFAULT_PREFIX: (u8, u8) = (24, 64);

/// The host's end of an interface on a bridge.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BridgePort {
    pub device: String,
    pub bridge: String,
    pub name: String,
}

/// Returns the network interfaces of an instance.
pub(super) fn all(instance: &Instance) -> Result<containers::Devices, Error> {
    let nics = instance.devices.iter().filter(|(_, device)| get(device, "type") == Some("nic"));
    nics.map(|(name, device)| Ok((name.clone(), Device::Nic(nic(instance, name, device)?))))
        .collect()
}

/// Returns the ports of the interfaces on logical networks, by the names of their devices.
pub(super) fn ports(instance: &Instance) -> Result<BTreeMap<String, LocalPort>, Error> {
    let port = |(name, device)| match device {
        Device::Nic(Nic { link: Link::Logical { port, .. }, host_name, .. }) => {
            Some((name, LocalPort { interface: host_name, port }))
        }
        _ => None,
    };
    Ok(all(instance)?.into_iter().filter_map(port).collect())
}

/// Returns the host's ends of the interfaces on bridges.
pub(super) fn bridge_ports(instance: &Instance) -> Result<BTreeSet<BridgePort>, Error> {
    let port = |(device, nic)| match nic {
        Device::Nic(Nic { link: Link::Bridge { name: bridge, .. }, host_name: name, .. }) => {
            Some(BridgePort { device, bridge, name })
        }
        _ => None,
    };
    Ok(all(instance)?.into_iter().filter_map(port).collect())
}

/// Returns the DHCP leases of network interfaces on bridges.
pub(super) fn leases(instance: &Instance) -> Result<Vec<Lease>, Error> {
    let mut leases = Vec::new();
    for (name, nic) in all(instance)? {
        let Device::Nic(Nic {
            link: Link::Bridge { name: bridge, .. }, hwaddr: Some(hwaddr), ..
        }) = nic
        else {
            continue;
        };
        // Bridges with other names are not managed networks.
        let Ok(network) = bridge.parse() else { continue };
        let invalid = |value: &str| failed(&name, &format!("Invalid address {value:?}"));
        let address = |key: &str| {
            let chosen = get(&instance.config, &format!("volatile.{name}.{key}"));
            let address = get(&instance.devices[&name], key).or(chosen);
            let address = address.filter(|address| *address != "none")?;
            Some(address.parse::<IpAddr>().map_err(|_| invalid(address)))
        };
        let addresses = ["ipv4.address", "ipv6.address"].into_iter().filter_map(address);
        leases.push(Lease {
            network,
            instance: instance.id,
            device: name.clone(),
            hwaddr: parse_hwaddr(&hwaddr).ok_or_else(|| invalid(&hwaddr))?,
            name: instance.name.parse().ok(),
            addresses: addresses.collect::<Result<_, _>>()?,
            search: None,
        });
    }
    Ok(leases)
}

pub(super) fn nic(instance: &Instance, name: &str, device: &Map) -> Result<Nic, Error> {
    let volatile = |key: &str| get(&instance.config, &format!("volatile.{name}.{key}"));
    let value = |key: &str| get(device, key).or(volatile(key)).map(str::to_owned);
    let link = link(device).map_err(|reason| failed(name, &reason))?;
    let routes = FAMILIES.iter().flat_map(|family| items(device, &format!("{family}.routes")));
    let routes = routes.filter_map(|subnet| subnet.parse::<IpNet>().ok());
    let vlan = get(device, "vlan").and_then(|id| id.parse().ok());
    Ok(Nic {
        host_name: value("host_name").unwrap_or_else(|| host_name(instance.id, name)),
        name: value("name").unwrap_or_else(|| name.to_owned()),
        hwaddr: match &link {
            // An interface of the host keeps its address.
            Link::Physical { .. } => get(device, "hwaddr").map(str::to_owned),
            Link::Ipvlan(_) => None,
            _ => value("hwaddr"),
        },
        mtu: get(device, "mtu").and_then(|mtu| mtu.parse().ok()),
        routes: match &link {
            // The router of the network has these routes.
            Link::Logical { .. } => Vec::new(),
            _ => routes.map(|subnet| (subnet.addr(), subnet.prefix_len())).collect(),
        },
        vlan: match &link {
            Link::Bridge { .. } => None,
            _ => vlan.map(|id| Vlan { id, gvrp: Effective::nic(device).is_on(setting::nic::GVRP) }),
        },
        link,
    })
}

/// Gives interfaces on logical networks the MTU with which they are attached, so that a changed network does not replace
/// them. The container learns of the new one by DHCP.
pub(super) fn keep_mtus(wanted: &mut containers::Devices, attached: &containers::Devices) {
    for (name, device) in wanted {
        if let (Device::Nic(new), Some(Device::Nic(old))) = (device, attached.get(name))
            && matches!(new.link, Link::Logical { .. })
            && *old == (Nic { mtu: old.mtu, ..new.clone() })
        {
            new.mtu = old.mtu;
        }
    }
}

fn link(device: &Map) -> Result<Link, String> {
    let kind = get(device, "nictype").filter(|_| get(device, "network").is_none());
    let parent = get(device, "network").or(get(device, "parent"));
    // The name becomes part of paths in /proc and /sys, unless it is that of a logical port.
    if let Some(parent) = parent.filter(|parent| kind != Some("ovn") && !is_entry(parent)) {
        return Err(format!("Invalid parent device {parent:?}"));
    }
    let parent = parent.map(str::to_owned).ok_or("Parent device is missing");
    Ok(match kind {
        Some("ipvlan") => Link::Ipvlan(ipvlan(device, parent?)),
        Some("macvlan") => Link::Macvlan { parent: parent? },
        Some("ovn") => Link::Logical {
            port: parent?,
            addresses: FAMILIES.iter().flat_map(|family| addresses(device, family)).collect(),
        },
        Some("p2p") => Link::PointToPoint,
        Some("physical") => Link::Physical { parent: parent? },
        Some("routed") => Link::Routed {
            parent: parent.ok(),
            families: FAMILIES.iter().filter_map(|family| routes(device, family)).collect(),
        },
        _ => Link::Bridge {
            name: parent?,
            isolated: Effective::nic(device).is_on(setting::nic::SECURITY_PORT_ISOLATION),
            vlans: has_vlans(device).then(|| port_vlans(device)),
        },
    })
}

fn port_vlans(device: &Map) -> PortVlans {
    let untagged = match get(device, "vlan") {
        None => Untagged::Default,
        Some(id) => id.parse().map_or(Untagged::None, Untagged::Id),
    };
    PortVlans { untagged, tagged: tagged_vlans(device) }
}

fn ipvlan(device: &Map, parent: String) -> Ipvlan {
    let is_routed = Effective::nic(device).text(setting::nic::MODE) != "l2";
    let with_prefix = |item: &str| {
        let Ok(address) = item.parse::<IpAddr>() else { return item.parse().ok() };
        let length = if address.is_ipv4() { DEFAULT_PREFIX.0 } else { DEFAULT_PREFIX.1 };
        if is_routed { Some(address.into()) } else { IpNet::new(address, length).ok() }
    };
    let family = |family: &str| {
        let addresses = items(device, &format!("{family}.address")).filter_map(with_prefix);
        IpvlanFamily {
            addresses: addresses.map(|net: IpNet| (net.addr(), net.prefix_len())).collect(),
            gateway: match Effective::nic(device).get(&format!("{family}.gateway")) {
                "auto" => is_routed.then_some(Gateway::Link),
                address => address.parse().ok().map(Gateway::Address),
            },
            table: table(device, family),
        }
    };
    Ipvlan { parent, is_routed, families: FAMILIES.map(family).into() }
}

/// Returns the fixed addresses of a routed interface, if it has any of this family.
fn routes(device: &Map, family: &str) -> Option<Routes> {
    let nic = Effective::nic(device);
    let key = |name: &str| format!("{family}.{name}");
    get(device, &key("address"))?;
    Some(Routes {
        addresses: addresses(device, family),
        host: nic.parsed(match family {
            "ipv4" => setting::nic::IPV4_HOST_ADDRESS,
            _ => setting::nic::IPV6_HOST_ADDRESS,
        }),
        is_gateway: nic.get(&key("gateway")) != "none",
        table: table(device, family),
    })
}

fn table(device: &Map, family: &str) -> Option<u32> {
    get(device, &format!("{family}.host_table"))?.parse().ok()
}

fn addresses(device: &Map, family: &str) -> Vec<IpAddr> {
    items(device, &format!("{family}.address")).filter_map(|item| item.parse().ok()).collect()
}

/// Returns the items of a list that is separated by commas.
fn items<'a>(device: &'a Map, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    get(device, key).into_iter().flat_map(|list| list.split(',')).map(str::trim)
}

/// Returns the name of an interface on the host. It is the same at every start.
pub fn host_name(id: InstanceId, device: &str) -> String {
    let hash = Sha256::digest(format!("{id} {device}"));
    format!("veth{}", hash[..4].iter().map(|byte| format!("{byte:02x}")).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::instances::InstanceKind;

    fn instance(words: &str) -> Instance {
        let pairs = words.split(' ').chain(["type=nic"]).map(|word| word.split_once('=').unwrap());
        let device = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        Instance {
            id: InstanceId::new(1),
            name: "web".to_owned(),
            architecture: "x86_64",
            kind: InstanceKind::Container,
            ephemeral: false,
            denies_subvolumes: false,
            volume: "/".into(),
            config: [("volatile.d.hwaddr".to_owned(), "00:16:3e:00:00:01".to_owned())].into(),
            devices: [("d".to_owned(), device)].into(),
        }
    }

    fn of(words: &str) -> Nic {
        let instance = instance(words);
        nic(&instance, "d", &instance.devices["d"]).unwrap()
    }

    #[test]
    fn logical_interfaces_have_a_port_but_no_lease_rule_or_route() {
        let words = "nictype=ovn parent=port-a/b host_name=h ipv4.routes=10.8.0.0/16";
        let port = LocalPort { interface: "h".to_owned(), port: "port-a/b".to_owned() };
        let instance = instance(words);
        assert_eq!(instance.ports().unwrap(), [("d".to_owned(), port)].into());
        assert!(instance.leases().unwrap().is_empty());
        assert_eq!(instance.rules().unwrap(), crate::network::InstanceRules::default());
        assert_eq!(of(words).routes, []);
    }

    #[test]
    fn a_changed_mtu_alone_does_not_replace_a_logical_interface() {
        let attached = all(&instance("nictype=ovn parent=a mtu=1442")).unwrap();
        for (words, is_kept) in [("parent=a", true), ("parent=b", false)] {
            let asked = all(&instance(&format!("nictype=ovn mtu=1400 {words}"))).unwrap();
            let mut wanted = asked.clone();
            keep_mtus(&mut wanted, &attached);
            assert_eq!(&wanted, if is_kept { &attached } else { &asked });
        }
    }

    #[test]
    fn vlans_belong_to_the_port_of_a_bridge_or_to_the_parent() {
        let bridged = of("network=br0 vlan=none vlan.tagged=3,5-6");
        let vlans = Some(PortVlans { untagged: Untagged::None, tagged: [3, 5, 6].into() });
        assert_eq!(bridged.link, Link::Bridge { name: "br0".to_owned(), isolated: false, vlans });
        assert_eq!(of("network=br0 vlan=7").vlan, None);
        let on_parent = of("nictype=macvlan parent=eth0 vlan=7 gvrp=true");
        assert_eq!(on_parent.vlan, Some(Vlan { id: 7, gvrp: true }));
    }

    #[test]
    fn prefixes_and_gateways_of_ipvlan_depend_on_the_mode() {
        let ipv4 = |words: &str| match of(&format!("nictype=ipvlan parent=eth0 {words}")).link {
            Link::Ipvlan(link) => (link.families[0].addresses.clone(), link.families[0].gateway),
            other => panic!("{other:?}"),
        };
        let ip = |last| IpAddr::from([10, 0, 0, last]);
        assert_eq!(ipv4("ipv4.address=10.0.0.2"), (vec![(ip(2), 32)], Some(Gateway::Link)));
        assert_eq!(ipv4("ipv4.address=10.0.0.2 ipv4.gateway=none").1, None);
        let two = "mode=l2 ipv4.address=10.0.0.2,10.0.0.3/16";
        assert_eq!(ipv4(two), (vec![(ip(2), 24), (ip(3), 16)], None));
        assert_eq!(ipv4("mode=l2 ipv4.gateway=10.0.0.1").1, Some(Gateway::Address(ip(1))));
    }
}
