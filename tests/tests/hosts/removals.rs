//! Removes members that are running, stopped or killed at each step, and joins them again.

use std::thread;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use crate::commands::refused;
use crate::dialogs::run_dialog;

#[test]
fn a_removed_member_deletes_all_cluster_data_and_can_join_again() -> Result<()> {
    let rack = Rack::new("removal", Flavour::under_test(), 3)?;
    let cluster = Cluster::form(&rack)?;
    // The request goes to the leader, to another member, and to the removed member itself.
    for round in 0..4 {
        let leader = cluster::leader(&rack, &rack.hosts[0])?;
        let leaving = (leader + [1, 2, 0, 1][round]) % 3;
        let receiver = (leader + [0, 1, 0, 1][round]) % 3;
        let leaving = &rack.hosts[leaving];
        let receiver = &rack.hosts[receiver];
        let client = [Flavour::Ours, Flavour::Debian][round % 2];
        let output = receiver
            .stdout(&mut receiver.client(client, &["cluster", "remove", &leaving.name])?, "")
            .with_context(|| format!("{} asked to remove {}", receiver.name, leaving.name))?;
        ensure!(output == format!("Member {} removed\n", leaving.name), "{output}");
        check_standalone(leaving)?;
        let remaining = rack
            .hosts
            .iter()
            .find(|host| host.name != leaving.name)
            .context("two members remain")?;
        cluster::wait_online(remaining, 2)?;
        ensure!(
            !Api::of(remaining)
                .get("/1.0/certificates?recursion=1")?
                .to_string()
                .contains(&leaving.name)
        );
        cluster::join(leaving, &cluster::token(remaining, &leaving.name)?)?;
        for host in &rack.hosts {
            cluster::wait_online(host, 3)?;
            cluster::check_host(host)?;
        }
    }
    // Removed members restart, and have joined again.
    let mut restarted = Vec::new();
    for (daemon, host) in cluster.daemons.into_iter().zip(&rack.hosts) {
        daemon.stop()?;
        restarted.push(Daemon::start_ready(host)?);
    }
    cluster::wait_online(&rack.hosts[0], 3)?;
    rack.finish()
}

#[test]
fn the_leader_of_two_members_can_be_removed() -> Result<()> {
    let rack = Rack::new("removal-of-two", Flavour::under_test(), 2)?;
    let _cluster = Cluster::form(&rack)?;
    let [first, second] = &rack.hosts[..] else { anyhow::bail!("there are two") };
    // The leader is the only voter.
    second.lxc(&["cluster", "remove", "node1"])?;
    check_standalone(first)?;
    cluster::wait_online(second, 1)?;
    cluster::wait_write(second, "after")?;
    for force in
        [&["cluster", "remove", "node2"][..], &["cluster", "remove", "node2", "--force", "--yes"]]
    {
        let text = "Error: Member is the only member in the cluster; to make it a standalone server, run: \
                    lxc cluster disable\n";
        expect_error(second, force, text)?;
    }
    expect_error(second, &["cluster", "remove", "node1"], "Error: Cluster member not found\n")?;
    expect_error(first, &["cluster", "remove", "node1"], "Error: Server is not clustered\n")?;
    cluster::wait_online(second, 1)?;
    ensure!(second.lxc(&["cluster", "disable"])? == "Clustering disabled\n");
    rack.finish()
}

#[test]
fn two_members_can_remove_each_other_at_the_same_time() -> Result<()> {
    let rack = Rack::new("removal-of-each-other", Flavour::under_test(), 4)?;
    let _cluster = Cluster::form(&rack)?;
    for shift in 0..3 {
        let leader = cluster::leader(&rack, &rack.hosts[0])?;
        let at = |distance: usize| &rack.hosts[(leader + distance) % 4];
        // First the leader with another member, then two others.
        let one = at(shift / 2);
        let other = at(1 + shift);
        let remaining: Vec<_> = rack
            .hosts
            .iter()
            .filter(|host| host.name != one.name && host.name != other.name)
            .collect();
        thread::scope(|scope| {
            for (receiver, leaving) in [(one, other), (other, one)] {
                scope.spawn(move || receiver.lxc(&["cluster", "remove", &leaving.name]));
            }
        });
        // A member that is removed before its own request is processed reports that.
        for leaving in [one, other] {
            if cluster::members(remaining[0])?
                .iter()
                .any(|member| member["server_name"] == *leaving.name)
            {
                remaining[0].lxc(&["cluster", "remove", &leaving.name])?;
            }
            wait_until("the member has left", LIMIT, || check_standalone(leaving).ok())?;
        }
        for host in &remaining {
            cluster::wait_online(host, 2)?;
            cluster::wait_write(host, &format!("{}-{shift}", host.name))?;
        }
        for leaving in [one, other] {
            cluster::join(leaving, &cluster::token(remaining[0], &leaving.name)?)?;
        }
        cluster::wait_online(remaining[0], 4)?;
    }
    rack.finish()
}

