//! Published ports, which become entries of a forward or proxy devices.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use shared_api::config::{Devices, Map, ingress};

use super::{Findings, Site, map};
use crate::load::port_range;
use crate::model::Port;
use crate::names::PORTS;

/// Consecutive ports of a service that clients can reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Published {
    way: Way,
    /// `tcp` or `udp`.
    protocol: String,
    listen: RangeInclusive<u16>,
    target: RangeInclusive<u16>,
}

/// The place where published ports accept connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Way {
    /// The floating address of the stack.
    Forward,
    /// An address of the member that runs the stack.
    Proxy(IpAddr),
}

/// The service and target port of each published port.
#[derive(Default)]
pub(super) struct Taken(BTreeMap<(Way, String, u16), (String, u16)>);

/// Returns the ports of a service.
pub(super) fn translate(
    ports: &[Port],
    site: &Site,
    taken: &mut Taken,
    findings: &mut Findings<'_>,
) -> Vec<Published> {
    let mut all: Vec<Published> = Vec::new();
    for port in ports {
        let Some(next) = single(port, site, findings) else { continue };
        let listen = *next.listen.start();
        let target = *next.target.start();

        let user = (findings.place.clone(), target);
        match taken.0.insert((next.way, next.protocol.clone(), listen), user.clone()) {
            Some(former) if former == user => continue,
            Some((other, _)) => {
                findings.reject(
                    "ports",
                    format_args!("{other} already publishes {listen}; choose another port"),
                );
            }
            None => {}
        }

        if let Some(ingress) = competing_ingress(&next, site) {
            let text = format!(
                "the ingress {ingress} also listens on {listen}, so the service cannot start on its member; \
                 use x-lxd.hosts, another port, or --address"
            );
            findings.warn("ports", text);
        }

        let follows = |range: &RangeInclusive<u16>, port: u16| *range.end() == port - 1;
        match all.last_mut() {
            Some(last)
                if (last.way, &last.protocol) == (next.way, &next.protocol)
                    && follows(&last.listen, listen)
                    && follows(&last.target, target) =>
            {
                last.listen = *last.listen.start()..=listen;
                last.target = *last.target.start()..=target;
            }
            _ => all.push(next),
        }
    }

    if !site.allows_proxies {
        for port in all.extract_if(.., |port| port.way != Way::Forward) {
            let text = "is not published, because the project forbids proxy devices; ask an administrator for a forward";
            findings.warn("ports", format_args!("{} {text}", list(&port.listen)));
        }
    }
    all
}

/// Returns the proxy devices for the ports that the forward does not serve.
pub(super) fn proxies(ports: &[Published]) -> Devices {
    let device = |Published { way, protocol, listen, target }: &Published| -> Option<Map> {
        let address = match way {
            Way::Forward => return None,
            Way::Proxy(IpAddr::V4(address)) => address.to_string(),
            Way::Proxy(IpAddr::V6(address)) => format!("[{address}]"),
        };
        let listen = format!("{protocol}:{address}:{}", list(listen));
        let connect = format!("{protocol}:0.0.0.0:{}", list(target));
        Some(map([
            ("type", "proxy"),
            ("listen", &listen),
            ("connect", &connect),
            ("publish", "true"),
        ]))
    };
    ports
        .iter()
        .filter_map(device)
        .zip(1..)
        .map(|(device, number)| (format!("port{number}"), device))
        .collect()
}

/// Returns the key with the ports that the forward serves, if there are any.
pub(super) fn forwarded(ports: &[Published]) -> Option<(String, String)> {
    let entry = |port: &Published| {
        format!("{}:{}:{}", port.protocol, list(&port.listen), list(&port.target))
    };
    let entries = Vec::from_iter(ports.iter().filter(|port| port.way == Way::Forward).map(entry));
    (!entries.is_empty()).then(|| (PORTS.to_owned(), entries.join(",")))
}

/// Returns whether clients on other hosts use the address of a member, which a failover changes.
pub(super) fn use_member(ports: &[Published]) -> bool {
    ports.iter().any(|port| matches!(port.way, Way::Proxy(address) if !address.is_loopback()))
}

/// Returns an ingress that needs a port which a service takes on all addresses of its member.
fn competing_ingress<'a>(port: &Published, site: &'a Site) -> Option<&'a str> {
    let takes_all = port.protocol == "tcp" && port.way == Way::Proxy(Ipv4Addr::UNSPECIFIED.into());
    let mut all = site.ingresses.iter().flatten().filter(|_| takes_all && site.allows_proxies);
    let found = all
        .find(|found| ingress::Settings::of(&found.config).ports().contains(port.listen.start()));
    found.map(|ingress| ingress.name.as_str())
}

/// Formats ports as `80` or `80-89`.
fn list(ports: &RangeInclusive<u16>) -> String {
    match ports.len() {
        1 => ports.start().to_string(),
        _ => format!("{}-{}", ports.start(), ports.end()),
    }
}

fn single(port: &Port, site: &Site, findings: &mut Findings<'_>) -> Option<Published> {
    let Port { host_ip, published, target, protocol } = port;
    let Some(published) = published.as_deref().filter(|port| !["", "0"].contains(port)) else {
        let target = target.0;
        findings.warn(
            "ports",
            format_args!("{target} gets no random port; write {target}:{target} to publish it"),
        );
        return None;
    };

    let parse = || {
        let listen = Some(*port_range(published)?.start()).filter(|port| *port > 0)?;
        let target = u16::try_from(target.0).ok().filter(|port| *port > 0)?;
        let address = host_ip.as_deref().map(str::parse::<IpAddr>).transpose().ok()?;
        let way = match (address.filter(|address| !address.is_unspecified()), site.address) {
            (Some(address), floating) if Some(address) != floating.map(IpAddr::V4) => {
                Way::Proxy(address)
            }
            (_, Some(_)) => Way::Forward,
            (_, None) => Way::Proxy(Ipv4Addr::UNSPECIFIED.into()),
        };
        let protocol =
            Some(protocol.clone()).filter(|name| ["tcp", "udp"].contains(&name.as_str()))?;
        Some(Published { way, protocol, listen: listen..=listen, target: target..=target })
    };

    let parsed = parse();
    if parsed.is_none() {
        let advice = "use ports from 1 to 65535, an IP address, and tcp or udp";
        findings.reject(
            "ports",
            format_args!("{published}:{}/{protocol} is invalid; {advice}", target.0),
        );
    }
    parsed
}
