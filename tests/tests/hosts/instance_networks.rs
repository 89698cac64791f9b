//! Networks that connect the instances of all members.

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster, daemon::LIMIT, flavour::Flavour, host::Host, rack::Rack, wait::wait_until,
};

use crate::commands::{lacks, unanswered};
use crate::instances;

/// Prints the address that DHCPv6 offers and its lifetime. Debian's busybox has no client for it.
const SOLICIT: &str = r#"
from socket import *
client = socket(AF_INET6, SOCK_DGRAM)
client.settimeout(1)
client.bind(("::", 546))
solicit, identifier, association = "01000001", "0001000a00030001020000000001", "0003000c" + "00" * 12
client.sendto(bytes.fromhex(solicit + identifier + association), ("ff02::1:2", 547, 0, if_nametoindex("eth0")))
offer = client.recv(1500).split(bytes.fromhex("00050018"))[1]
print(inet_ntop(AF_INET6, offer[:16]), int.from_bytes(offer[20:24], "big"))
"#;

#[test]
fn instances_reach_each_other_on_all_members() -> Result<()> {
    let rack = Rack::new("instance-networks", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let hosts = &rack.hosts;
    for (host, name) in hosts.iter().zip(["a", "b", "c"]) {
        host.lxc(&["launch", "demo:busybox", name, "--target", &host.name])?;
    }
    let addresses =
        hosts.iter().zip(["a", "b", "c"]).map(|(host, name)| instances::address(host, name));
    let addresses = addresses.collect::<Result<Vec<_>>>()?;
    let leases = hosts[0].lxc(&["network", "list-leases", "lxdbr0", "--format", "csv"])?;
    for ((host, name), address) in hosts.iter().zip(["a", "b", "c"]).zip(&addresses) {
        let start = format!("{name},00:16:3e:");
        let end = format!(",{address},DYNAMIC,{}", host.name);
        let is_listed = leases.lines().any(|line| line.starts_with(&start) && line.ends_with(&end));
        ensure!(is_listed, "{leases}");
    }
    for host in hosts {
        for (name, address) in ["a", "b", "c"].into_iter().zip(&addresses) {
            // The host itself also uses its own address for that.
            wait_until("the host reaches an instance", LIMIT, || ping(host, address).ok())?;
            let found = host.lxc(&["exec", "a", "--", "nslookup", &format!("{name}.lxd")])?;
            ensure!(found.contains(address.as_str()), "{found}");
        }
    }
    for from in ["a", "b", "c"] {
        for to in ["a", "b", "c"] {
            reaches(&hosts[0], from, &format!("{to}.lxd"))?;
        }
    }
    moved_instances_keep_their_address(&rack, &addresses[0])?;
    hosts[2].sh("nft delete table inet lxd && ip address delete 10.158.0.1/24 dev lxdbr0")?;
    damage_is_repaired(&hosts[1])?;
    wait_until("NAT and the gateway are restored", LIMIT, || {
        hosts[2]
            .sh("nft list table inet lxd | grep masquerade && ip address | grep 10.158.0.1/")
            .ok()
    })?;
    // The network does not depend on daemons.
    for daemon in cluster.daemons.drain(..) {
        daemon.kill()?;
    }
    ping(&hosts[0], &addresses[2])?;
    rack.finish()
}

#[test]
fn a_network_connects_24_instances_on_4_members() -> Result<()> {
    let rack = Rack::new("instance-networks-large", Flavour::Ours, 4)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.lxc(&["network", "set", "lxdbr0", "ipv6.address=fd42::1/64"])?;
    let names = Vec::from_iter((0..24).map(|number| format!("c{number}")));
    let placed = || names.iter().zip(rack.hosts.iter().cycle());
    let exec = |name: &str, line: &str| near.lxc(&["exec", name, "--", "sh", "-ec", line]);
    for (name, host) in placed() {
        host.lxc(&["launch", "demo:busybox", name, "--target", &host.name])?;
    }
    for (name, host) in placed() {
        let assigned = near.lxc(&["config", "get", name, "volatile.eth0.ipv4.address"])?;
        ensure!(instances::address(host, name)? == assigned.trim(), "{name}: {assigned}");
        wait_until("the instance has its IPv6 address", LIMIT, || {
            exec(name, "ip address show eth0 | grep fd42: | grep -v tentative").ok()
        })?;
    }
    let all = "for n in $(seq 0 23); do for v in 4 6; do ping -q -$v -c 1 -W 5 c$n.lxd; done; done";
    // Docker sends bridged packets through the firewall. The settings only exist with the module br_netfilter.
    for (filtered, senders) in [(1, 4), (0, 24)] {
        for host in &rack.hosts {
            host.sh(&format!(
                "for key in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e $key ] || echo {filtered} >$key; done"
            ))?;
        }
        names.iter().take(senders).try_for_each(|name| exec(name, all).map(drop))?;
    }
    for (name, host) in placed().take(4) {
        let routers = exec(name, "ip -6 route | grep -c ^default")?;
        let gateway = exec(name, "ip neigh | grep '^10.158.0.1 '")?;
        let bridge = host.sh("cat /sys/class/net/lxdbr0/address")?;
        ensure!(routers == "1\n" && gateway.contains(bridge.trim()), "{routers} {gateway}");
    }
    // Another network is a separate segment, even for an address of the first.
    let address = instances::address(near, "c0")?;
    near.lxc(&["network", "create", "blue", "ipv4.address=10.159.0.1/24", "ipv6.address=none"])?;
    rack.hosts[1].sh("ip link show master blue | grep lxdvx")?;
    let arping = |bridge| {
        rack.hosts[1]
            .sh(&format!("busybox arping -D -f -w 1 -I {bridge} {address} | grep 'reply from'"))
    };
    arping("lxdbr0")?;
    unanswered(arping("blue"))?;

    // A lost member does not affect the others. After its removal, they no longer accept its packets.
    let lost = &rack.hosts[3];
    ping(lost, &address)?;
    lost.sh("nft 'table ip deaf { chain in { type filter hook input priority 0; ip protocol tcp drop; }; }'")?;
    rack.isolate(3)?;
    reaches(near, "c1", "c2.lxd")?;
    near.lxc(&["cluster", "remove", "node4", "--force", "--yes"])?;
    wait_until("the member has left the tunnel", LIMIT, || {
        lacks(near.sh("bridge fdb show | grep permanent; nft list ruleset"), "10.0.0.4").ok()
    })?;
    rack.restore_links()?;
    wait_until("the host is connected", LIMIT, || ping(lost, "10.0.0.1").ok())?;
    unanswered(ping(lost, &address))?;
    rack.finish()
}

#[test]
fn a_project_keeps_its_short_names_and_aliases_when_it_shares_its_bridge() -> Result<()> {
    let rack = Rack::new("instance-aliases", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.sh("lxc network create shop ipv4.address=10.77.0.1/24 ipv6.address=none
        lxc project create shop -c features.images=false --storage local --network shop
        lxc init demo:busybox db
        lxc launch demo:busybox web --project shop --target node1
        lxc init demo:busybox db --project shop --target node2 \\
            --device eth0,dns.aliases=shop_db,my.db --device eth0,ipv4.address=10.77.0.9")?;

    let resolves = |name: &str| {
        let ping = format!("lxc exec web --project shop -- ping -c 1 -W 1 {name} 2>&1 || :");
        near.sh(&ping).is_ok_and(|output| output.contains("(10.77.0.9)"))
    };
    near.lxc(&["start", "db", "--project", "shop"])?;
    for name in ["db", "db.lxd", "db.shop.lxd", "shop_db", "my.db"] {
        wait_until("the name resolves", LIMIT, || resolves(name).then_some(()))?;
    }
    rack.hosts[1].sh("busybox nslookup -type=a shop_db.lxd 10.77.0.1 | grep 10.77.0.9")?;

    near.sh("lxc config device add db eth0 nic network=shop ipv4.address=10.77.0.8")?;
    let of_default = || near.sh("busybox nslookup -type=a db.lxd 10.77.0.1 | grep 10.77.0.8").ok();
    wait_until("the instance of default has the short name", LIMIT, of_default)?;
    let has_ended =
        || near.sh("! busybox nslookup -type=a shop_db.lxd 10.77.0.1 | grep 10.77.0.9").ok();
    wait_until("other projects no longer see the alias", LIMIT, has_ended)?;
    for name in ["db", "shop_db", "shop_db.shop.lxd"] {
        ensure!(resolves(name), "{name}");
    }

    near.sh("lxc network set shop dns.domain=test")?;
    let renew =
        "udhcpc -n -q -i eth0 -s /etc/lease && grep -x \"search shop.test\" /etc/resolv.conf";
    let renew = format!("lxc exec web --project shop -- sh -c '{renew}'");
    wait_until("the search domain follows", LIMIT, || near.sh(&renew).ok())?;

    // dnsmasq reloads its files when an instance that has had a lease is gone.
    near.sh("lxc launch demo:busybox other --project shop --target node1")?;
    let lease = "lxc exec other --project shop -- grep -x 'search shop.test' /etc/resolv.conf";
    wait_until("the other instance has a lease", LIMIT, || near.sh(lease).ok())?;
    let server = "cat /run/lxd/networks/shop/dnsmasq.pid";
    let former = near.sh(server)?;
    near.sh(&format!("lxc delete --force other --project shop; {renew}"))?;
    ensure!(near.sh(server)? == former, "dnsmasq has crashed");

    near.sh("lxc network create silent dns.mode=none
        lxc config device add db a nic network=silent dns.aliases=x 2>&1 | grep dns.mode=managed
        lxc config device add db a nic nictype=bridged parent=shop dns.aliases=x 2>&1 |
            grep 'needs the option'")?;
    rack.finish()
}

#[test]
fn dhcp_and_dns_follow_the_keys_of_the_network() -> Result<()> {
    let rack = Rack::new("instance-dhcp", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.sh(
        "lxc network set lxdbr0 bridge.mtu=4000 ipv6.address=fd42::1/64 ipv6.dhcp.stateful=true \
        ipv6.dhcp.ranges=fd42::5-fd42::6 ipv6.dhcp.expiry=7m",
    )?;
    let lookup = |name: &str| instances::in_web(near, &format!("nslookup {name}.lxd."));
    for ((host, name), address) in rack.hosts.iter().zip(["web", "db"]).zip(["fd42::6", "fd42::5"])
    {
        host.lxc(&["launch", "demo:busybox", name, "--target", &host.name])?;
        instances::address(host, name)?;
        let pid = &instances::state(host, name)?["pid"];
        let solicit = format!("nsenter --net --target {pid} python3 -c '{SOLICIT}'");
        let offer = wait_until("DHCPv6 offers an address", LIMIT, || host.sh(&solicit).ok())?;
        ensure!(offer == format!("{address} 420\n"), "{offer}");
        wait_until("the name has this address", LIMIT, || lookup(name).ok()?.find(address))?;
    }
    near.sh("lxc init demo:busybox third 2>&1 | grep 'no free IPv6 address'")?;
    instances::in_web(near, "ping -c 1 -W 5 -s 3900 10.158.0.1")?;
    near.sh("ip link show type vxlan | grep 'mtu 4000'")?;

    let register =
        || instances::in_web(near, "udhcpc -n -q -i eth0 -x hostname:chosen -s /etc/lease");
    register()?;
    unanswered(lookup("chosen"))?;
    near.lxc(&["network", "set", "lxdbr0", "dns.mode=dynamic"])?;
    wait_until("the chosen name resolves", LIMIT, || {
        register().and_then(|_| lookup("chosen")).ok()
    })?;
    lookup("db")?;
    rack.finish()
}

fn moved_instances_keep_their_address(rack: &Rack, address: &str) -> Result<()> {
    let [one, two, three] = &rack.hosts[..] else { unreachable!("there are three hosts") };
    // The third member misses the first packets from the new owner, and does not ask for the address again.
    let hwaddr = one.lxc(&["config", "get", "a", "volatile.eth0.hwaddr"])?;
    three.sh(&format!("ip neighbour replace {address} dev lxdbr0 lladdr {hwaddr}"))?;
    ping(three, address)?;
    three.sh("nft 'table ip deaf { chain in { type filter hook input priority 0; udp dport 4789 drop; }; }'")?;
    one.lxc(&["move", "a", "--stateless", "--target", &two.name])?;
    ensure!(instances::address(two, "a")? == address);
    wait_until("the former member ends the lease", LIMIT, || {
        let leases = one.sh("cat /run/lxd/networks/lxdbr0/dnsmasq.leases").ok()?;
        (!leases.contains(hwaddr.trim())).then_some(())
    })?;
    wait_until("the former location is forgotten", LIMIT, || {
        let entries = three.sh("bridge fdb show").ok()?;
        let is_remote = |entry: &str| entry.contains(hwaddr.trim()) && entry.contains(" dst ");
        (!entries.lines().any(is_remote)).then_some(())
    })?;
    three.sh("nft delete table ip deaf")?;
    for host in [one, three] {
        ping(host, address)?;
    }
    reaches(one, "c", "a.lxd")
}

fn damage_is_repaired(host: &Host) -> Result<()> {
    host.sh("nft flush ruleset")?;
    let tunnel = "ip -oneline link show type vxlan | cut -d: -f2";
    let entries =
        || host.sh(&format!("bridge fdb show dev $({tunnel}) | grep -c 'dst.*permanent'"));
    ensure!(entries()?.trim() == "2");
    host.sh(&format!("ip link delete $({tunnel})"))?;
    wait_until("the tunnel is complete", LIMIT, || (entries().ok()?.trim() == "2").then_some(()))?;
    wait_until("the firewall rules are complete", LIMIT, || {
        host.sh("nft list tables | grep lxd_tunnel_").ok()
    })
    .map(drop)
}

fn reaches(host: &Host, from: &str, to: &str) -> Result<()> {
    host.lxc(&["exec", from, "--", "ping", "-c", "1", "-W", "5", to]).map(drop)
}

fn ping(host: &Host, address: &str) -> Result<String> {
    host.sh(&format!("busybox ping -c 1 -W 1 {address}"))
}