#[test]
fn a_member_removed_while_stopped_reports_the_removal_and_can_join_again() -> Result<()> {
    let mut rack = Rack::new("removed-while-off", Flavour::under_test(), 3)?;
    rack.expect_error("this server was removed from its cluster");
    rack.expect_error("has to rejoin its cluster");
    rack.expect_error("Could not rejoin the cluster");
    let mut cluster = Cluster::form(&rack)?;
    let [first, second, third] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    cluster.daemons.pop().context("there are three")?.stop()?;
    let output =
        second.capture(&mut second.client(Flavour::Ours, &["cluster", "remove", "node3"])?, "")?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let hint = "Start lxd on node3, or remove it with \"lxc cluster remove --force node3\"";
    ensure!(
        stderr.contains("10.0.0.3:8443 cannot be reached") && stderr.contains(hint),
        "{stderr}"
    );
    ensure!(cluster::members(first)?.len() == 3);
    let output = second.capture(
        &mut second.client(Flavour::Ours, &["cluster", "remove", "node3", "--force"])?,
        "no\n",
    )?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(stderr.contains("User aborted delete operation"), "{stderr}");
    ensure!(!output.status.success() && cluster::members(first)?.len() == 3);
    let output = second.stdout(
        &mut second.client(Flavour::Debian, &["cluster", "rm", "node3", "--force"])?,
        "yes\n",
    )?;
    ensure!(output.ends_with("Member node3 removed\n"), "{output}");
    cluster::wait_online(first, 2)?;
    cluster::wait_write(first, "without")?;

    let daemon = Daemon::start(third)?;
    wait_reported(third)?;
    let (screen, _) = run_dialog(third, &[])?;
    ensure!(screen.contains("Error: ") && screen.contains("lxc cluster disable"), "{screen}");
    refused(
        Api::of(third).post("/1.0/profiles", &json!({"name": "lost"})),
        "was removed from its cluster",
    )?;
    cluster::check_host(third).context("pools and networks remain until clustering is disabled")?;
    ensure!(third.lxc(&["cluster", "disable"])? == "Clustering disabled\n");
    check_standalone(third)?;
    cluster::join(third, &cluster::token(first, "node3")?)?;
    cluster::wait_online(third, 3)?;
    cluster::check_host(third)?;

    // Another removal, after which the member has no replica, either.
    daemon.stop()?;
    second.lxc(&["cluster", "remove", "node3", "--force", "--yes"])?;
    third.sh("rm -r /run/lxd/database/replica-*")?;
    let _daemon = Daemon::start(third)?;
    wait_reported(third)?;
    ensure!(third.lxc(&["cluster", "disable"])? == "Clustering disabled\n");
    check_standalone(third)?;
    cluster::join(third, &cluster::token(first, "node3")?)?;
    cluster::wait_online(third, 3)?;
    rack.finish()
}

#[test]
fn a_leaving_server_does_not_start_the_objects_that_it_has_deleted() -> Result<()> {
    let mut rack = Rack::new("leaving", Flavour::Ours, 3)?;
    rack.expect_error("this server was removed from its cluster");
    rack.expect_error("create the replica's directory");
    let mut cluster = Cluster::form(&rack)?;
    let [first, _, third] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    cluster.daemons.pop().context("there are three")?.stop()?;
    first.lxc(&["cluster", "remove", "node3", "--force", "--yes"])?;
    let _daemon = Daemon::start(third)?;
    wait_reported(third)?;

    // The server cannot create its new replica, so the former one still lists the deleted objects.
    third.sh("mount --bind -o ro /run/lxd/database /run/lxd/database")?;
    refused(third.lxc(&["cluster", "disable"]), "create the replica's directory")?;
    run_task(third, "networks")?;
    run_task(third, "storage-pools")?;
    let left = third.sh("ls /run/lxd/storage-pools; ip -brief link show | grep lxdbr0 || :")?;
    ensure!(left.is_empty(), "{left}");

    third.sh("umount --lazy /run/lxd/database")?;
    wait_until("node3 has left", LIMIT, || check_standalone(third).ok())?;
    third.lxc(&["storage", "create", "own", "dir"])?;
    rack.finish()
}

