//! The network interfaces of Proxmox. Proxmox writes their addresses into files of the container, which stay unchanged.

use ipnet::IpNet;

use super::syntax::{Settings, scale};
use super::{Container, Destination, Network, map};
use crate::config::device::{self, get};
use crate::config::{Devices, Map, effect, nic, usable};
use crate::instances::InstanceKind;

/// The names for a family of addresses, here and in the options of Proxmox.
struct Family {
    key: &'static str,
    address: &'static str,
    gateway: &'static str,
}

const FAMILIES: [Family; 2] = [
    Family { key: "ipv4.address", address: "ip", gateway: "gw" },
    Family { key: "ipv6.address", address: "ip6", gateway: "gw6" },
];

/// A new device, which has the name of its interface in the container.
struct Interface<'a> {
    name: &'a str,
    device: Map,
    network: Option<&'a Network>,
}

pub(super) fn translate(settings: &mut Settings<'_>, to: &Destination, new: &mut Container) {
    let all = settings.take_numbered("net");
    let is_single = all.len() == 1;
    for (setting, list) in all {
        let mut options = Settings::options(list, "name");
        let name = options.take("name").unwrap_or(setting);
        let bridge = options.take("bridge").unwrap_or_default();

        let mut nics = to.inherited.iter().filter(|(_, one)| get(one, "type") == Some("nic"));
        let first = nics.clone().next().filter(|_| is_single);
        let same = nics.find(|(key, one)| get(one, "name").unwrap_or(key.as_str()) == name);
        let replaced = same.or(first);
        if let Some((key, _)) = replaced {
            new.devices.entry(key.clone()).or_insert_with(|| map([("type", "none")]));
        }

        let default = match (options.take_switch("link_down"), to.networks.contains_key(bridge)) {
            (true, _) => None,
            (false, true) => Some(map([("type", "nic"), ("network", bridge)])),
            (false, false) => replaced.map(|(_, one)| one.clone()),
        };
        let Some(mut interface) = Interface::connect(name, default, to) else {
            new.dropped.insert(setting.to_owned());
            new.notes.push(format!(
                "Interface {name:?} of bridge {bridge:?} is not connected; to add it, run: \
                 lxc network attach NETWORK INSTANCE {setting} {name}"
            ));
            continue;
        };

        interface.take_link(&mut options, bridge, new);
        interface.take_addresses(&mut options, new);
        new.drop_rest(setting, &options);
        new.devices.insert(name.to_owned(), interface.device);
    }

    settings.ignore(&["searchdomain"]);
    if let Some(servers) = settings.take("nameserver") {
        new.notes.push(format!(
            "The instance keeps the DNS servers {servers:?}; change its /etc/resolv.conf if it cannot reach them"
        ));
    }
}

impl<'a> Interface<'a> {
    /// Returns an interface on the network that the client has chosen, or else the default device.
    fn connect(name: &'a str, default: Option<Map>, to: &'a Destination) -> Option<Self> {
        let chosen = to.overrides.devices.get(name).cloned().unwrap_or_default();
        let mut device = match get(&chosen, "network").or(get(&chosen, "nictype")) {
            Some(_) => map([("type", "nic")]),
            None => default?,
        };
        device.insert("name".to_owned(), name.to_owned());
        device.extend(chosen);

        let network = nic::bridge(&device).and_then(|bridge| to.networks.get(bridge));
        let is_nic = get(&device, "type") == Some("nic");
        is_nic.then_some(Self { name, device, network })
    }

