//! Floating addresses, checked from a host outside the cluster.

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::BRIDGE,
    daemon::{Daemon, LIMIT},
    failover::{Answers, Driver, FLOATING, Site, protection},
    flavour::Flavour,
    host::Host,
    wait::wait_until,
};

use crate::commands::unanswered;
use crate::instances::address;

const FLOATING_V6: &str = "fd00:1::50";
const WEB_V6: &str = "fd42:1::7";
const SERVICE: &str = "echo hello >/tmp/index.html; httpd -f -vv -p 80 -h /tmp 2>/tmp/log &";

#[test]
fn an_address_follows_its_instance_and_outlives_its_member() -> Result<()> {
    let mut site = site("floating", 3)?;
    let answers = Answers::watch(&site.rack, FLOATING)?;
    start_service(&site)?;
    is_served_by(&site, &answers, 0)?;
    let log = site.host(0).sh("lxc file pull web/tmp/log -")?;
    ensure!(log.contains("10.0.0.4") && log.contains("fd00:1::4"), "{log}");

    // A restart of the daemon.
    site.daemons[0].take().context("no daemon runs")?.stop()?;
    is_served_by(&site, &answers, 0)?;
    site.daemons[0] = Some(Daemon::start_ready(site.host(0))?);
    is_served_by(&site, &answers, 0)?;

    // The same for an address of the API.
    site.host(1).sh(&format!("lxc network forward set {BRIDGE} {FLOATING} floating.api=true"))?;
    site.daemons[0].take().context("no daemon runs")?.stop()?;
    ensure!(location(&site)? != 0);
    is_served_by(&site, &answers, location(&site)?)?;
    site.daemons[0] = Some(Daemon::start_ready(site.host(0))?);
    is_served_by(&site, &answers, 0)?;

    // An evacuation.
    site.host(1).sh("lxc cluster evacuate node1 --force")?;
    ensure!(!has_address(site.host(0))?);
    site.host(1).sh("lxc cluster restore node1 --force")?;
    is_served_by(&site, &answers, 0)?;

    // A daemon that hangs.
    protection::wait_guarded(site.host(1), "web")?;
    site.daemons[0].as_ref().context("no daemon runs")?.pause()?;
    let moved =
        protection::wait(site.host(1), "web", "it fails over", |web| web.location != "node1")?;
    is_served_by(&site, &answers, site.index(&moved.location)?)?;
    ensure!(!has_address(site.host(0))?);

    answers.check()?;
    site.rack.finish()
}

#[test]
fn an_address_is_checked_and_only_exposes_the_api_on_request() -> Result<()> {
    let mut site = site("floating-checks", 2)?;
    let answers = Answers::watch(&site.rack, FLOATING)?;
    let [first, second, outside] = &site.rack.hosts[..] else { anyhow::bail!("there are three") };
    rejects_unusable_addresses(first)?;

    first.sh("lxc config set core.https_address=[::]:8443")?;
    first.sh(&format!("lxc network forward create {BRIDGE} {FLOATING} floating=true"))?;
    outside.sh(&format!("busybox ping -c 1 {FLOATING}"))?;
    let api = format!("curl -fsSk https://{FLOATING}:8443/1.0");
    unanswered(outside.sh(&format!("{api} --max-time 1")))?;
    ensure!(!first.sh("lxc info")?.contains(&FLOATING.to_string()));

    // The first member listens on all addresses, and the second one on its own.
    first.sh(&format!("lxc network forward set {BRIDGE} {FLOATING} floating.api=true"))?;
    outside.sh(&api)?;
    second
        .sh("ip link add lan type veth peer name peer; ip link set lan up; ip link set peer up")?;
    first.sh(&format!("lxc network forward set {BRIDGE} {FLOATING} floating.parent=lan"))?;
    answers.wait_for(second)?;

    // Without a link, no member has the address.
    second.sh("ip link set peer down")?;
    answers.wait_for_silence()?;
    wait_for_warning(first, "has no link")?;
    second.sh("ip link set peer up")?;
    answers.wait_for(second)?;
    first.sh(&format!("lxc network forward unset {BRIDGE} {FLOATING} floating.parent"))?;
    outside.sh(&api)?;

    // Two members have no automatic failover, so the address does not depend on a daemon.
    site.daemons[1].take().context("no daemon runs")?.kill()?;
    second.sh(&format!("ip -oneline address | grep 'eth0.*{FLOATING}.*valid_lft forever'"))?;
    site.daemons[1] = Some(Daemon::start_ready(second)?);
    first.sh(&format!("lxc network forward delete {BRIDGE} {FLOATING}"))?;
    answers.wait_for_silence()?;
    answers.check()?;

    // The check notices two hosts that answer.
    for host in [first, outside] {
        host.sh(&format!("ip address add {FLOATING}/32 dev eth0"))?;
    }
    wait_until("both hosts answer", LIMIT, || answers.check().err())?;
    site.rack.finish()
}