#[test]
fn a_removal_is_completed_after_a_kill_at_any_step() -> Result<()> {
    let mut rack = Rack::new("killed-removal", Flavour::under_test(), 3)?;
    // A member that is killed while it removes its pools starts with the remaining ones.
    rack.expect_error("Could not start storage pool");
    let mut cluster = Cluster::form(&rack)?;
    let [first, _, third] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    for (killed, point) in
        [(0, "member: removed"), (2, "leave: pools deleted"), (2, "leave: replica replaced")]
    {
        let daily_backups = || third.sh("ls /run/lxd/backups/cluster 2>/dev/null || :");
        run_task(third, "daily-backup")?;
        ensure!(daily_backups()?.contains(".db"), "{point}: node3 has no daily backup");

        let host = &rack.hosts[killed];
        cluster.daemons.remove(killed).stop()?;
        let mut failing = Daemon::start_failing(host, point)?;
        cluster::wait_online(first, 3)?;
        // The member that receives the request may be the killed one.
        let _answer = first.lxc(&["cluster", "remove", "node3"]);
        failing.wait_end()?;
        cluster.daemons.insert(killed, Daemon::start(host)?);
        wait_until(&format!("{point}: node3 has left"), LIMIT, || check_standalone(third).ok())?;
        ensure!(!daily_backups()?.contains(".db"), "{point}: node3 has kept a daily backup");

        cluster::wait_online(first, 2)?;
        cluster::join(third, &cluster::token(first, "node3")?).with_context(|| point.to_owned())?;
        cluster::wait_online(third, 3)?;
        cluster::check_host(third)?;
    }
    rack.finish()
}

fn expect_error(host: &Host, command: &[&str], text: &str) -> Result<()> {
    let output = host.capture(&mut host.client(Flavour::Ours, command)?, "")?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(stderr == text && output.status.code() == Some(1), "{command:?}: {stderr}");
    Ok(())
}

/// Waits until commands report the removal and how to reuse the server.
fn wait_reported(host: &Host) -> Result<()> {
    wait_until("the removed member reports its removal", LIMIT, || {
        let mut list = host.client(Flavour::Ours, &["cluster", "list"]).ok()?;
        let output = host.capture(&mut list, "").ok()?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        let expected = "this server was removed from its cluster, in which it was node3 on ";
        (stderr.contains(expected) && stderr.contains("lxc cluster disable")).then_some(())
    })
}

/// Checks that a host has no data of the cluster anymore.
fn check_standalone(host: &Host) -> Result<()> {
    let api = Api::of(host);
    for (path, expected) in [
        ("/1.0/cluster", json!({"server_name": "", "enabled": false, "member_config": null})),
        ("/1.0/certificates", json!([])),
        ("/1.0/storage-pools", json!([])),
        ("/1.0/profiles", json!(["/1.0/profiles/default"])),
    ] {
        let answer = api.get(path)?;
        let none =
            path == "/1.0/cluster" && answer["enabled"] == false && answer["server_name"] == "";
        ensure!(none || answer == expected, "{}: {path} is {answer}", host.name);
    }
    for (command, expected) in [
        ("ls /run/lxd/storage-pools", ""),
        ("ls /run/lxd | grep cluster || :", ""),
        ("ls /run/lxd/database | grep -c replica-", "1\n"),
        ("ip -brief link show | grep lxdbr0 || :", ""),
        ("nft list ruleset", ""),
        ("cat /proc/[0-9]*/cmdline | tr '\\0' ' ' | grep -c [d]nsmasq || :", "0\n"),
    ] {
        let found = host.sh(command)?;
        ensure!(found == expected, "{}: {command}: {found}", host.name);
    }
    Ok(())
}
