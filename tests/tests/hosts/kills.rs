//! Joins that are cancelled, and joins during which the joiner or a member is killed at each step. Also kills while
//! pools and networks are created and deleted.

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use std::thread;
use tests::{
    api::{Api, sort},
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    tasks::wait_for_machine_record,
    wait::wait_until,
};

use crate::clustering;

/// Failpoints after which the joiner rolls back the join when it is started again.
const ROLLED_BACK: [&str; 10] = [
    "join: started",
    "join: listening",
    "join: admitted",
    "join: checked",
    "join: pools created",
    "join: networks created",
    "join: accepted",
    "join: directory created",
    "join: replica opened",
    "join: replica received",
];
/// Failpoints after which the joiner is a member when it is started again.
const MEMBER: [&str; 2] = ["join: activated", "join: replica in use"];

#[test]
fn a_join_is_completed_or_undone_after_a_kill_of_the_joiner() -> Result<()> {
    // Each failpoint adds a member, and every member makes the next join slower.
    [&ROLLED_BACK[..], &MEMBER].concat().chunks(4).try_for_each(kill_joiners)
}

/// Forms a cluster that one member joins for each failpoint.
fn kill_joiners(points: &[&str]) -> Result<()> {
    let mut rack = Rack::new("killed-joiner", Flavour::under_test(), 1)?;
    let _cluster = Cluster::form(&rack)?;
    for &point in points {
        rack.add(Flavour::under_test())?;
        let first = &rack.hosts[0];
        let joiner = rack.hosts.last().context("one was added")?;
        let mut daemon = Daemon::start_ready(joiner)?;
        let token = cluster::token(first, &joiner.name)?;
        let before = (at_member(first)?, at_joiner(joiner)?);
        daemon.stop()?;
        daemon = Daemon::start_failing(joiner, point)?;
        ensure!(cluster::join(joiner, &token).is_err(), "{point}: the failpoint was not reached");
        daemon.wait_end()?;
        let _daemon = Daemon::start_ready(joiner)?;
        if !MEMBER.contains(&point) {
            let after = (at_member(first)?, at_joiner(joiner)?);
            ensure!(after == before, "{point}: {after:#?} and not {before:#?}");
            cluster::join(joiner, &token)
                .with_context(|| format!("repeat the join after {point}"))?;
        }
        cluster::wait_online(joiner, rack.hosts.len())?;
        ensure!(pending(first)?.is_empty(), "{point}: {}", pending(first)?);
        cluster::check_host(joiner).with_context(|| point.to_owned())?;
    }
    rack.finish()
}

#[test]
fn a_join_succeeds_although_the_accepting_member_is_killed() -> Result<()> {
    let mut rack = Rack::new("killed-member", Flavour::under_test(), 3)?;
    let mut cluster = Cluster::form(&rack)?;
    for point in ["member: admitted", "member: preflight", "member: accepted", "member: activated"]
    {
        rack.add(Flavour::under_test())?;
        let first = &rack.hosts[0];
        let joiner = rack.hosts.last().context("one was added")?;
        cluster.daemons.push(Daemon::start_ready(joiner)?);
        cluster.daemons.remove(0).stop()?;
        let mut failing = Daemon::start_failing(first, point)?;
        // Tokens contain the address of this member first.
        let token = cluster::token(first, &joiner.name)?;
        cluster::join(joiner, &token).with_context(|| format!("{point} was reached"))?;
        failing.wait_end()?;
        cluster.daemons.insert(0, Daemon::start_ready(first)?);
        cluster::wait_online(first, rack.hosts.len())?;
        ensure!(pending(first)?.is_empty(), "{point}: {}", pending(first)?);
    }
    rack.finish()
}

#[test]
fn a_join_can_be_repeated_after_a_kill_of_the_only_member() -> Result<()> {
    for (index, point) in
        ["member: admitted", "member: preflight", "member: accepted"].into_iter().enumerate()
    {
        let rack = Rack::new(&format!("killed-only-{index}"), Flavour::under_test(), 2)?;
        let [first, joiner] = &rack.hosts[..] else { anyhow::bail!("there are two") };
        let daemon = Daemon::start_ready(first)?;
        let _joiner = Daemon::start_ready(joiner)?;
        cluster::bootstrap(first)?;
        let token = cluster::token(first, &joiner.name)?;
        let before = at_joiner(joiner)?;
        daemon.stop()?;
        let mut failing = Daemon::start_failing(first, point)?;
        ensure!(cluster::join(joiner, &token).is_err(), "{point}: joined without a member");
        failing.wait_end()?;
        let after = at_joiner(joiner)?;
        ensure!(after == before, "{point}: {after:#?} and not {before:#?}");
        let _first = Daemon::start_ready(first)?;
        cluster::join(joiner, &token).with_context(|| format!("repeat the join after {point}"))?;
        cluster::wait_online(first, 2)?;
        ensure!(pending(first)?.is_empty(), "{point}: {}", pending(first)?);
        rack.finish()?;
    }
    Ok(())
}