#[test]
fn an_address_that_the_kernel_rejects_is_handed_over() -> Result<()> {
    let site = site("floating-rejected", 2)?;
    let answers = Answers::watch(&site.rack, FLOATING)?;
    let first = site.host(0);
    let second = site.host(1);

    // Linux disables IPv4 on an interface whose MTU falls below 68.
    first.sh("ip link add lan type ifb && ip link set lan up arp on mtu 60")?;
    first.sh(&format!(
        "lxc network forward create {BRIDGE} {FLOATING} floating=true floating.parent=lan"
    ))?;
    wait_for_warning(first, "On node1: .*add the address")?;

    second.sh("ip link add lan type ifb && ip link set lan up arp on")?;
    answers.wait_for(second)?;
    answers.check()?;
    site.rack.finish()
}

#[test]
fn a_host_does_not_answer_for_an_address_without_its_firewall_rules() -> Result<()> {
    let mut site = site("floating-unfiltered", 2)?;
    site.rack.expect_error("Failed to run: nft -f -");
    let answers = Answers::watch(&site.rack, FLOATING)?;
    let first = site.host(0);
    first.sh(&format!("lxc network forward create {BRIDGE} {FLOATING} floating=true"))?;
    answers.wait_for(first)?;

    for host in [site.host(1), first] {
        host.sh(
            "cp $(which nft) ~/nft; mount --bind /bin/false $(which nft); ~/nft flush ruleset",
        )?;
    }
    wait_for_warning(first, "The firewall rules are missing")?;
    answers.wait_for_silence()?;

    first.sh("umount --lazy $(which nft)")?;
    answers.wait_for(first)?;
    first.sh("nft list ruleset | grep 'chain floating'")?;
    answers.check()?;
    site.rack.finish()
}

fn wait_for_warning(member: &Host, pattern: &str) -> Result<()> {
    let find = format!("lxc query '/1.0/warnings?recursion=1' | grep '{pattern}'");
    wait_until(&format!("the leader warns \"{pattern}\""), LIMIT, || member.sh(&find).ok())
        .map(drop)
}

fn rejects_unusable_addresses(member: &Host) -> Result<()> {
    for (arguments, cause) in [
        ("10.0.0.3", "in use by the device with the MAC address"),
        ("fd00:1::3", "in use by the device with the MAC address"),
        ("fd00:1::2", "in use by the host node2"),
        ("10.0.0.2", "The cluster uses 10.0.0.2 to reach a member"),
        ("10.0.0.255", "reserved in the subnet 10.0.0.0/24"),
        ("198.51.100.7", "On node1, node2: It is in no subnet of the host"),
        ("10.158.0.77", "in the managed network"),
        ("10.0.0.50 floating.parent=eth9", "Parent interface \"eth9\" not found"),
        ("10.0.0.50 floating.parent=lo", "not an Ethernet interface"),
        ("fd00:1::50 floating.api=true", "The API does not listen on this version of IP"),
    ] {
        for noun in ["forward", "load-balancer"] {
            let create = format!("lxc network {noun} create {BRIDGE} {arguments} floating=true");
            let error = member.sh(&format!("! {create} 2>&1"))?;
            ensure!(error.contains(cause), "{create}: {error}");
        }
    }

    let left = member.sh("lxc network list-allocations --format csv")?;
    ensure!(!left.contains("network-"), "{left}");
    Ok(())
}