    /// Takes the options of the Ethernet link. `bridge` is the former one.
    fn take_link(&mut self, options: &mut Settings<'_>, bridge: &str, new: &mut Container) {
        let name = self.name;
        options.ignore(&["type"]);
        options.take_with("mtu", |mtu| self.set("mtu", mtu));
        options.take_with("rate", |megabytes| match scale(megabytes, 8000)? {
            0 => Some(()),
            kilobits => self.set("limits.max", &format!("{kilobits}kbit")),
        });

        // Unlike the option of the device, the key is renewed in copies and in a second import.
        let hwaddr =
            options.take_with("hwaddr", |value| self.with("hwaddr", value)?.remove("hwaddr"));
        if let Some(hwaddr) = hwaddr {
            new.config.insert(format!("volatile.{name}.hwaddr"), hwaddr.to_lowercase());
        }

        let parent = self.parent().to_owned();
        if parent != bridge {
            new.notes.push(format!("Interface {name:?} uses {parent:?} instead of {bridge:?}"));
        }

        // A VLAN would separate the interface from the gateway of a managed network that only replaces the former one.
        if parent == bridge || self.network.is_none() {
            options.take_with("tag", |id| self.set("vlan", id));
            options.take_with("trunks", |ids| self.set("vlan.tagged", &ids.replace(';', ",")));
        }
        if self.network.is_some() && !nic::is_in_default_vlan(&self.device) {
            new.notes.push(format!(
                "Interface {name:?} is in a VLAN; unset its option \"vlan\" to use the gateway and DHCP of {parent:?}"
            ));
        }

        if options.take_switch("firewall") {
            new.notes.push(format!(
                "The firewall of Proxmox no longer filters {name:?}; replace any rules in /etc/vzdump/pct.fw by network ACLs"
            ));
        }
    }

    /// Reserves the static addresses that belong to the network, and reports the others.
    fn take_addresses(&mut self, options: &mut Settings<'_>, new: &mut Container) {
        let name = self.name;
        if options.take_switch("host-managed") {
            new.notes.push(format!(
                "The former host configured the addresses of {name:?}; configure DHCP inside the instance"
            ));
            return;
        }

        for family in FAMILIES {
            let gateway = options.take(family.gateway);
            let address = options.take_with(family.address, |value| match value {
                "auto" | "dhcp" | "manual" => Some(None),
                fixed => fixed.parse::<IpNet>().ok().map(Some),
            });
            let Some(address) = address.flatten() else { continue };

            let router = self.reserve(family.key, address);
            if router.is_none() || gateway.is_some_and(|one| Some(one) != router.as_deref()) {
                new.notes.push(format!(
                    "Interface {name:?} has the static address {address}; unless {:?} has its subnet and gateway, \
                     switch to DHCP in /etc/network/interfaces or /etc/systemd/network of the instance",
                    self.parent()
                ));
            }
        }
    }

    /// Reserves an address if it is in the subnet of the managed network, and then returns the network's gateway.
    fn reserve(&mut self, key: &str, address: IpNet) -> Option<String> {
        let subnet: IpNet = get(&self.network?.config, key)?.parse().ok()?;
        if !subnet.contains(&address.addr()) || subnet.addr() == address.addr() {
            return None;
        }

        self.set(key, &address.addr().to_string())?;
        Some(subnet.addr().to_string())
    }

    fn parent(&self) -> &str {
        let keys = ["network", "parent", "nictype"];
        keys.into_iter().find_map(|key| get(&self.device, key)).unwrap_or_default()
    }

    /// Sets an option, or returns `None` if the device cannot have it.
    fn set(&mut self, option: &str, value: &str) -> Option<()> {
        self.device = self.with(option, value)?;
        Some(())
    }

    /// Returns the device with a further option, if its type and its network support that.
    fn with(&self, option: &str, value: &str) -> Option<Map> {
        let mut changed = self.device.clone();
        changed.retain(|_, value| !value.is_empty());
        changed.insert(option.to_owned(), value.to_owned());

        let single = Devices::from([(self.name.to_owned(), changed.clone())]);
        device::validate(&single).ok()?;
        effect::check(InstanceKind::Container, &Map::new(), &single).ok()?;
        usable::check_devices(&single).ok()?;
        if let Some(Network { kind, config }) = self.network {
            device::validate_on_network(self.name, &changed, kind, config).ok()?;
        }
        Some(changed)
    }
}
