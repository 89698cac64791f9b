//! The bridge interface of a network: its addresses and ports, and IP forwarding on the host.

use std::fs::{DirBuilder, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

use ipnet::IpNet;
use rtnetlink::packet_route::address::AddressScope;

use super::netlink::{Link, Netlink};
use super::plan::Plan;
use super::{Error, sysctl};

/// Creates the bridge, or changes an existing one to match the plan, and enables the forwarding that it needs.
pub(super) async fn apply(netlink: &Netlink, plan: &Plan) -> Result<(), Error> {
    create(netlink, plan).await?;
    enable_forwarding(std::slice::from_ref(plan))
}

/// Enables forwarding on the host if one of the plans needs it.
pub(super) fn enable_forwarding(plans: &[Plan]) -> Result<(), Error> {
    if plans.iter().any(|plan| plan.ipv4.as_ref().is_some_and(|v4| v4.routing)) {
        sysctl::forward_ipv4()?;
    }
    if plans.iter().any(|plan| plan.ipv6.as_ref().is_some_and(|v6| v6.routing)) {
        sysctl::forward_ipv6()?;
    }
    Ok(())
}

/// Creates the bridge, or changes an existing one to match the plan.
pub(super) async fn create(netlink: &Netlink, plan: &Plan) -> Result<(), Error> {
    ensure_dir(plan.dir.parent().expect("it is in networks/"), 0o711)?;
    ensure_dir(&plan.dir, 0o711)?;
    if netlink.link(&plan.name).await?.is_none() {
        netlink.add_bridge(&plan.name).await?;
    }
    configure(netlink, plan).await?;

    for interface in add_ports(netlink, plan).await? {
        tracing::warn!(network = plan.name, interface, "External interface not found");
    }
    Ok(())
}

/// Enables the forwarding that a plan needs, if another program has disabled it.
pub(super) fn restore_forwarding(plan: &Plan) -> Result<(), Error> {
    if plan.ipv4.as_ref().is_some_and(|v4| v4.routing) {
        sysctl::forward_ipv4()?;
    }
    // The check saves a pass over all interfaces for each network.
    if plan.ipv6.as_ref().is_some_and(|v6| v6.routing) && !sysctl::forwards_ipv6() {
        sysctl::forward_ipv6()?;
    }
    Ok(())
}

/// Corrects the use of IPv6, the MTU, the addresses and the routes of the bridge, and brings it up.
pub(super) async fn configure(netlink: &Netlink, plan: &Plan) -> Result<(), Error> {
    let link = find(netlink, &plan.name).await?;
    ignore_advertisements(plan)?;
    match plan.ipv6 {
        None => sysctl::disable_ipv6(&plan.name)?,
        Some(_) => sysctl::enable_ipv6(&plan.name)?,
    }
    netlink.configure(&link, plan.mtu, &plan.hwaddr).await?;
    set_addresses(netlink, &link, plan).await?;
    set_routes(netlink, &link, &plan.routes).await
}

/// Keeps instances from becoming routers of the host. Behind an external interface, the host may have a real router.
pub(super) fn ignore_advertisements(plan: &Plan) -> Result<(), Error> {
    if plan.ipv6.is_none() || !plan.ports.is_empty() {
        return Ok(());
    }
    sysctl::ignore_advertisements(&plan.name)
}

/// Adds the external interfaces to the bridge and brings them up, and returns those that the host lacks.
///
/// A missing interface is no error, so that the daemon also starts on a host without it.
pub(super) async fn add_ports<'a>(
    netlink: &Netlink,
    plan: &'a Plan,
) -> Result<Vec<&'a str>, Error> {
    let mut missing = Vec::new();
    for name in &plan.ports {
        match netlink.link(name).await? {
            Some(port) => add_port(netlink, plan, &port).await?,
            None => missing.push(name.as_str()),
        }
    }
    Ok(missing)
}

/// Removes ports from their bridge. Interfaces that no longer exist are skipped.
pub(super) async fn release(
    netlink: &Netlink,
    ports: impl Iterator<Item = &String>,
) -> Result<(), Error> {
    for name in ports {
        if let Some(port) = netlink.link(name).await?
            && port.controller.is_some()
        {
            netlink.set_controller(&port, 0).await?;
        }
    }
    Ok(())
}

async fn find(netlink: &Netlink, name: &str) -> Result<Link, Error> {
    netlink.link(name).await?.ok_or_else(|| Error::NotFound(name.to_owned()))
}

/// Replaces the addresses of each version of IP, unless they are those of the plan. Link-local ones stay.
async fn set_addresses(netlink: &Netlink, link: &Link, plan: &Plan) -> Result<(), Error> {
    let mut present = netlink.addresses_of(link).await?;
    present.retain(|address| address.scope != AddressScope::Link);
    let (v4, v6): (Vec<_>, Vec<_>) =
        present.into_iter().partition(|address| address.net.addr().is_ipv4());
    for (present, wanted) in [(v4, plan.ipv4_addresses()), (v6, plan.ipv6_addresses())] {
        let is_complete = present.len() == wanted.len()
            && wanted.iter().all(|net| present.iter().any(|address| address.net == *net));
        // The kernel sends packets from the first IPv4 address.
        let is_first = present.first().map(|address| address.net) == wanted.first().copied();
        if is_complete && (is_first || wanted.iter().any(|net| net.addr().is_ipv6())) {
            continue;
        }
        // Without the first address, the kernel may remove the others, too.
        for address in present.into_iter().rev() {
            netlink.remove_address(address).await?;
        }
        for (place, net) in wanted.into_iter().enumerate() {
            netlink.add_address(link, net, place == 0).await?;
        }
    }
    Ok(())
}

/// Replaces the routes to the bridge that are not those to its own subnets.
async fn set_routes(netlink: &Netlink, link: &Link, wanted: &[IpNet]) -> Result<(), Error> {
    let present = netlink.static_routes(link).await?;
    let missing = wanted.iter().filter(|net| present.iter().all(|route| route.net != **net));
    let missing: Vec<IpNet> = missing.copied().collect();
    for route in present.into_iter().filter(|route| !wanted.contains(&route.net)) {
        netlink.remove_route(route).await?;
    }
    for net in missing {
        netlink.add_route(link, net).await?;
    }
    Ok(())
}

async fn add_port(netlink: &Netlink, plan: &Plan, port: &Link) -> Result<(), Error> {
    let bridge = find(netlink, &plan.name).await?;
    let is_attached = port.controller == Some(bridge.index);
    if is_attached && port.is_up() {
        return Ok(());
    }

    let addresses = netlink.addresses_of(port).await?;
    let has_address = addresses.iter().any(|address| address.scope == AddressScope::Universe);
    if !is_attached && (port.controller.is_some() || has_address) {
        return Err(Error::PortInUse(port.name.clone()));
    }
    netlink.set_controller(port, bridge.index).await?;

    // The port may have lowered the MTU to its own.
    netlink.configure(&find(netlink, &plan.name).await?, plan.mtu, &plan.hwaddr).await
}

/// Creates a directory unless it exists, and sets its mode.
pub(super) fn ensure_dir(path: &Path, mode: u32) -> Result<(), Error> {
    match DirBuilder::new().mode(mode).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => {}
        created => created.map_err(Error::host("create", path))?,
    }
    std::fs::set_permissions(path, Permissions::from_mode(mode))
        .map_err(Error::host("change the mode of", path))
}