/// Forms a cluster on a LAN with IPv4 and IPv6. The last host is no member.
fn site(name: &str, members: u8) -> Result<Site> {
    let mut site = Site::form(name, members, Driver::Dir)?;
    site.rack.add(Flavour::Ours)?;

    for (host, number) in site.rack.hosts.iter().zip(1..) {
        host.sh(&format!("ip address add fd00:1::{number}/64 dev eth0 nodad"))?;
    }
    Ok(site)
}

/// Starts a protected web server on the first member, behind a forward for IPv4 and a load balancer for IPv6.
fn start_service(site: &Site) -> Result<()> {
    let host = site.host(1);
    site.create(0, "web", &format!("ip address add {WEB_V6}/64 dev eth0; {SERVICE}"))?;
    host.sh(&format!(
        "lxc network set {BRIDGE} ipv6.address=fd42:1::1/64 ipv6.dhcp.stateful=true
        lxc config device override web eth0 ipv6.address={WEB_V6}
        lxc config set web replicas.count=1 replicas.interval=10s; lxc start web"
    ))?;

    let web = address(host, "web")?;
    host.sh(&format!("lxc network forward create {BRIDGE} {FLOATING} target_address={web}"))?;
    let status = host.sh("! lxc protect status web")?;
    ensure!(status.contains(&format!("The forward {FLOATING} fails with \"node2\"")), "{status}");

    host.sh(&format!(
        "lxc network forward set {BRIDGE} {FLOATING} floating=true
        lxc network load-balancer create {BRIDGE} {FLOATING_V6} floating=true
        lxc network load-balancer backend add {BRIDGE} {FLOATING_V6} web {WEB_V6}
        lxc network load-balancer port add {BRIDGE} {FLOATING_V6} tcp 80 web"
    ))?;
    wait_until("the status has no problems", LIMIT, || host.sh("lxc protect status web").ok())?;
    Ok(())
}

/// Waits until the client gets the page at both addresses, from the members that have them.
fn is_served_by(site: &Site, answers: &Answers, member: usize) -> Result<()> {
    let client = site.host(3);
    answers.wait_for(site.host(member))?;

    for address in [FLOATING.to_string(), FLOATING_V6.to_owned()] {
        let host = if address.contains(':') { format!("[{address}]") } else { address.clone() };
        let hwaddr = format!("ip address | grep -q {address}/ && ip -brief link show eth0");

        wait_until(&format!("the client reaches {address} at its member"), LIMIT, || {
            let link = site.rack.hosts.iter().find_map(|member| member.sh(&hwaddr).ok())?;
            client.sh(&format!("curl -fsS --max-time 1 http://{host}/ | grep hello")).ok()?;

            let neighbour = client.sh(&format!("ip neighbour show {address}")).ok()?;
            neighbour.contains(link.split_whitespace().nth(2)?).then_some(())
        })?;
    }
    Ok(())
}

/// Returns the index of the member that the API shows for the forward.
fn location(site: &Site) -> Result<usize> {
    let row = site.host(1).sh(&format!("lxc network forward list {BRIDGE} --format csv"))?;
    site.index(row.trim().rsplit(',').next().unwrap_or_default())
}

fn has_address(host: &Host) -> Result<bool> {
    let all = host.sh("ip address")?;
    Ok(all.contains(&FLOATING.to_string()) || all.contains(FLOATING_V6))
}
