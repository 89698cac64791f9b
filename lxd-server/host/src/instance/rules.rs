//! Firewall rules for the interfaces and proxies of an instance.

use containers::{Link, Nic};
use shared_api::config::device::get;
use shared_api::config::nic::parse_rate;
use shared_api::config::{Effective, Map, setting};

use super::{Error, Instance, devices, nics, proxies};
use crate::network::{self, Filter, InstanceRules};

/// Returns the rules for an instance.
pub(super) fn of(instance: &Instance) -> Result<InstanceRules, Error> {
    let mut rules = InstanceRules::default();
    for (name, device) in &instance.devices {
        match get(device, "type") {
            Some("proxy") if proxies::is_nat(device) => {
                let forwards = proxies::forwards(device, &instance.devices);
                rules.forwards.extend(forwards.map_err(|reason| devices::failed(name, &reason))?);
            }
            Some("proxy") => rules.publications.extend(proxies::publication(device, instance)),
            Some("nic") => {
                let filter = filter(device, &nics::nic(instance, name, device)?);
                rules.filters.extend(filter);
            }
            _ => {}
        }
    }
    Ok(rules)
}

/// Returns the restrictions of an interface, if it has any.
fn filter(device: &Map, nic: &Nic) -> Option<Filter> {
    let is_on = |key| Effective::nic(device).is_on(key);
    let rate = |key: &str| get(device, "limits.max").or(get(device, key)).and_then(parse_rate);
    let has_ipv4 = is_on(setting::nic::SECURITY_IPV4_FILTERING);
    let has_ipv6 = is_on(setting::nic::SECURITY_IPV6_FILTERING);
    // An address is only worth something together with the MAC address.
    let has_hwaddr = has_ipv4 || has_ipv6 || is_on(setting::nic::SECURITY_MAC_FILTERING);
    let address = |key: &str| get(device, key);
    let ipv6 = || {
        let address = address("ipv6.address")?.parse().ok()?;
        let hwaddr = network::parse_hwaddr(nic.hwaddr.as_deref()?)?;
        Some(vec![address, network::link_local(hwaddr)])
    };
    let filter = Filter {
        interface: nic.host_end()?.to_owned(),
        is_bridged: matches!(nic.link, Link::Bridge { .. }),
        hwaddr: nic.hwaddr.clone().filter(|_| has_hwaddr),
        ipv4: has_ipv4.then(|| address("ipv4.address")?.parse().ok()),
        ipv6: has_ipv6.then(|| ipv6().unwrap_or_default()),
        ingress: rate("limits.ingress"),
        egress: rate("limits.egress"),
    };
    let none = Filter {
        interface: filter.interface.clone(),
        is_bridged: filter.is_bridged,
        ..Filter::default()
    };
    (filter != none).then_some(filter)
}
