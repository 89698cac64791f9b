//! Instances that move to other members and pools, or are copied there, with both clients.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::{
    api::Api, cluster::Cluster, daemon::Daemon, daemon::LIMIT, flavour::Flavour, host::Host,
    rack::Rack, wait::wait_until,
};

#[test]
fn both_clients_move_and_copy_instances_between_drivers() -> Result<()> {
    let rack = Rack::new("moves", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    let sizes = ["--member", "node1:size=200MiB", "--member", "node2:size=200MiB"];
    near.lxc(&[&["storage", "create", "fast", "btrfs"][..], &sizes].concat())?;
    near.lxc(&["init", "demo:busybox", "web", "--target", "node2"])?;
    write(near, "one")?;
    near.lxc(&["snapshot", "web", "first"])?;
    write(near, "two")?;
    near.lxc(&["project", "create", "shop"])?;
    for (client, [pool, member], other) in [
        (Flavour::Ours, ["fast", "node1"], "node2"),
        (Flavour::Debian, ["local", "node2"], "node1"),
    ] {
        let lxc = |words: &[&str]| near.stdout(&mut near.client(client, words)?, "");
        lxc(&["move", "web", "app", "--storage", pool])?;
        lxc(&["move", "app", "web", "--target", member])?;
        check(&rack, "web", &format!("{member} {pool}"), "two")?;
        lxc(&["copy", "web/first", "old", "--target", other, "--storage", "fast"])?;
        lxc(&["start", "old"])?;

        // A running instance is rejected, or stopped for the move.
        let refused = lxc(&["move", "old", "--target", member]).err().context("it moved")?;
        let text = "Unable to perform container live migration";
        ensure!(format!("{refused:#}").contains(text), "{refused:#}");
        near.lxc(&["storage", "volume", "create", "fast", "data", "--target", other])?;
        near.lxc(&["storage", "volume", "attach", "fast", "data", "old", "/srv"])?;
        lxc(&["exec", "old", "--", "sh", "-ec", "echo attached >/srv/file"])?;
        lxc(&["move", "old", "--stateless", "--target", member])?;
        ensure!(lxc(&["exec", "old", "cat", "/mnt/phase", "/srv/file"])? == "one\nattached\n");

        // In a move to another project, one btrfs pool is both sender and receiver.
        near.sh("lxc move old --stateless --target-project shop")?;
        near.sh("lxc move old --stateless --project shop --target-project default")?;
        lxc(&["stop", "--force", "old"])?;
        lxc(&["move", "old", "old", "--target-project", "shop"])?;
        lxc(&["start", "old", "--project", "shop"])?;
        ensure!(lxc(&["exec", "old", "--project", "shop", "cat", "/srv/file"])? == "attached\n");
        lxc(&["delete", "--force", "old", "--project", "shop"])?;
        lxc(&["storage", "volume", "delete", "fast", "data", "--project", "shop"])?;
    }
    near.lxc(&["delete", "web"])?;
    for host in &rack.hosts {
        ensure!(stored(host)?.is_empty(), "{}: {}", host.name, stored(host)?);
    }
    rack.finish()
}

/// Wherever one of the daemons is killed, exactly one complete instance remains, and its volume is with it.
#[test]
fn a_killed_daemon_leaves_one_instance_at_one_place() -> Result<()> {
    let rack = Rack::new("moves-failpoints", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    near.lxc(&["init", "demo:busybox", "web", "--target", "node2"])?;
    write(near, "one")?;
    near.lxc(&["snapshot", "web", "first"])?;
    write(near, "two")?;
    near.sh("lxc storage volume create local web-data --target node2 && \
        lxc storage volume attach local web-data web /srv")?;
    rack.hosts[1].sh("echo kept >/run/lxd/storage-pools/local/custom/default_web-data/file")?;
    let check =
        |place: &str| check(&rack, "web", place, "two").and_then(|()| check_volume(&rack, place));
    for (point, killed, place) in [
        ("move: begun", 1, "node2 local"),
        ("move: answered", 1, "node3 local"),
        ("move: received", 1, "node3 local"),
        ("move: completed", 1, "node2 local"),
    ] {
        cluster.daemons.remove(killed).stop()?;
        cluster.daemons.insert(killed, Daemon::start_failing(&rack.hosts[killed], point)?);
        let from = Api::of(near).get("/1.0/instances/web")?["location"].clone();
        let to = if from == "node2" { "node3" } else { "node2" };
        // The owner notices that the other member has completed the move.
        let moved = near.lxc(&["move", "web", "--target", to]);
        ensure!(moved.is_ok() == (point == "move: completed"), "{point}: {moved:?}");
        cluster.daemons[killed].wait_end()?;
        cluster.daemons[killed] = Daemon::start_ready(&rack.hosts[killed])?;
        tests::cluster::wait_online(near, 3)?;
        wait_until(&format!("the instance is at {place} after {point}"), LIMIT, || {
            check(place).ok()
        })?;
    }
    near.lxc(&["start", "web"])?;
    for (point, killed, place) in [
        ("move: copied", 1, "node2 local"),
        ("move: stopped", 1, "node2 local"),
        ("move: received", 2, "node2 local"),
        ("move: completed", 2, "node3 local"),
    ] {
        cluster.daemons.remove(killed).stop()?;
        cluster.daemons.insert(killed, Daemon::start_failing(&rack.hosts[killed], point)?);
        ensure!(near.lxc(&["move", "web", "--stateless", "--target", "node3"]).is_err(), "{point}");
        cluster.daemons[killed].wait_end()?;
        cluster.daemons[killed] = Daemon::start_ready(&rack.hosts[killed])?;
        wait_until(&format!("the instance runs at {place} after {point}"), LIMIT, || {
            near.lxc(&["exec", "web", "true"]).and_then(|_| check(place)).ok()
        })?;
    }
    rack.finish()
}

#[test]
fn a_running_instance_stops_only_for_its_last_changes() -> Result<()> {
    let rack = Rack::new("moves-running", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    let far = &rack.hosts[1];
    let sizes = ["--member", "node1:size=200MiB", "--member", "node2:size=200MiB"];
    near.lxc(&[&["storage", "create", "fast", "btrfs"][..], &sizes].concat())?;
    let exec = |line: &str| near.lxc(&["exec", "web", "--", "sh", "-ec", line]);
    let arrived = || far.received_bytes();
    for pool in ["local", "fast"] {
        near.lxc(&["launch", "demo:busybox", "web", "--target", "node1", "--storage", pool])?;
        near.lxc(&["snapshot", "web", "first"])?;
        // The instance waits at the start of its shutdown, and then writes a last file.
        let stop = "touch /stopping; until [ -e /go ]; do sleep 0.05; done; echo last >/mnt/phase";
        exec(&format!("sed -i 's,exit 0,{stop}; exit 0,' /sbin/init"))?;
        let sum = exec("dd if=/dev/urandom of=/large bs=1M count=20 && md5sum /large")?;
        near.sh("lxc snapshot web second && lxc snapshot web third")?;
        near.lxc(&["restart", "--force", "web"])?;
        let words = ["move", "web", "--stateless", "--target", "node2"];
        let before = arrived()?;
        let mut moving = near.spawn(&mut near.client(Flavour::Ours, &words)?)?;
        let root = format!("/run/lxd/storage-pools/{pool}/containers/web/rootfs");
        wait_until("the instance stops", LIMIT, || near.sh(&format!("ls {root}/stopping")).ok())?;
        let running = arrived()? - before;
        near.sh(&format!("touch {root}/go"))?;
        ensure!(moving.wait()?.success());
        let stopped = arrived()? - before - running;
        ensure!(running > 20 << 20 && stopped < 2 << 20, "{pool}: {running}, then {stopped} bytes");
        ensure!(running < 55 << 20, "{pool}: the snapshots were sent separately: {running} bytes");
        near.lxc(&["delete", "web/second", "web/third"])?;
        ensure!(exec("md5sum /large")? == sum);
        check(&rack, "web", &format!("node2 {pool}"), "last")?;

        // Only node2 has the directory, so the instance does not start on node1.
        far.sh("mkdir -p /run/shared")?;
        far.lxc(&[
            "config",
            "device",
            "add",
            "web",
            "shared",
            "disk",
            "source=/run/shared",
            "path=/srv",
        ])?;
        let failed = near.lxc(&["move", "web", "--stateless", "--target", "node1"]).unwrap_err();
        ensure!(format!("{failed:#}").contains("does not start at its new place"), "{failed:#}");
        ensure!(exec("md5sum /large")? == sum);
        check(&rack, "web", &format!("node2 {pool}"), "last")?;
        near.lxc(&["delete", "--force", "web"])?;
        ensure!(stored(near)?.is_empty() && stored(far)?.is_empty(), "temporary copies are left");
    }
    rack.finish()
}

/// Checks where an instance is, that its files and its snapshot are complete, and that no other host has any.
fn check(rack: &Rack, name: &str, place: &str, phase: &str) -> Result<()> {
    let near = &rack.hosts[0];
    let (member, pool) = place.split_once(' ').context("a place")?;
    let instance = Api::of(near).get(&format!("/1.0/instances/{name}"))?;
    let expanded = (&instance["location"], &instance["expanded_devices"]["root"]["pool"]);
    ensure!(expanded == (&Value::from(member), &Value::from(pool)), "{instance}");
    ensure!(near.lxc(&["file", "pull", &format!("{name}/mnt/phase"), "-"])?.trim() == phase);
    for host in &rack.hosts {
        let is_there = host.name == member;
        let stored = stored(host)?;
        let found: Vec<_> = stored.lines().filter(|line| line.contains(name)).collect();
        let expected = [
            format!("{pool}/containers-snapshots/{name}/first"),
            format!("{pool}/containers/{name}"),
        ];
        let expected = if is_there { &expected[..] } else { &[] };
        ensure!(found == expected, "{}: {stored}", host.name);
    }
    Ok(())
}

/// Checks that the volume `web-data` is complete, and only on the member of a place.
fn check_volume(rack: &Rack, place: &str) -> Result<()> {
    let volume = Api::of(&rack.hosts[0]).get("/1.0/storage-pools/local/volumes/custom/web-data")?;
    for host in &rack.hosts {
        let is_there = place.starts_with(&host.name);
        ensure!(is_there == (volume["location"] == *host.name), "{volume}");
        let found =
            host.sh("find /run/lxd/storage-pools/local/custom -type f -name file -exec cat {} +")?;
        ensure!(found.trim() == if is_there { "kept" } else { "" }, "{}: {found}", host.name);
    }
    Ok(())
}

/// Returns the volumes and snapshots on a host's disk, one a line.
fn stored(host: &Host) -> Result<String> {
    host.sh("cd /run/lxd/storage-pools && for pool in *; do \
        find $pool/.new $pool/containers -mindepth 1 -maxdepth 1 || :; \
        find $pool/containers-snapshots -mindepth 2 -maxdepth 2 || :; done | sort")
}

/// Writes a file in the stopped instance `web`.
fn write(host: &Host, text: &str) -> Result<()> {
    let push = &mut host.client(Flavour::Ours, &["file", "push", "-", "web/mnt/phase"])?;
    host.stdout(push, &format!("{text}\n")).map(drop)
}