#[test]
fn a_cancelled_join_stays_cancelled_after_a_kill_of_the_only_member() -> Result<()> {
    let rack = Rack::new("killed-cancelling", Flavour::under_test(), 2)?;
    let [first, joiner] = &rack.hosts[..] else { anyhow::bail!("there are two") };
    let daemon = Daemon::start_ready(first)?;
    let _joiner = Daemon::start_ready(joiner)?;
    cluster::bootstrap(first)?;
    let token = cluster::token(first, &joiner.name)?;
    let before_join = pending(first)?;
    daemon.stop()?;
    let mut failing = Daemon::start_failing(first, "member: join cancelled")?;
    joiner.sh("ip link add lxdbr0 type bridge")?;
    let before = at_joiner(joiner)?;
    ensure!(cluster::join(joiner, &token).is_err(), "joined despite a conflicting bridge");
    failing.wait_end()?;
    let after = at_joiner(joiner)?;
    ensure!(after == before, "{after:#?} and not {before:#?}");
    let _first = Daemon::start_ready(first)?;
    ensure!(pending(first)? == before_join, "{}", pending(first)?);
    joiner.sh("ip link delete lxdbr0")?;
    cluster::join(joiner, &token)?;
    cluster::wait_online(first, 2)?;
    rack.finish()
}

#[test]
fn a_join_cancelled_by_its_client_changes_nothing() -> Result<()> {
    let rack = Rack::new("cancelled-join", Flavour::Ours, 2)?;
    let [first, joiner] = &rack.hosts[..] else { anyhow::bail!("there are two") };
    let member = Daemon::start_ready(first)?;
    let _joiner = Daemon::start_ready(joiner)?;
    cluster::bootstrap(first)?;
    let token = cluster::token(first, &joiner.name)?;
    let before = (at_member(first)?, at_joiner(joiner)?);
    // The join cannot end before it is cancelled.
    member.pause()?;
    let api = Api::of(joiner);
    let request = json!({"enabled": true, "server_address": joiner.endpoint(),
        "cluster_password": token});
    let started = api.call(Method::PUT, "/1.0/cluster", Some(&request))?;
    let operation = started.body["operation"].as_str().context("an operation")?;
    let status = || api.get(operation).map(|operation| operation["status"].clone());
    thread::scope(|scope| {
        let cancelled = scope.spawn(|| api.delete(operation));
        wait_until("the join is being cancelled", LIMIT, || {
            status().is_ok_and(|status| status == "Cancelling").then_some(())
        })?;
        member.resume()?;
        cancelled.join().expect("no panic in a request").map(drop)
    })?;
    ensure!(status()? == "Cancelled", "{}", status()?);
    let after = (at_member(first)?, at_joiner(joiner)?);
    ensure!(after == before, "{after:#?} and not {before:#?}");
    cluster::join(joiner, &token)?;
    cluster::wait_online(first, 2)?;
    rack.finish()
}

