//! Fan networks, in which each member has its own gateway and range of addresses.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    failover::{Driver, Site, protection},
    flavour::Flavour,
    host::Host,
    image, program,
    rack::{Rack, SWITCH_ADDRESS},
    wait::wait_until,
};

use crate::import::{fails, script};
use crate::instances::address;

/// The preseed that LXD prints for a cluster with a Fan. Its underlay is `auto`.
const PRESEED: &str = include_str!("lxd_inputs/lxd-5-cluster.yaml");
/// Creates a Fan for the hosts of a rack, and puts new instances on it.
const CREATE: &str = "lxc network create lxdfan0 bridge.mode=fan fan.underlay_subnet=10.0.0.0/16
    lxc profile device set default eth0 network=lxdfan0";
/// An address of the switch, which has no route to the overlay.
const OUTSIDE: &str = "198.51.100.1";
/// The address of the switch in the second subnet.
const ROUTER: &str = "10.0.2.250";

#[test]
fn lxd_fan_preseed_is_accepted() -> Result<()> {
    let rack = Rack::new("fan-preseed", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let daemon = Daemon::start_ready(host)?;
    fails(host, "lxc network create lxdfan0 bridge.mode=fan", &["No default gateway"])?;
    host.sh(&format!("ip route add default via {SWITCH_ADDRESS}"))?;
    host.lxd(&["init", "--preseed"], PRESEED)?;
    host.lxd(&["init", "--preseed", "--dry-run"], PRESEED)?;
    let keys = "config:\n  bridge.mode: fan\n  fan.underlay_subnet: 10.0.0.0/24\n  ipv4.nat: \"true\"\ndesc";
    let shown = host.lxc(&["network", "show", "lxdfan0"])?;
    ensure!(shown.contains(keys), "{shown}");
    daemon.stop()?;
    host.sh("ip link delete lxdfan0")?;
    let _daemon = Daemon::start_ready(host)?;
    ensure!(gateway(host)? == "240.1.0.1/8");
    host.sh("ip -details link show master lxdfan0 | grep 'id 15728640 .*dstport 8472'")?;

    let elsewhere = "lxc network set lxdfan0 fan.underlay_subnet=10.9.0.0/16";
    fails(host, elsewhere, &["No address found in subnet 10.9.0.0/16"])?;
    ensure!(gateway(host)? == "240.1.0.1/8");
    // The underlay does not have to contain the cluster address.
    script(host, &format!("ip address add 10.9.3.4/16 dev eth0; {elsewhere}"))?;
    ensure!(gateway(host)? == "240.3.4.1/8");
    host.sh("ip -details link show master lxdfan0 | grep 'local 10.9.3.4 '")?;

    host.sh("lxc network set lxdfan0 bridge.mode=standard fan.underlay_subnet= ipv4.address=10.5.0.1/24")?;
    ensure!(gateway(host)?.ends_with(" 10.5.0.1/24"));
    ensure!(!host.sh("lxc network show lxdfan0 --target node1")?.contains("underlay"));
    rack.finish()
}

#[test]
fn join_reports_member_outside_underlay() -> Result<()> {
    let rack = routed_rack("fan-join")?;
    let first = &rack.hosts[0];
    let joiner = &rack.hosts[1];
    let _daemons = [Daemon::start_ready(first)?, Daemon::start_ready(joiner)?];
    first.lxd(&["init", "--preseed"], PRESEED)?;
    let token = cluster::token(first, "node2")?;
    let is_reported = || {
        let error = format!("{:?}", cluster::join(joiner, &token));
        ensure!(error.contains("No address found in subnet 10.0.0.0/24"), "{error}");
        ensure!(error.contains("set fan.underlay_subnet=10.0.0.0/16"), "{error}");
        ensure!(joiner.lxc(&["storage", "list", "--format", "csv"])?.is_empty());
        Ok(())
    };
    is_reported()?;
    // A join takes over a network with the same name.
    joiner.lxc(&["network", "create", "lxdfan0", "bridge.mode=fan"])?;
    fails(joiner, "lxc network rename lxdfan0 twelve-chars", &["Network name too long"])?;
    is_reported()?;
    ensure!(gateway(joiner)? == "240.13.0.1/8");
    first.lxc(&["network", "set", "lxdfan0", "fan.underlay_subnet=10.0.0.0/16"])?;
    cluster::join(joiner, &token)?;
    ensure!(gateway(joiner)? == "240.2.13.1/8");
    let ping = "busybox ping -c 1 -W 1 240.2.13.1";
    wait_until("the gateways reach each other", LIMIT, || first.sh(ping).ok())?;
    rack.finish()
}

#[test]
fn fan_instances_reach_each_other_by_name_across_subnets() -> Result<()> {
    let rack = routed_rack("fan-names")?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    image::busybox()?.import(host)?;
    let lxc = |line: &str| {
        let words = Vec::from_iter(line.split(' '));
        host.stdout(&mut host.client(Flavour::Debian, &words)?, "")
    };
    lxc("network create lxdfan0 --target node1")?;
    lxc("network create lxdfan0 --target node2")?;
    lxc("network create lxdfan0 bridge.mode=fan fan.underlay_subnet=10.0.0.0/16")?;
    lxc("launch busybox web --network lxdfan0 --target node1")?;
    lxc("launch busybox db --network lxdfan0 --target node2")?;
    let web = address(host, "web")?;
    let db = address(host, "db")?;
    ensure!(web.starts_with("240.0.1.") && db.starts_with("240.2.13."), "{web} {db}");
    for (from, to) in [("web", "db.lxd"), ("db", "web.lxd"), ("web", OUTSIDE), ("db", OUTSIDE)] {
        // The packets have the full MTU.
        let ping = format!("exec {from} -- ping -c 1 -W 1 -s 1422 {to}");
        wait_until(&ping, LIMIT, || lxc(&ping).ok())?;
    }
    ensure!(lxc(&format!("exec db -- nslookup {web}"))?.contains("web.lxd"));
    ensure!(lxc("exec db -- cat /sys/class/net/eth0/mtu")? == "1450\n");
    lxc(&format!("network forward create lxdfan0 192.0.2.1 target_address={db}"))?;
    script(host, "lxc exec db -- sh -ec 'echo hello >/tmp/index.html; httpd -h /tmp'")?;
    ensure!(host.sh("busybox wget -q -O - http://192.0.2.1/")? == "hello\n");
    ensure!(host.sh("lxc network list-allocations")?.contains("240.0.0.0/8"));
    rack.finish()
}

#[test]
fn fan_leases_come_from_the_local_member() -> Result<()> {
    let rack = Rack::new("fan-leases", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let owner = &rack.hosts[0];
    let other = &rack.hosts[1];
    image::busybox()?.import(owner)?;
    script(owner, CREATE)?;
    other.sh("nft 'table ip seen { chain in { type filter hook prerouting priority 0; \
        iifname lxdfan0 udp dport 67 counter; }; }'")?;
    owner.lxc(&["launch", "busybox", "web", "--target", "node1"])?;
    let web = address(owner, "web")?;
    let ping = format!("busybox ping -c 1 -W 1 {web}");
    wait_until("the other member reaches the instance", LIMIT, || other.sh(&ping).ok())?;
    other.sh("nft list table ip seen | grep 'packets 0 '")?;
    let servers = "lxc exec web -- sh -ec 'ip route; cat /etc/resolv.conf' | grep -cw 240.0.1.1";
    wait_until("the member is the gateway and the name server", LIMIT, || {
        owner.sh(servers).ok().filter(|count| count == "2\n")
    })?;
    // The next owner of the address does not wait for the end of the lease.
    script(
        owner,
        &format!(
            "lxc move web --stateless --target node2
        lxc launch busybox next --target node1 -c volatile.eth0.ipv4.address={web}"
        ),
    )?;
    ensure!(address(owner, "next")? == web);
    rack.finish()
}

#[test]
fn moved_fan_instance_gets_new_address_and_keeps_name() -> Result<()> {
    let mut site = Site::form("fan-moves", 3, Driver::Dir)?;
    let client = site.host(0);
    script(client, CREATE)?;
    client.lxc(&["launch", "busybox", "web", "--target", "node1"])?;
    check_name(&site.rack.hosts, "240.0.1.")?;
    // The address changes with the member, not only with the next start.
    script(client, "lxc stop --force web; lxc move web --target node2")?;
    ensure!(assigned(client)?.starts_with("240.0.2."));
    script(client, "lxc start web; lxc move web --stateless --target node3")?;
    check_name(&site.rack.hosts, "240.0.3.")?;

    client.lxc(&["config", "set", "web", "replicas.count=1"])?;
    let holder = protection::wait_guarded(client, "web")?.replicas.remove(0).member;
    site.power_off(2)?;
    protection::wait(site.host(0), "web", "a takeover", |found| found.location == holder)?;
    check_name(&site.rack.hosts[..2], &format!("240.0.{}.", site.index(&holder)? + 1))?;
    site.rack.finish()
}

/// Creates node1 at 10.0.0.1/24 and node2 at 10.0.2.13/24. The switch is their router.
fn routed_rack(name: &str) -> Result<Rack> {
    let mut rack = Rack::new(name, Flavour::Ours, 2)?;
    let routing = format!(
        "ip address add {ROUTER}/24 dev switch; ip address add {OUTSIDE}/32 dev lo
        cd /proc/sys/net/ipv4; echo 0 | tee conf/*/send_redirects; echo 1 >ip_forward"
    );
    let route = || program::stdout(program::command("/bin/sh").args(["-ec", &routing]), "");
    rack.switch().enter_network(route)?;
    rack.hosts[1].address = Ipv4Addr::new(10, 0, 2, 13);
    script(&rack.hosts[1], "ip -4 address flush dev eth0; ip address add 10.0.2.13/24 dev eth0")?;
    for (host, router) in rack.hosts.iter().zip([SWITCH_ADDRESS, ROUTER]) {
        host.sh(&format!("ip route add default via {router}"))?;
    }
    Ok(rack)
}

/// Checks that `web` has an address with this prefix, and that each host resolves only that one and reaches it.
fn check_name(hosts: &[Host], prefix: &str) -> Result<()> {
    let web = address(&hosts[0], "web")?;
    ensure!(web.starts_with(prefix) && assigned(&hosts[0])? == web, "{web}");
    for (number, host) in (1..).zip(hosts) {
        let lookup = format!(
            "busybox ping -c 1 -W 1 {web} >/dev/null &&
            busybox nslookup -type=a web.lxd. 240.0.{number}.1 | grep -A 1 ^Name | grep ^Address"
        );
        wait_until(&format!("{} resolves {web}", host.name), LIMIT, || {
            host.sh(&lookup).ok().filter(|found| *found == format!("Address: {web}\n"))
        })?;
    }
    Ok(())
}

/// Returns the address of `web` in the database.
fn assigned(host: &Host) -> Result<String> {
    Ok(host.lxc(&["config", "get", "web", "volatile.eth0.ipv4.address"])?.trim().to_owned())
}

/// Returns the IPv4 addresses of a host's bridge.
fn gateway(host: &Host) -> Result<String> {
    let line = host.sh("ip -brief -4 address show lxdfan0")?;
    Ok(Vec::from_iter(line.split_whitespace().skip(2)).join(" "))
}
