//! Firewall rules for the interfaces of an instance. Each instance has a table in the families `inet` and `bridge`, so all
//! rules are replaced at once. They match interfaces by name and survive restarts of the container.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use super::{Error, firewall};

/// The file that says that an instance has rules, next to its records.
const MARK: &str = "firewall";
/// Bytes that may exceed a limit at once, as in LXD.
const BURST: &str = "burst 1 mbytes";

/// The rules for an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceRules {
    pub forwards: Vec<Forward>,
    pub filters: Vec<Filter>,
}

/// Connections to an address of the host that continue to the instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forward {
    /// `tcp` or `udp`.
    pub protocol: String,
    pub from: (IpAddr, u16),
    pub to: (IpAddr, u16),
}

/// Restrictions for the traffic of an interface.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The name of the host's end.
    pub interface: String,
    /// Whether it is a port of a bridge.
    pub is_bridged: bool,
    /// The only MAC address that the instance may use.
    pub hwaddr: Option<String>,
    /// The only IPv4 address that the instance may use, if any. `None` allows all.
    pub ipv4: Option<Option<Ipv4Addr>>,
    /// The only IPv6 addresses that the instance may use. `None` allows all.
    pub ipv6: Option<Vec<Ipv6Addr>>,
    /// Bits per second to the instance.
    pub ingress: Option<u64>,
    /// Bits per second from the instance.
    pub egress: Option<u64>,
}

/// Replaces the rules of an instance. `root` is the daemon's directory.
pub async fn set_rules(root: &Path, instance: i64, rules: &InstanceRules) -> Result<(), Error> {
    let directory = root.join("run").join(instance.to_string());
    let mark = directory.join(MARK);
    let has_rules = *rules != InstanceRules::default();
    if !has_rules && !mark.exists() {
        return Ok(());
    }
    if has_rules {
        fs::create_dir_all(&directory).map_err(Error::host("create", &directory))?;
        fs::write(&mark, "").map_err(Error::host("write", &mark))?;
    }
    firewall::run(rules.script(instance)).await?;
    if !has_rules {
        fs::remove_file(&mark).map_err(Error::host("delete", &mark))?;
    }
    Ok(())
}

impl InstanceRules {
    /// Returns a transaction that replaces all rules.
    fn script(&self, instance: i64) -> String {
        let table = format!("lxd_instance_{instance}");
        let mut script = String::new();
        for (family, chains) in [("inet", self.inet()), ("bridge", self.bridge())] {
            // Only existing tables can be deleted.
            script += &format!("add table {family} {table}\ndelete table {family} {table}\n");
            if chains.iter().any(|(_, rules)| !rules.is_empty()) {
                script += &format!("table {family} {table} {{\n");
                for (number, (hook, rules)) in chains.iter().enumerate() {
                    let rules = rules.join("\n");
                    script += &format!("chain c{number} {{ type {hook};\n{rules}\n}}\n");
                }
                script += "}\n";
            }
        }
        script
    }

    /// Returns the chains for packets that the host routes, each with its type and hook.
    fn inet(&self) -> Vec<(&'static str, Vec<String>)> {
        let forwards = self.forwards.iter();
        let translate: Vec<_> = forwards.clone().map(Forward::translate).collect();
        let [incoming, outgoing] = self.limits(false);
        vec![
            ("nat hook prerouting priority -100", translate.clone()),
            ("nat hook output priority -100", translate),
            ("nat hook postrouting priority 100", forwards.map(Forward::masquerade).collect()),
            ("filter hook prerouting priority -150", incoming),
            ("filter hook postrouting priority 150", outgoing),
        ]
    }

    /// Returns the chains for the ports of bridges.
    fn bridge(&self) -> Vec<(&'static str, Vec<String>)> {
        let [incoming, outgoing] = self.limits(true);
        let filters = self.filters.iter().flat_map(Filter::rules).chain(incoming).collect();
        vec![
            ("filter hook prerouting priority -300", filters),
            ("filter hook postrouting priority 300", outgoing),
        ]
    }

    /// Returns the limits for packets from and to the instance.
    fn limits(&self, is_bridged: bool) -> [Vec<String>; 2] {
        let limit = |direction: &'static str, rate: fn(&Filter) -> Option<u64>| {
            let filters = self.filters.iter().filter(|filter| filter.is_bridged == is_bridged);
            let rules = filters.filter_map(|filter| {
                let (name, bytes) = (&filter.interface, rate(filter)?.div_ceil(8));
                let limit = format!("limit rate over {bytes} bytes/second {BURST}");
                Some(format!("{direction} \"{name}\" {limit} drop"))
            });
            rules.collect()
        };
        [limit("iifname", |filter| filter.egress), limit("oifname", |filter| filter.ingress)]
    }
}

impl Forward {
    fn translate(&self) -> String {
        let Self { protocol, from: (host, port), to: (address, target) } = self;
        let family = family(host);
        let target = match address {
            IpAddr::V4(_) => format!("{address}:{target}"),
            IpAddr::V6(_) => format!("[{address}]:{target}"),
        };
        format!("{family} daddr {host} {protocol} dport {port} dnat {family} to {target}")
    }

    /// Returns a rule for connections of the instance to itself, whose answers must come back through the host.
    fn masquerade(&self) -> String {
        let Self { protocol, to: (address, port), .. } = self;
        let family = family(address);
        format!(
            "{family} saddr {address} {family} daddr {address} {protocol} dport {port} masquerade"
        )
    }
}

impl Filter {
    /// Returns the rules for packets that the instance sends to a bridge.
    fn rules(&self) -> Vec<String> {
        let mut rules = Vec::new();
        let mut drop = |matched: &str| {
            rules.push(format!("iifname \"{}\" {matched} drop", self.interface));
        };
        if let Some(hwaddr) = &self.hwaddr {
            drop(&format!("ether saddr != {hwaddr}"));
            drop(&format!("ether type arp arp saddr ether != {hwaddr}"));
        }
        match self.ipv4 {
            Some(None) => drop("ether type { ip, arp }"),
            Some(Some(address)) => {
                // DHCP clients and checks for duplicate addresses use 0.0.0.0.
                drop(&format!("ether type arp arp saddr ip != {{ 0.0.0.0, {address} }}"));
                drop(&format!("ip saddr != {{ 0.0.0.0, {address} }}"));
                drop("ip saddr 0.0.0.0 ip daddr != 255.255.255.255");
            }
            None => {}
        }
        match self.ipv6.as_deref() {
            Some([]) => drop("ether type ip6"),
            Some(addresses) => {
                drop("icmpv6 type nd-router-advert");
                let text: String = addresses.iter().map(|address| format!(", {address}")).collect();
                drop(&format!("ip6 saddr != {{ ::{text} }}"));
                // The address that the instance claims: 128 bits after the headers of IPv6 and ICMPv6.
                let claimed =
                    |address: &Ipv6Addr| format!("@nh,384,128 != {:#x}", address.to_bits());
                let claimed: Vec<_> = addresses.iter().map(claimed).collect();
                drop(&format!("icmpv6 type nd-neighbor-advert {}", claimed.join(" ")));
            }
            None => {}
        }
        rules
    }
}

fn family(address: &IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}
