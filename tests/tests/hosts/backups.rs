//! Backups and images of instances, refreshed copies and scheduled snapshots, with both clients.

use std::fs::{self, File};
use std::process::Child;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use reqwest::Method;
use serde_json::{Value, json};
use tests::{
    api::Api,
    cluster::{self, Cluster, POOL},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    namespace::pid,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::refused;

#[test]
fn backups_are_exchanged_with_lxd() -> Result<()> {
    let rack = Rack::of("backups", &[Flavour::Ours, Flavour::Ours, Flavour::Debian])?;
    let [near, owner, lxd] = &rack.hosts[..] else { anyhow::bail!("three hosts") };
    let _daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>()?;
    cluster::bootstrap(near)?;
    cluster::join(owner, &cluster::token(near, &owner.name)?)?;
    cluster::bootstrap(lxd)?;
    rack.serve_images()?;
    run(near, Flavour::Ours, "init demo:busybox web --target node2")?;
    write(near, "one")?;
    run(near, Flavour::Ours, "snapshot web first")?;
    write(near, "two")?;
    let uuid = run(near, Flavour::Ours, "config get web volatile.uuid")?;
    for (client, compression) in [(Flavour::Ours, "gzip"), (Flavour::Debian, "zstd")] {
        let file = rack.folder.join(client.name()).display().to_string();
        run(near, client, &format!("export web {file} --compression {compression}"))?;
        ensure!(Api::of(near).get("/1.0/instances/web/backups")? == json!([]));
        // LXD restores it, and its backup of that is restored here.
        run(lxd, Flavour::Debian, &format!("import {file} {}", client.name()))?;
        run(lxd, Flavour::Debian, &format!("start {}", client.name()))?;
        let phase = format!("exec {} cat /mnt/phase", client.name());
        ensure!(run(lxd, Flavour::Debian, &phase)? == "two\n");
        run(lxd, Flavour::Debian, &format!("stop --force {}", client.name()))?;
        run(lxd, Flavour::Debian, &format!("export {} {file}-2", client.name()))?;
        run(near, client, &format!("import {file}-2"))?;
        run(near, client, &format!("start {}", client.name()))?;
        ensure!(run(near, client, &phase)? == "two\n");
        // The original still has its UUID.
        ensure!(run(near, client, &format!("config get {} volatile.uuid", client.name()))? != uuid);
        run(near, client, &format!("restore {} first", client.name()))?;
        ensure!(run(near, client, &phase)? == "one\n");
        run(near, client, &format!("delete --force {}", client.name()))?;

        // An import that fails leaves nothing behind.
        let taken = run(near, client, &format!("import {file}")).err().context("web exists")?;
        ensure!(format!("{taken:#}").contains("already exists"), "{taken:#}");
        near.sh(&format!("head -c 300000 {file}-2 >{file}-3"))?;
        refused(
            run(near, client, &format!("import {file}-3 broken")),
            "Create instance from backup",
        )?;
        ensure!(run(near, client, "list --format csv --columns n")? == "web\n");
    }
    let reply = Api::of(near).call(
        Method::POST,
        "/1.0/instances/web/backups",
        Some(&json!({"name": "a/b"})),
    )?;
    ensure!(reply.error() == "Backup names may not contain slashes", "{reply:?}");
    run(near, Flavour::Ours, "delete web")?;
    for host in [near, owner] {
        let left = host.sh(&format!(
            "cd /run/lxd && find backups -mindepth 2 && cd storage-pools/{POOL} && \
            find .new containers containers-snapshots -mindepth 1"
        ));
        ensure!(left.as_ref().is_ok_and(String::is_empty), "{}: {left:?}", host.name);
    }
    rack.finish()
}

#[test]
fn instances_are_published_refreshed_and_saved_on_schedule() -> Result<()> {
    let rack = Rack::new("publish", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let near = &rack.hosts[0];
    for client in [Flavour::Ours, Flavour::Debian] {
        let lxc = |line: &str| run(near, client, line);
        lxc("init demo:busybox web --target node2")?;
        write(near, "one")?;
        lxc("snapshot web first")?;
        write(near, "two")?;
        lxc("publish web --alias two os=Mine")?;
        lxc("publish web/first --alias one --public")?;
        ensure!(lxc("image get-property two os")? == "Mine\n");
        lxc("start web")?;
        refused(lxc("publish web --alias three"), "currently running")?;
        lxc("publish web --alias three --force")?;
        for (image, phase) in [("one", "one\n"), ("two", "two\n"), ("three", "two\n")] {
            lxc(&format!("launch {image} copy --target node1"))?;
            ensure!(lxc("exec copy cat /mnt/phase")? == phase, "{client:?}: {image}");
            lxc("delete --force copy")?;
            lxc(&format!("image delete {image}"))?;
        }

        lxc("copy web copy --instance-only --stateless --target node1")?;
        lxc("stop web --force")?;
        write(near, "three")?;
        lxc("copy web copy --refresh")?;
        ensure!(lxc("file pull copy/mnt/phase -")? == "three\n");
        ensure!(lxc("list copy --format csv --columns nSL")? == "copy,1,node1\n");
        lxc("delete web/first")?;
        lxc("snapshot web second")?;
        lxc("snapshot copy own")?;
        lxc("copy web copy --refresh --instance-only")?;
        ensure!(snapshots(near, "copy")? == ["first", "own"]);
        lxc("copy web copy --refresh")?;
        ensure!(snapshots(near, "copy")? == ["second"]);

        // The running instance is saved every day, the stopped one never.
        lxc("config set web snapshots.schedule=@daily snapshots.expiry=100y")?;
        lxc("config set copy snapshots.schedule=@daily")?;
        lxc("start web")?;
        for (time, expected) in [
            ("2100-01-01T12:00:00Z", &["second"][..]),
            ("2100-01-01T00:00:00Z", &["second", "snap0"]),
            ("2200-01-03T12:00:00Z", &["second"]),
        ] {
            for target in ["node1", "node2"] {
                let path = format!("/internal/test/minute?time={time}&target={target}");
                Api::of(near).post(&path, &json!({}))?;
            }
            ensure!(snapshots(near, "web")? == expected, "{client:?}: {time}");
            ensure!(snapshots(near, "copy")? == ["second"], "{client:?}: {time}");
        }
        lxc("delete --force web copy")?;
    }
    rack.finish()
}

#[test]
fn subvolumes_of_a_container_stay_with_it() -> Result<()> {
    let rack = Rack::new("subvolumes", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let lxc = |line: &str| run(&rack.hosts[0], Flavour::Ours, line);
    for host in &rack.hosts {
        lxc(&format!("storage create fast btrfs size=200MiB --target {}", host.name))?;
    }
    lxc("storage create fast btrfs")?;
    lxc("launch demo:busybox web --storage fast --target node1")?;
    let root = "/run/lxd/storage-pools/fast/containers/web/rootfs";
    rack.hosts[0].sh(&format!("btrfs subvolume create {root}/sub && echo old >{root}/sub/file"))?;
    lxc("snapshot web first")?;
    rack.hosts[0].sh(&format!("echo new >{root}/sub/file"))?;
    let check = |name: &str, inode: &str, text: &str| {
        let found = lxc(&format!("exec {name} -- ls -di /sub"))?;
        ensure!((found.trim() == "256 /sub") == (inode == "subvolume"), "{name}: {found}");
        ensure!(lxc(&format!("exec {name} cat /sub/file"))?.trim() == text, "{name}");
        Ok(())
    };
    lxc("move web --stateless --target node2")?;
    check("web", "subvolume", "new")?;
    lxc("copy web copy --stateless --target node1")?;
    lxc("restore copy first")?;
    lxc("start copy")?;
    check("copy", "subvolume", "old")?;
    lxc("export web /run/web.tar.gz")?;
    lxc("delete --force web copy")?;
    lxc("import /run/web.tar.gz")?;
    lxc("start web")?;
    check("web", "directory", "new")?;
    lxc("delete --force web")?;
    rack.finish()
}

#[test]
fn backups_that_are_larger_than_their_volumes_are_restored() -> Result<()> {
    let rack = Rack::new("large-backups", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.sh(
        "lxc storage create fast btrfs size=300MiB --target node1; lxc storage create fast btrfs
        lxc init demo:busybox web --storage fast; lxc config device set web root size=6MiB
        lxc storage volume create fast data size=6MiB; lxc project create small -c limits.disk=1GiB
        cd /run/lxd/storage-pools/fast
        for root in containers/web/rootfs custom/default_data; do
            btrfs subvolume create $root/sub; head -c 8M /dev/urandom >$root/sub/file
        done
        lxc export web /run/web --compression none; lxc import /run/web copy
        cmp containers/web/rootfs/sub/file containers/copy/rootfs/sub/file
        lxc storage volume export fast data /run/data --compression none
        lxc storage volume import fast /run/data copy
        cmp custom/default_data/sub/file custom/default_copy/sub/file
        lxc config device set copy root size=50MiB; lxc start copy; lxc stop --force copy",
    )?;
    let limited = host.sh("lxc storage volume import fast /run/data --project small");
    crate::commands::refused(limited, "exceeds the size of the volume")?;
    rack.finish()
}

#[test]
fn cancelled_copies_and_moves_leave_only_the_original() -> Result<()> {
    let rack = Rack::new("cancel-move", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let [owner, other] = &rack.hosts[..] else { anyhow::bail!("two hosts") };
    let lxc = |line: &str| run(owner, Flavour::Ours, line);
    lxc("launch demo:busybox web --target node1")?;
    lxc(&format!("storage volume create {POOL} data --target node1"))?;

    let received = || other.sh(&format!("find /run/lxd/storage-pools/{POOL}/ -mindepth 2"));
    let cancel = |line: &str, programs| {
        let client = start_waiting(owner, line)?;
        wait_until("the transfer begins", LIMIT, || received().ok().filter(|all| !all.is_empty()))?;
        wait_programs(other, programs)?;

        interrupt(client).context(line.to_owned())?;
        for host in [owner, other] {
            wait_programs(host, 0)?;
        }

        let left = received()?;
        ensure!(left.is_empty(), "{line}: {left}");
        ensure!(lxc("list --format csv --columns nsL")? == "web,RUNNING,node1\n", "{line}");
        Ok(())
    };

    // The daemon itself writes the files of a running instance.
    lxc(&format!("storage set {POOL} rsync.bwlimit=16KiB"))?;
    cancel("move web --stateless --target node2", 0)?;
    cancel("copy web copy --stateless --target node2", 0)?;
    lxc(&format!("storage unset {POOL} rsync.bwlimit"))?;

    // The receiver's tar never reads.
    other.sh(r"printf '#!/bin/sh\nexec tail -f /dev/null\n' >/run/tar && chmod +x /run/tar")?;
    other.sh("mount --bind /run/tar $(command -v tar)")?;
    cancel(&format!("storage volume move {POOL}/data {POOL}/data --destination-target node2"), 1)?;

    lxc(&format!("storage volume delete {POOL} data --target node1"))?;
    lxc("delete --force web")?;
    rack.finish()
}

/// Replaces bzip2 by a program that never ends. As a decompressor, it delivers the beginning of a backup.
const STALL: &str = r#"
printf '#!/bin/sh\n[ "$1" != -dc ] || head -c 500000 /run/plain.tar\nexec tail -f /dev/null\n' >/run/bzip2
chmod +x /run/bzip2 && mount --bind /run/bzip2 "$(command -v bzip2)" && echo BZh >/run/stalls.tar
"#;

#[test]
fn programs_end_with_their_operation_and_with_the_daemon() -> Result<()> {
    let rack = Rack::new("cancel", Flavour::Ours, 1)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    run(host, Flavour::Ours, "init demo:busybox web")?;
    // This refresh would wait forever for a lock that it holds.
    let own = run(host, Flavour::Ours, "copy web web --refresh").err().context("it refreshed")?;
    ensure!(format!("{own:#}").contains("The instance is its own copy"), "{own:#}");
    run(host, Flavour::Ours, "export web /run/plain.tar --compression none")?;
    host.sh(STALL)?;
    let export = "export web /run/new.tar --compression bzip2";
    for line in [export, "publish web --compression bzip2", "import /run/stalls.tar new"] {
        let client = start_waiting(host, line)?;
        wait_programs(host, 2)?;
        interrupt(client).context(line)?;
        wait_programs(host, 0)?;
        // The client of an export only disconnects.
        let left =
            format!("cd /run/lxd && find backups/.new storage-pools/{POOL}/.new -mindepth 1");
        wait_until(&format!("{line} leaves nothing"), LIMIT, || {
            host.sh(&left).ok().filter(String::is_empty)
        })?;
    }
    ensure!(run(host, Flavour::Ours, "list --format csv --columns n")? == "web\n");
    let mut client = start_waiting(host, export)?;
    wait_programs(host, 2)?;
    cluster.daemons.remove(0).kill()?;
    wait_programs(host, 0)?;
    client.kill()?;
    client.wait()?;
    rack.finish()
}

/// Starts a command, and returns when it waits for its operation or its export.
fn start_waiting(host: &Host, line: &str) -> Result<Child> {
    let log = host.folder.join("client.log");
    let mut command = host.client(Flavour::Ours, &Vec::from_iter(line.split(' ')))?;
    let client = host.spawn(command.arg("--debug").stderr(File::create(&log)?))?;
    let waits = || {
        fs::read_to_string(&log).ok().filter(|log| log.contains("/wait") || log.contains("/export"))
    };
    wait_until(&format!("{line} waits for its operation"), LIMIT, waits).map(|_| client)
}

/// Presses Ctrl-C, and waits for the end of the command.
fn interrupt(mut client: Child) -> Result<()> {
    kill(pid(client.id()), Signal::SIGINT)?;
    let status = wait_until("the command ends", LIMIT, || client.try_wait().transpose())??;
    ensure!(status.code() == Some(130), "{status}");
    Ok(())
}

/// Waits until a host has this number of processes of tar and of its stalled replacements.
fn wait_programs(host: &Host, count: u8) -> Result<()> {
    let line = r"cat /proc/[0-9]*/stat 2>/dev/null | grep -cE '\((tar|tail)\) [^Z]' || true";
    let is_reached = || host.sh(line).ok().filter(|found| found.trim() == count.to_string());
    wait_until(&format!("{count} programs run on {}", host.name), LIMIT, is_reached).map(drop)
}

/// Runs a command of a client, whose words are separated by blanks.
pub(crate) fn run(host: &Host, client: Flavour, line: &str) -> Result<String> {
    let words: Vec<&str> = line.split(' ').collect();
    host.stdout(&mut host.client(client, &words)?, "")
        .with_context(|| format!("{client:?}: {line}"))
}

/// Returns the names of the snapshots of an instance.
fn snapshots(host: &Host, name: &str) -> Result<Vec<String>> {
    let all = Api::of(host).get(&format!("/1.0/instances/{name}/snapshots?recursion=1"))?;
    let name = |backup: &Value| backup["name"].as_str().map(str::to_owned);
    all.as_array().and_then(|all| all.iter().map(name).collect()).context("a list of snapshots")
}

/// Writes a file in the stopped instance `web`.
fn write(host: &Host, text: &str) -> Result<()> {
    let push = &mut host.client(Flavour::Ours, &["file", "push", "-", "web/mnt/phase"])?;
    host.stdout(push, &format!("{text}\n")).map(drop)
}