#[test]
fn killed_changes_of_networks_and_pools_are_completed_or_undone() -> Result<()> {
    let rack = Rack::new("killed-objects", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let present = || {
        host.sh("(ip link; nft list ruleset; ls $LXD_DIR/networks $LXD_DIR/storage-pools) \
        | grep -o 'blue\\|green\\|fast' | sort -u")
    };
    for (point, command, restarted) in [
        ("network: created", "lxc network create blue", "blue"),
        ("network: created", "lxc network rename blue green", "blue"),
        ("object: removed", "lxc network delete green", ""),
        ("pool: created", "lxc storage create fast dir", "fast"),
        ("object: removed", "lxc storage delete fast", ""),
    ] {
        let mut failing = Daemon::start_failing(host, point)?;
        ensure!(host.sh(command).is_err(), "{command} did not reach the failpoint");
        failing.wait_end()?;
        let daemon = Daemon::start_ready(host)?;
        wait_until(command, LIMIT, || (present().ok()?.trim() == restarted).then_some(()))?;
        wait_until("the database agrees with the host", LIMIT, || {
            let all = host.sh("lxc network list -f csv && lxc storage list -f csv").ok()?;
            let is_incomplete = all.contains("PENDING") || all.contains("ERRORED");
            let created = all.lines().filter(|line| line.ends_with("CREATED"));
            let names = String::from_iter(created.filter_map(|line| line.split(',').next()));
            (!is_incomplete && names == restarted).then_some(())
        })?;
        if command.contains("rename") {
            host.sh(command)?;
            ensure!(present()?.trim() == "green", "{}", present()?);
        }
        daemon.stop()?;
    }
    rack.finish()
}

#[test]
fn a_server_killed_while_clustering_is_enabled_keeps_its_address() -> Result<()> {
    let rack = Rack::new("killed-creating", Flavour::under_test(), 1)?;
    let host = &rack.hosts[0];
    let mut daemon = Daemon::start_ready(host)?;
    let before = at_joiner(host)?;
    for point in ["create: listening", "create: certificate written"] {
        daemon.stop()?;
        let mut failing = Daemon::start_failing(host, point)?;
        let cluster =
            json!({"enabled": true, "server_name": "node1", "server_address": host.endpoint()});
        let created = host.lxd(&["init", "--preseed"], &json!({"cluster": cluster}).to_string());
        ensure!(created.is_err(), "{point}: the failpoint was not reached");
        failing.wait_end()?;
        daemon = Daemon::start_ready(host)?;
        let after = at_joiner(host)?;
        ensure!(after == before, "{point}: {after:#?} and not {before:#?}");
    }
    cluster::bootstrap(host)?;
    rack.finish()
}

#[test]
fn a_server_killed_while_clustering_is_disabled_is_standalone() -> Result<()> {
    let rack = Rack::new("killed-last", Flavour::under_test(), 1)?;
    let host = &rack.hosts[0];
    let daemon = Daemon::start_ready(host)?;
    clustering::set_up(host)?;
    let before = clustering::configuration(host)?;
    host.lxc(&["cluster", "enable", "node1"])?;
    daemon.stop()?;
    let mut failing = Daemon::start_failing(host, "disable: name removed")?;
    ensure!(host.lxc(&["cluster", "disable"]).is_err(), "the failpoint was not reached");
    failing.wait_end()?;
    let _daemon = Daemon::start_ready(host)?;
    let after = clustering::configuration(host)?;
    ensure!(after == before, "{after:#?} and not {before:#?}");
    rack.finish()
}

/// Returns the cluster's data that a join changes: members, trusted certificates, pending joins and tokens.
fn at_member(host: &Host) -> Result<Vec<Value>> {
    let paths = ["/1.0/cluster/members?recursion=1", "/1.0/certificates"];
    let mut found =
        paths.map(|path| Api::of(host).get(path)).into_iter().collect::<Result<Vec<_>>>()?;
    found.iter_mut().for_each(sort);
    found.push(host.lxc(&["cluster", "list-tokens", "--format", "csv"])?.into());
    found.push(pending(host)?.into());
    Ok(found)
}

/// Returns the pending joins.
fn pending(host: &Host) -> Result<String> {
    let rows = "SELECT name FROM joins UNION SELECT name FROM nodes WHERE state = 1";
    let table = host.lxd(&["sql", "global", rows], "")?;
    Ok(table.lines().filter(|line| line.contains("node")).collect())
}

/// Returns the state of the joiner's host that a join changes.
fn at_joiner(host: &Host) -> Result<Vec<Value>> {
    wait_for_machine_record(host)?;

    let commands = [
        "cd /run/lxd && find . -path ./database/replica-* -o -path ./logs -prune -o ! -name history.jsonl -print | sort",
        "ls /run/lxd/database | grep -c replica-",
        "ip -brief address show | sort",
        "nft list ruleset",
        "cat /proc/[0-9]*/cmdline | tr '\\0' ' ' | grep -c dnsmasq || :",
        "ss -Hltn | sort",
    ];
    let mut found: Vec<Value> = Vec::new();
    for command in commands {
        found.push(host.sh(command)?.into());
    }
    let api = Api::of(host);
    for path in ["/1.0/cluster", "/1.0/certificates", "/1.0/storage-pools", "/1.0/networks"] {
        let mut answer = api.get(path)?;
        sort(&mut answer);
        found.push(answer);
    }
    found.push(api.get("/1.0")?["config"].clone());
    Ok(found)
}
