//! Options of network interfaces, checked with real traffic.

use anyhow::{Result, ensure};
use tests::{
    cluster::{BRIDGE, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::{refused, unanswered};
use crate::instances::{address, in_web, state};

/// Bytes per transfer, a little more than the two megabytes that are not limited.
const TRANSFER: u64 = 5 << 19;

#[test]
fn interfaces_are_filtered_limited_isolated_and_routed() -> Result<()> {
    let rack = Rack::new("nics", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    // The test needs a free address.
    host.lxc(&["network", "set", BRIDGE, "ipv4.dhcp.ranges=10.158.0.2-10.158.0.199"])?;
    host.lxc(&["launch", "demo:busybox", "web"])?;
    host.lxc(&["launch", "demo:busybox", "other"])?;
    let web = address(host, "web")?;
    let other = address(host, "other")?;
    let reaches = |address: &str| in_web(host, &format!("ping -c 1 -W 1 {address}")).is_ok();
    ensure!(reaches(&other) && reaches("10.158.0.1"));
    let fixed = format!("ipv4.address={web}");
    let set = |name: &str, options: &[&str]| {
        host.lxc(&[&["config", "device", "set", name, "eth0"], options].concat())
    };
    for (name, address) in [("web", &fixed), ("other", &format!("ipv4.address={other}"))] {
        host.lxc(&["config", "device", "override", name, "eth0", address])?;
    }
    filters(host, &set, &other)?;

    let renew = "udhcpc -n -q -i eth0 -s /etc/lease";
    for name in ["web", "other"] {
        set(name, &["security.port_isolation=true"])?;
        host.lxc(&["exec", name, "--", "sh", "-c", renew])?;
    }
    ensure!(!reaches(&other) && reaches("10.158.0.1"));
    set("web", &["security.port_isolation=false"])?;
    in_web(host, renew)?;
    ensure!(reaches(&other));
    limits(host, &set)?;
    routes(host)?;
    rack.finish()
}

type Set<'a> = dyn Fn(&str, &[&str]) -> Result<String> + 'a;

/// An instance can only use its own addresses.
fn filters(host: &Host, set: &Set<'_>, other: &str) -> Result<()> {
    let ping = |from: &str| in_web(host, &format!("ping -c 1 -W 1 -I {from} {other}")).is_ok();
    let foreign = "10.158.0.200";
    in_web(host, &format!("ip address add {foreign}/24 dev eth0"))?;
    ensure!(ping(foreign));
    set("web", &["security.ipv4_filtering=true"])?;
    ensure!(!ping(foreign));
    in_web(
        host,
        &format!("ip address del {foreign}/24 dev eth0; udhcpc -n -q -i eth0 -s /etc/lease"),
    )?;
    ensure!(in_web(host, &format!("ping -c 1 -W 5 {other}")).is_ok());
    // Without the address filter, another MAC address is still rejected.
    set("web", &["security.ipv4_filtering=false", "security.mac_filtering=true"])?;
    let original = in_web(host, "cat /sys/class/net/eth0/address")?;
    let change = |address: &str| in_web(host, &format!("ip link set eth0 address {address}"));
    change("00:16:3e:ff:ff:ff")?;
    unanswered(in_web(host, &format!("ping -c 1 -W 1 {other}")))?;
    change(original.trim())?;
    ensure!(in_web(host, &format!("ping -c 1 -W 5 {other}")).is_ok());
    set("web", &["security.mac_filtering=false"]).map(drop)
}

/// Each limit applies to one direction, and transfers succeed under it.
fn limits(host: &Host, set: &Set<'_>) -> Result<()> {
    host.sh(&format!("mkdir /run/www; head -c {TRANSFER} /dev/zero >/run/www/file"))?;
    host.sh("busybox httpd -p 8088 -h /run/www")?;
    in_web(host, &format!("head -c {TRANSFER} /dev/zero >/tmp/file; httpd -p 80 -h /tmp"))?;
    let web = address(host, "web")?;
    let download = || in_web(host, "wget -q -O /dev/null http://10.158.0.1:8088/file");
    let upload = || host.sh(&format!("curl -sS -o /dev/null http://{web}/file"));
    let rules = || host.sh("nft list ruleset | grep 'limit rate' || :");
    for (key, direction) in [("limits.ingress", "oifname"), ("limits.egress", "iifname")] {
        set("web", &[&format!("{key}=8Mbit")])?;
        let found = rules()?;
        let is_limit = |rule: &str| {
            rule.trim().starts_with(direction) && rule.contains("over 1000000 bytes/second")
        };
        ensure!(!found.is_empty() && found.lines().all(is_limit), "{key}: {found}");
        download()?;
        upload()?;
        set("web", &[&format!("{key}=")])?;
        ensure!(rules()?.is_empty(), "{key} remains");
    }
    Ok(())
}

/// A routed interface needs neither a bridge nor DHCP.
fn routes(host: &Host) -> Result<()> {
    let routed =
        ["nictype=routed", "name=eth1", "ipv4.address=192.0.2.5", "ipv6.address=2001:db8::5"];
    host.lxc(&[&["config", "device", "add", "web", "eth1", "nic"], &routed[..]].concat())?;
    host.sh("busybox ping -c 1 -W 5 192.0.2.5")?;
    host.sh("ip address add 2001:db8::1/128 dev lo; busybox ping6 -c 1 -W 5 2001:db8::5")?;
    in_web(host, "ping -c 1 -W 5 169.254.0.1").map(drop)
}

/// Instances start by priority, and stop by priority.
#[test]
fn instances_start_and_stop_by_priority() -> Result<()> {
    let mut rack = Rack::new("priorities", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    for (name, priority) in [("last", "0"), ("first", "2"), ("second", "1")] {
        let start = format!("boot.autostart.priority={priority}");
        let options = ["-c", "boot.autostart=true", "-c", "boot.autostart.delay=1", "-c", &start];
        host.lxc(&[&["init", "demo:busybox", name], &options[..]].concat())?;
    }
    rack.reboot(0)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    let started = |name: &str| -> Result<u64> {
        let pid = state(host, name)?["pid"].to_string();
        Ok(host.sh(&format!("cut -d ' ' -f 22 /proc/{pid}/stat"))?.trim().parse()?)
    };
    let first = started("first")?;
    let second = started("second")?;
    let last = started("last")?;
    // The unit is a hundredth of a second.
    ensure!(second >= first + 100 && last >= second + 100, "{first} {second} {last}");
    wait_until("all run", LIMIT, || {
        (state(host, "last").ok()?["status"] == "Running").then_some(())
    })?;
    rack.finish()
}

#[test]
fn a_failed_start_or_change_leaves_nothing_behind() -> Result<()> {
    let rack = Rack::new("failed-starts", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    let lxc = |line: &str| host.lxc(&line.split(' ').collect::<Vec<_>>());
    lxc("init demo:busybox web")?;
    lxc("config device override web eth0 ipv4.routes=192.0.2.0/28")?;
    lxc("start web")?;
    address(host, "web")?;
    // The generated name is not in the database, so only the host can reject it.
    let taken = host.sh("ls /sys/class/net | grep ^veth")?;
    let taken = taken.trim();
    host.sh("ip link add own type bridge; ip link property add dev own altname second")?;
    let look = || host.sh("nft list ruleset; ip route; ls /sys/class/net; ss -Htln 'sport = 8099'");
    let before = look()?;
    let nic = format!("nic network={BRIDGE} security.mac_filtering=true ipv4.routes=192.0.2.0/28");
    lxc("init demo:busybox other")?;
    for action in ["start", "change"] {
        for name in [taken, "own", "second"] {
            let added = lxc(&format!("config device add other eth1 {nic} host_name={name}"));
            let error = format!("{:#}", added.and_then(|_| lxc("start other")).unwrap_err());
            let _ = lxc("config device remove other eth1");
            ensure!(error.contains(&format!("{name}\" already exists")), "{action}: {error}");
            ensure!(!host.sh("nft list ruleset")?.contains("lxd_instance"), "{action} with {name}");
        }
        if action == "start" {
            ensure!(look()? == before);
            lxc("start other")?;
        }
    }
    lxc("stop other --force")?;
    ensure!(look()? == before);
    in_web(host, "ping -c 1 -W 5 10.158.0.1")?;

    // The last proxy fails after all other devices have been attached.
    let nic = nic.replace("192.0.2.0", "192.0.2.16");
    lxc(&format!("config device add other eth1 {nic} host_name=free"))?;
    for (name, port) in [("first", 8099), ("last", 8098)] {
        let proxy = format!("proxy listen=tcp:127.0.0.1:{port} connect=tcp:127.0.0.1:80");
        lxc(&format!("config device add other {name} {proxy}"))?;
    }
    host.sh("busybox httpd -p 127.0.0.1:8098")?;
    let error = format!("{:#}", lxc("start other").unwrap_err());
    ensure!(error.contains("Failed to start device \"last\""), "{error}");
    ensure!(look()? == before, "{}", look()?);
    lxc("config device remove other last")?;
    lxc("start other")?;

    // The rules of an instance outlive an interface that it deletes, so its name stays reserved.
    in_web(host, "ip link delete eth0")?;
    let add = format!("config device add other eth2 nic nictype=p2p host_name={taken}");
    refused(lxc(&add), "already exists on the host")?;
    lxc("stop web --force")?;
    lxc(&add)?;
    rack.finish()
}
