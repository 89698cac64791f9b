//! Failures of members and links, and their effect on the other members.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{self, Daemon, LIMIT},
    faults::{Length, matrix},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::refused;

#[test]
fn a_killed_leader_causes_no_errors() -> Result<()> {
    run_cell("leader killed")
}

#[test]
fn an_isolated_leader_causes_no_errors_at_the_others() -> Result<()> {
    run_cell("leader isolated")
}

#[test]
fn a_leader_with_a_blocked_port_causes_no_errors_at_the_others() -> Result<()> {
    run_cell("leader's port blocked")
}

#[test]
fn a_member_that_the_others_cannot_reach_is_reported() -> Result<()> {
    let rack = Rack::new("blocked-port", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let leader_index = cluster::leader(&rack, &rack.hosts[0])?;
    let leader = &rack.hosts[leader_index];
    let blocked = &rack.hosts[(leader_index + 1) % 3];
    rack.block_port((leader_index + 1) % 3)?;
    let wait_listed = |host: &Host, part: &str| {
        wait_until(&format!("{} lists {part:?}", host.name), LIMIT, || {
            let list = host.lxc(&["cluster", "list", "--format", "csv"]).ok()?;
            let mut lines = list.lines();
            lines.any(|line| line.starts_with(&blocked.name) && line.contains(part)).then_some(())
        })
    };
    let address = blocked.endpoint();
    wait_listed(leader, &format!("other members cannot reach it at {address}"))?;
    wait_listed(blocked, &format!("The other members cannot reach it at {address}"))?;
    // Once the problem is known, requests fail immediately instead of waiting for a leader.
    let error = blocked.lxc(&["profile", "create", "new"]).expect_err("nothing can be changed");
    let text = format!("The other members cannot reach this one at {address}.");
    ensure!(format!("{error:#}").contains(&text), "{error:#}");
    rack.restore_links()?;
    cluster::wait_write(blocked, "after")?;
    cluster::wait_online(blocked, 3)?;
    rack.finish()
}

#[test]
fn a_restart_of_all_members_loses_no_writes() -> Result<()> {
    run_cell("all members restarted at once")
}

#[test]
fn a_killed_member_becomes_offline_and_online_again() -> Result<()> {
    let rack = Rack::new("offline", Flavour::under_test(), 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let api = Api::of(&rack.hosts[1]);
    api.patch("/1.0", &json!({"config": {"cluster.offline_threshold": "11"}}))?;
    create_everywhere(&rack)?;
    let old = rack.hosts[2].data().join("storage-pools/second/custom/old");
    fs::write(&old, "")?;
    cluster.daemons.remove(2).kill()?;
    wait_until("node3 is OFFLINE", LIMIT, || {
        let list = rack.hosts[1].lxc(&["cluster", "list", "--format", "csv"]).ok()?;
        list.lines()
            .find(|line| line.starts_with("node3,"))?
            .contains(",OFFLINE,No heartbeat for ")
            .then_some(())
    })?;
    wait_logged(&rack.hosts[1], "node3 is offline: No heartbeat for ")?;
    // Objects with the same names, that node3 must not take for its old ones.
    rack.hosts[1].lxc(&["storage", "delete", "second"])?;
    rack.hosts[1].lxc(&["network", "delete", "br1"])?;
    create_everywhere(&rack)?;
    rack.hosts[1].lxc(&["network", "delete", "br1"])?;
    rack.hosts[1].lxc(&["network", "set", "lxdbr0", "bridge.mtu=1300"])?;
    let _daemon = Daemon::start_ready(&rack.hosts[2])?;
    cluster::wait_online(&rack.hosts[1], 3)?;
    wait_logged(&rack.hosts[1], "node3 is online again")?;
    wait_until("node3 has the changed network", LIMIT, || {
        rack.hosts[2].sh("ip link show lxdbr0 | grep 'mtu 1300'").ok()
    })?;
    wait_until("node3 has the new pool and no bridge", LIMIT, || {
        let pool = old.parent().is_some_and(Path::exists) && !old.exists();
        (pool && refused(rack.hosts[2].sh("ip link show br1"), "does not exist").is_ok())
            .then_some(())
    })?;
    rack.finish()
}

#[test]
fn a_flapping_link_does_not_change_the_leader() -> Result<()> {
    let rack = Rack::new("flapping", Flavour::under_test(), 3)?;
    let _cluster = Cluster::form(&rack)?;
    let index = cluster::leader(&rack, &rack.hosts[0])?;
    let leader = &rack.hosts[index];
    let follower = &rack.hosts[(index + 1) % 3];
    let term = gauge(leader, "lxd_database_term")?;
    let endpoint = leader.endpoint();
    let address = endpoint.rsplit_once(':').context("an address and a port")?.0;
    let chain = "add chain inet flap out { type filter hook output priority 0 ; }";
    follower.sh(&format!("nft 'add table inet flap ; {chain}'"))?;
    for _ in 0..6 {
        // Packets from the follower to the leader are answered with a reset, as if the leader's process had ended.
        // The follower still receives the leader's packets, and the third member reaches both.
        let reset = format!("ip daddr {address} meta l4proto tcp reject with tcp reset");
        follower.sh(&format!("nft add rule inet flap out {reset}"))?;
        wait_connected(follower, leader, "0")?;
        follower.sh("nft flush chain inet flap out")?;
        wait_connected(follower, leader, "1")?;
        wait_connected(leader, follower, "1")?;
    }
    for host in &rack.hosts {
        cluster::wait_write(host, &format!("flapped-{}", host.name))?;
    }
    let now = (cluster::leader(&rack, follower)?, gauge(leader, "lxd_database_term")?);
    ensure!(now == (index, term.clone()), "{now:?} and not {:?}", (index, term));
    rack.finish()
}

/// Creates a pool and a network on all members.
fn create_everywhere(rack: &Rack) -> Result<()> {
    let host = &rack.hosts[0];
    for member in &rack.hosts {
        host.lxc(&["storage", "create", "second", "dir", "--target", &member.name])?;
        host.lxc(&["network", "create", "br1", "--target", &member.name])?;
    }
    host.lxc(&["storage", "create", "second", "dir"])?;
    host.lxc(&["network", "create", "br1", "ipv4.address=10.9.0.1/24", "ipv6.address=none"])
        .map(drop)
}

fn wait_logged(host: &Host, text: &str) -> Result<()> {
    let what = format!("{} logs {text:?}", host.name);
    wait_until(&what, LIMIT, || daemon::log(host).contains(text).then_some(()))
}

/// Waits until the metric for the connection from a member to another has this value: "1" if connected, "0" if not.
fn wait_connected(host: &Host, other: &Host, connected: &str) -> Result<()> {
    let name = format!("lxd_database_peer_connected{{member=\"{}\"}}", other.name);
    let what = format!("{name} is {connected} at {}", host.name);
    wait_until(&what, LIMIT, || (gauge(host, &name).ok()? == connected).then_some(()))
}

/// Returns a value of a member's metrics.
fn gauge(host: &Host, name: &str) -> Result<String> {
    let text = Api::of(host).text("/1.0/metrics")?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| format!("no {name} in {text}"))?.to_owned())
}

/// Runs a cell of the fault matrix with three members.
fn run_cell(cell: &str) -> Result<()> {
    let cell =
        matrix().into_iter().find(|known| known.name == cell).context("the cell is missing")?;
    let row = cell.run(3, Length::UntilServed)?;
    ensure!(row.violations.is_empty(), "{}", row.violations.join("\n"));
    ensure!(row.operations > 500, "too few requests: {row:?}");
    Ok(())
}
