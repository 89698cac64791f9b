//! The boundary around restricted projects, with real traffic. The suite `upgrade` has the matrix after an upgrade.

use anyhow::{Context, Result};
use tests::{
    cluster::BRIDGE,
    daemon::{Daemon, LIMIT},
    failover::{Driver, Site, protection},
    flavour::Flavour,
    rack::Rack,
    reach::{self, LAN, Parties, allow, request},
    wait::wait_until,
};

use crate::{commands::unanswered, priority};

/// Forms a cluster, and adds the host in the LAN.
fn form(name: &str, members: u8) -> Result<(Site, Parties)> {
    let mut site = Site::form(&format!("boundary-{name}"), members, Driver::Dir)?;
    site.rack.add(Flavour::Ours)?;
    let parties = Parties::create(&site.rack)?;
    Ok((site, parties))
}

fn succeeds(rack: &Rack, party: &str, script: &str) -> Result<()> {
    wait_until(&format!("{party}: {script}"), LIMIT, || reach::sh(rack, party, script).ok())
        .map(drop)
}

fn fails(rack: &Rack, party: &str, script: &str) -> Result<()> {
    unanswered(reach::sh(rack, party, script)).with_context(|| format!("{party}: {script}"))?;
    Ok(())
}

#[test]
fn projects_on_one_member_only_reach_themselves_and_the_lan() -> Result<()> {
    let (Site { rack, daemons: _daemons }, parties) = form("one", 1)?;
    parties.expect(&rack, &parties.by_default())?;

    // DNS, ICMP and the API stay open, but not the gateway's other ports.
    succeeds(
        &rack,
        "a1",
        "nslookup a2.a.lxd && ping -c 1 -W 1 10.0.0.1 && nc -w 2 10.0.0.1 8443 </dev/null",
    )?;
    fails(&rack, "a1", &request("10.158.1.1"))?;
    rack.finish()
}

#[test]
fn changes_of_networks_wait_for_their_rules() -> Result<()> {
    let mut rack = Rack::new("boundary-changes", Flavour::Ours, 1)?;
    // With the delay, the task cannot overtake a command that does not wait.
    let nft = "#!/bin/sh\n[ \"$1\" != -f ] || sleep 0.3\nexec /usr/sbin/nft \"$@\"\n";
    priority::wrap(&mut rack.hosts[0], "nft", nft)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;

    let closed = r#"nft list ruleset | sed -n 's/.*oifname "\(.*\)" ip daddr .* goto record/\1/p'"#;
    for (change, expected) in
        [("create blue", "blue"), ("rename blue green", "green"), ("delete green", "")]
    {
        let found = host.sh(&format!("lxc network {change} --quiet && {closed}"))?;
        assert_eq!(found.trim(), expected, "after {change}");
    }
    rack.finish()
}

#[test]
fn rules_that_cannot_be_written_fail_all_changes_of_networks_except_deletions() -> Result<()> {
    let mut rack = Rack::new("boundary-failures", Flavour::Ours, 1)?;
    let nft = r#"#!/bin/sh
        [ "$1" = -f ] && [ -e /run/broken ] || exec /usr/sbin/nft "$@"
        script=$(cat)
        case $script in *lxd_boundary*) echo "no boundary" >&2; exit 1 ;; esac
        echo "$script" | /usr/sbin/nft "$@"
    "#;
    priority::wrap(&mut rack.hosts[0], "nft", nft)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    host.sh("lxc network create blue && touch /run/broken")?;

    let stored = || host.sh("lxc network list -f csv | awk -F, '$3 == \"YES\" { print $1 }'");
    let bridges = || host.sh("ip -brief link show type bridge | cut -d ' ' -f 1");
    for (change, remaining) in [("create red", "blue\n"), ("rename blue green", "green\n")] {
        let error = host.sh(&format!("lxc network {change}")).expect_err(change);
        assert!(format!("{error:#}").contains("no boundary"), "{change}: {error:#}");
        assert_eq!(stored()?, remaining, "after {change}");
        wait_until(change, LIMIT, || (bridges().ok()? == remaining).then_some(()))?;
    }

    host.sh("lxc network delete green")?;
    assert_eq!([stored()?, bridges()?], ["", ""]);
    rack.finish()
}

mod slow {
    use super::*;

