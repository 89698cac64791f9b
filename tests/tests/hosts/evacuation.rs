//! Evacuates a member before its maintenance, and restores it.

use anyhow::{Context, Result, ensure};
use std::{fs, os::unix::fs::PermissionsExt};
use tests::{
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::backups::run;
use crate::instances;

#[test]
fn both_clients_evacuate_a_member_whose_instances_keep_their_addresses() -> Result<()> {
    let rack = Rack::new("evacuation", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.lxc(&["launch", "demo:busybox", "web", "--target", "node2"])?;
    near.lxc(&["init", "--empty", "pinned", "--target", "node2", "-c", "cluster.evacuate=stop"])?;
    let before = places(near)?;
    let address = instances::address(near, "web")?;
    let plan = near.lxc(&["cluster", "evacuate", "node2", "--dry-run", "--format", "csv"])?;
    let expected = [
        ["pinned,default,STOP,,", "B,,\"The evacuation mode is \"\"stop\"\"\""],
        ["web,default,MIGRATE,node1,", "iB,~1s,"],
    ];
    ensure!(plan.lines().count() == expected.len(), "{plan}");
    for (line, [start, end]) in plan.lines().zip(expected) {
        ensure!(line.starts_with(start) && line.ends_with(end), "{plan}");
    }
    for (client, line, place) in [
        (Flavour::Debian, "cluster evacuate node2 --force", "web,RUNNING,node1"),
        (Flavour::Ours, "cluster evacuate node2 --force --action stop", "web,STOPPED,node2"),
    ] {
        run(near, client, line)?;
        let members = near.lxc(&["cluster", "list", "--format", "csv"])?;
        ensure!(members.contains("EVACUATED,Unavailable due to maintenance"), "{members}");
        ensure!(places(near)?.contains(place), "{}", places(near)?);
        ensure!(place.contains("STOPPED") || instances::address(near, "web")? == address);
        run(near, client, "cluster restore node2 --force")?;
        wait_until("all instances are back", LIMIT, || {
            (places(near).ok()? == before).then_some(())
        })?;
    }
    rack.finish()
}

/// Wherever the daemon is killed, it continues when it is started again, and all instances run afterwards.
#[test]
fn an_evacuation_continues_after_a_kill_without_a_further_command() -> Result<()> {
    let rack = Rack::new("evacuation-killed", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    let leaving = &rack.hosts[1];
    for name in ["one", "two"] {
        near.lxc(&["launch", "demo:busybox", name, "--target", "node2"])?;
    }
    let before = places(near)?;
    for point in ["move: begun", "move: answered"] {
        cluster.daemons.remove(1).stop()?;
        cluster.daemons.insert(1, Daemon::start_failing(leaving, point)?);
        let interrupted = near.lxc(&["cluster", "evacuate", "node2", "--force"]);
        ensure!(interrupted.is_err(), "{point}: the failpoint was not reached");
        cluster.daemons[1].wait_end()?;
        cluster.daemons[1] = Daemon::start_ready(leaving)?;
        wait_until(&format!("all instances run elsewhere after {point}"), LIMIT, || {
            let places = places(near).ok()?;
            let is_done = !places.contains("node2") && places.matches("RUNNING").count() == 2;
            is_done.then_some(())
        })?;
        near.lxc(&["cluster", "restore", "node2", "--force"])?;
        ensure!(places(near)? == before, "{}", places(near)?);
    }
    rack.finish()
}

#[test]
fn maintenance_stops_at_a_problem_and_continues_there() -> Result<()> {
    let rack = Rack::new("maintenance", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.lxc(&["launch", "demo:busybox", "web", "--target", "node2"])?;
    // The command fails for node2 until the problem is solved.
    let run = "lxc list -f csv -c L >>/run/places; echo $MEMBER >>/run/members; \
        test $MEMBER != node2 || test -e /run/solved";
    let maintain = ["cluster", "maintain", "--run", run];
    let stopped = near.lxc(&maintain).unwrap_err();
    ensure!(format!("{stopped:#}").contains("The maintenance stopped at node2"), "{stopped:#}");
    near.sh("lxc cluster doctor | grep 'lxc cluster restore node2'")?;
    near.sh("touch /run/solved")?;
    near.lxc(&maintain)?;
    ensure!(near.sh("cat /run/members")? == "node1\nnode2\nnode2\nnode3\n");
    let places_then = near.sh("cat /run/places")?;
    ensure!(places_then == "node2\nnode1\nnode1\nnode2\n", "{places_then}");
    ensure!(places(near)? == "web,RUNNING,node2\n", "{}", places(near)?);
    ensure!(!near.lxc(&["cluster", "show", "node1"])?.contains("user.maintenance"));
    rack.finish()
}

/// The host reboots when its daemon runs `systemctl reboot`, which is replaced on the simulated hosts.
#[test]
fn maintenance_reboots_the_host_of_an_evacuated_member() -> Result<()> {
    let mut rack = Rack::new("maintenance-reboot", Flavour::Ours, 2)?;
    let requested = rack.folder.join("requested");
    let programs = rack.folder.join("programs");
    fs::create_dir(&programs)?;
    let systemctl = programs.join("systemctl");
    fs::write(&systemctl, format!("#!/bin/sh\necho \"$@\" >{}\n", requested.display()))?;
    fs::set_permissions(&systemctl, fs::Permissions::from_mode(0o755))?;
    let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", programs.display());
    rack.hosts[1].environment.push(("PATH".to_owned(), path));
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.lxc(&["launch", "demo:busybox", "web", "--target", "node2"])?;
    let refused = near.lxc(&[
        "query",
        "-X",
        "POST",
        "-d",
        "{\"action\": \"reboot\"}",
        "/1.0/cluster/members/node2/state",
    ]);
    let refused = refused.err().context("it reboots with its instances")?;
    ensure!(format!("{refused:#}").contains("Cluster member is not evacuated"), "{refused:#}");

    let maintain = ["cluster", "maintain", "--reboot", "node2"];
    let mut rebooted = Vec::new();
    // The second command runs on the host that reboots.
    for index in [0, 1] {
        let host = &rack.hosts[index];
        let mut maintenance = host.spawn(&mut host.client(Flavour::Ours, &maintain)?)?;
        let words = wait_until("the host reboots", LIMIT, || {
            fs::read_to_string(&requested).ok().filter(|words| words.ends_with('\n'))
        })?;
        fs::remove_file(&requested)?;
        ensure!(words == "reboot\n" && places(host)? == "web,RUNNING,node1\n", "{}", places(host)?);
        if index == 1 {
            maintenance.kill()?;
            maintenance.wait()?;
        }
        rack.reboot(1)?;
        rebooted.push(Daemon::start_ready(&rack.hosts[1])?);
        if index == 1 {
            rack.hosts[1].lxc(&maintain)?;
        } else {
            ensure!(maintenance.wait()?.success());
        }
        let after = places(&rack.hosts[0])?;
        ensure!(after == "web,RUNNING,node2\n" && !requested.exists(), "{after}");
    }
    rack.finish()
}

/// Returns the name, state and member of each instance.
fn places(host: &Host) -> Result<String> {
    host.lxc(&["list", "--format", "csv", "--columns", "nsL"])
}