    #[test]
    fn the_matrix_holds_on_two_members_and_after_a_move_and_a_flush() -> Result<()> {
        let (Site { rack, daemons: _daemons }, parties) = form("two", 2)?;
        let matrix = parties.by_default();
        parties.expect(&rack, &matrix)?;

        rack.hosts[0].sh("for project in a c; do
                lxc stop ${project}1 --project $project --force
                lxc move ${project}1 --project $project --target node2
                lxc start ${project}1 --project $project
            done")?;
        parties.expect(&rack, &matrix)?;

        for member in &rack.hosts[..2] {
            member.sh("nft flush ruleset")?;
        }
        parties.expect(&rack, &matrix)?;
        rack.finish()
    }

    #[test]
    fn the_matrix_holds_after_a_failover() -> Result<()> {
        let (mut site, mut parties) = form("failover", 3)?;
        for name in ["a2 --project a", "c2 --project c", "d2"] {
            site.host(0).sh(&format!("lxc config set {name} replicas.count=1"))?;
        }
        let status = "lxc protect status --all-projects --format json";
        wait_until("the instances are guarded", protection::LIMIT, || {
            let shown = site.host(0).sh(&format!("{status} || :")).ok()?;
            (shown.matches("\"guarded\":true").count() == 3).then_some(())
        })?;

        site.power_off(1)?;
        parties.remove("node2");
        wait_until("the instances have failed over", protection::LIMIT, || {
            let places = site.host(0).sh("lxc list --all-projects -c sL -f csv").ok()?;
            places
                .lines()
                .all(|line| line.starts_with("RUNNING") && !line.ends_with("node2"))
                .then_some(())
        })?;
        parties.expect(&site.rack, &parties.by_default())?;
        site.rack.finish()
    }

    #[test]
    fn published_ports_and_explicit_rules_cross_the_boundary() -> Result<()> {
        let (Site { rack, daemons: _daemons }, parties) = form("crossing", 2)?;
        let admin = &rack.hosts[0];
        let mut matrix = parties.by_default();
        let [b1, _] = parties.addresses("b1");
        let [a2, a2_ipv6] = parties.addresses("a2");

        // The doctor names the connection that needs a rule.
        wait_until("the doctor shows the drop", LIMIT, || {
            reach::sh(&rack, "a2", &request(&b1.to_string())).err()?;
            let report = admin.sh("lxc cluster doctor 2>&1 || :").ok()?;
            report.contains(&format!("{a2} to {b1}:80/tcp")).then_some(())
        })?;

        admin.sh(&format!(
            "lxc network forward create brb 10.0.0.1 --target node1
            lxc network forward port add brb 10.0.0.1 tcp 8080 {b1} 80 --target node1
            lxc config device add d2 web proxy listen=tcp:0.0.0.0:8081 connect=tcp:127.0.0.1:80"
        ))?;
        for party in ["a1", "a2", "c1", "c2", LAN] {
            succeeds(&rack, party, &request("10.0.0.1:8080"))?;
            succeeds(&rack, party, &request("10.0.0.2:8081"))?;
        }

        // A rule for everyone is meant for the LAN, and opens no boundary.
        admin.sh(&format!(
            "lxc network acl create b
            lxc network acl rule add b ingress action=allow
            lxc network acl rule add b egress action=allow
            lxc network acl rule add b ingress action=allow source={a2},{a2_ipv6}
            lxc network set brb security.acls=b
            lxc network set bra ipv4.routing=true ipv6.routing=true"
        ))?;
        allow(&mut matrix, "a2", &["b1"]);
        allow(&mut matrix, LAN, &["a1", "a2"]);
        parties.expect(&rack, &matrix)?;

        admin.sh("lxc project set c restricted=false")?;
        for name in ["c1", "c2"] {
            allow(&mut matrix, name, &["d1", "d2", "node1", "node2"]);
        }
        for name in ["d1", "d2"] {
            allow(&mut matrix, name, &["c1", "c2"]);
        }
        parties.expect(&rack, &matrix)?;
        rack.finish()
    }

    #[test]
    fn an_acl_separates_neighbours_on_one_member_and_between_members() -> Result<()> {
        let (Site { rack, daemons: _daemons }, parties) = form("neighbours", 2)?;
        let admin = &rack.hosts[0];
        let [source, destination] = ["d1", "d2"].map(|name| parties.addresses(name));
        admin.sh(&format!(
            "lxc network acl create apart
            lxc network acl rule add apart ingress action=allow
            lxc network acl rule add apart egress action=allow
            lxc network acl rule add apart ingress action=reject source={},{} destination={},{}
            lxc network set {BRIDGE} security.acls=apart",
            source[0], source[1], destination[0], destination[1]
        ))?;

        let mut matrix = parties.by_default();
        matrix.entry("d1".to_owned()).or_default().retain(|name| name != "d2");
        parties.expect(&rack, &matrix)?;

        admin.sh("lxc stop d2 --force; lxc move d2 --target node1; lxc start d2")?;
        parties.expect(&rack, &matrix)?;
        rack.finish()
    }

    #[test]
    fn a_tenant_cannot_use_other_addresses() -> Result<()> {
        let (Site { rack, daemons: _daemons }, parties) = form("spoofing", 2)?;
        let from_other_address =
            "ip address add 10.158.0.$1/24 dev eth0; ping -c 1 -W 2 -I 10.158.0.$1 10.158.0.1";
        succeeds(&rack, "d1", &format!("set 3; {from_other_address}"))?;
        fails(&rack, "c1", &format!("set 4; {from_other_address}"))?;

        let [neighbour, _] = parties.addresses("c2");
        let ping = format!("ping -c 1 -W 2 {neighbour}");
        succeeds(&rack, "c1", &ping)?;
        fails(&rack, "c1", &format!("ip link set eth0 address 02:00:00:00:00:01; {ping}"))?;

        // With the MAC address of a gateway, it would receive the packets for that member.
        rack.hosts[0].sh("lxc init busybox a3 --project a --target node1")?;
        for member in &rack.hosts[..2] {
            let hwaddr = member.sh("cat /sys/class/net/bra/address")?;
            let start = format!(
                "lxc config set a3 --project a volatile.eth0.hwaddr={hwaddr}
                lxc start a3 --project a 2>&1 | grep 'belongs to a gateway'"
            );
            rack.hosts[0].sh(&start)?;
        }
        rack.finish()
    }
}
