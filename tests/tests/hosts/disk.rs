//! Full and slow disks, and damaged databases.

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::Child,
    time::Duration,
};
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{self, Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    program,
    rack::Rack,
    wait::{wait_until, wait_until_with_interval},
};

/// Mounts a small disk for the databases.
const SMALL: &str = "mkdir /run/lxd/database && mount -t tmpfs -o size=48m tmpfs /run/lxd/database";

#[test]
fn a_leader_with_a_full_disk_is_replaced_and_recovers() -> Result<()> {
    let mut rack = Rack::new("disk-full", Flavour::Ours, 3)?;
    for host in &rack.hosts {
        host.sh(SMALL)?;
    }
    let _cluster = Cluster::form(&rack)?;
    let full = cluster::leader(&rack, &rack.hosts[0])?;
    let host = &rack.hosts[full];
    let other = &rack.hosts[(full + 1) % 3];
    host.sh("cat /dev/zero > /run/lxd/database/filler || true")?;
    let api = Api::of(other);
    let mut count = 0;
    wait_until_with_interval("the member reports its full disk", LIMIT, Duration::ZERO, || {
        count += 1;
        let profile = json!({"name": format!("p{count}"), "description": "x".repeat(10_000)});
        if let Err(error) = api.post("/1.0/profiles", &profile) {
            return Some(Err(error));
        }
        let member = member(other, &host.name)?;
        let is_reported = member["message"].as_str()?.contains("disk of the database is full");
        (is_reported && member["status"] == "Offline").then_some(Ok(()))
    })??;
    ensure!(cluster::leader(&rack, other)? != full, "the member still leads");
    let reply = Api::of(host).call(Method::POST, "/1.0/profiles", Some(&json!({"name": "no"})))?;
    ensure!(reply.status == 503, "{} {}", reply.status, reply.error());
    ensure!(reply.error().contains("disk of the database is full"), "{}", reply.error());
    host.sh("rm /run/lxd/database/filler")?;
    for host in &rack.hosts {
        cluster::wait_online(host, 3)?;
    }
    api.post("/1.0/profiles", &json!({"name": "after"}))?;
    Api::of(host).get("/1.0/profiles/after")?;
    Api::of(host).get(&format!("/1.0/profiles/p{count}"))?;
    cluster::check_tables(&rack)?;
    for text in ["disk", "full", "stopped", "storage", "A batch of transactions failed"] {
        rack.expect_error(text);
    }
    rack.finish()
}

#[test]
fn a_member_that_lost_its_log_rejoins_with_a_new_id() -> Result<()> {
    let mut rack = Rack::new("lost-log", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[2];
    Api::of(host).post("/1.0/profiles", &json!({"name": "before"}))?;
    wait_until("all members vote", LIMIT, || votes(&rack.hosts[0]))?;
    wait_for_addresses(host)?;
    ensure!(cluster.daemons.remove(2).stop()?.success());
    let file = replica(host)?.join("raft.db");
    let mut bytes = fs::read(&file)?;
    // The damaged page contains the last entries.
    let last = bytes.len() - 100;
    bytes[last] ^= 1;
    let middle = bytes.len() / 2;
    bytes[middle..].fill(0x5a);
    fs::write(&file, bytes)?;
    cluster.daemons.push(Daemon::start_ready(host)?);
    cluster::wait_online(&rack.hosts[0], 3)?;
    wait_until("all members vote again", LIMIT, || votes(&rack.hosts[0]))?;
    Api::of(host).get("/1.0/profiles/before")?;
    Api::of(host).post("/1.0/profiles", &json!({"name": "after"}))?;
    let id = host.lxd(&["sql", "global", "SELECT id FROM nodes WHERE name = 'node3'"], "")?;
    ensure!(id.contains('4'), "{id}");
    cluster::check_host(host)?;
    cluster::check_tables(&rack)?;
    // The new id remains after a restart.
    ensure!(cluster.daemons.remove(2).stop()?.success());
    cluster.daemons.push(Daemon::start_ready(host)?);
    cluster::wait_online(&rack.hosts[0], 3)?;
    rack.expect_error("has to rejoin its cluster");
    rack.expect_error("Could not rejoin the cluster");
    rack.finish()
}

#[test]
fn a_member_that_lost_its_log_rejoins_although_its_address_is_in_use() -> Result<()> {
    let mut rack = Rack::new("lost-log-and-address", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[2];
    wait_for_addresses(host)?;
    ensure!(cluster.daemons.remove(2).stop()?.success());
    fs::remove_file(replica(host)?.join("raft.db"))?;
    let listener = host.namespace().enter(|| Ok(TcpListener::bind(host.endpoint())?))?;
    cluster.daemons.push(Daemon::start(host)?);
    wait_until("it tries to listen", LIMIT, || {
        daemon::log(host).contains("retrying in the background").then_some(())
    })?;
    drop(listener);
    cluster.daemons[2].wait_ready(host)?;
    cluster::wait_online(&rack.hosts[0], 3)?;
    rack.expect_error("has to rejoin its cluster");
    rack.expect_error("Could not rejoin the cluster");
    rack.finish()
}

#[test]
fn a_standalone_server_without_its_log_explains_the_recovery() -> Result<()> {
    let rack = Rack::new("standalone-lost-log", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    ensure!(Daemon::start_ready(host)?.stop()?.success());
    fs::remove_file(replica(host)?.join("raft.db"))?;
    ensure!(!Daemon::start(host)?.wait_end()?.success(), "it started");
    let log = fs::read_to_string(host.folder.join("lxd.log"))?;
    ensure!(log.contains("the log is missing"), "{log}");
    ensure!(log.contains("mv /run/lxd/database /run/lxd/database.lost"), "{log}");
    rack.finish()
}

#[test]
fn a_host_without_its_local_database_keeps_its_replica() -> Result<()> {
    let rack = Rack::new("lost-local", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let daemon = Daemon::start_ready(host)?;
    Api::of(host).post("/1.0/profiles", &json!({"name": "before"}))?;
    ensure!(daemon.stop()?.success());
    let local = host.data().join("database/local.db");
    let copy = rack.folder.join("local.db");
    fs::rename(&local, &copy)?;
    ensure!(!Daemon::start(host)?.wait_end()?.success(), "it started");
    let log = fs::read_to_string(host.folder.join("lxd.log"))?;
    ensure!(log.contains("database/local.db is missing"), "{log}");
    fs::copy(&copy, &local)?;
    let daemon = Daemon::start_ready(host)?;
    Api::of(host).get("/1.0/profiles/before")?;
    ensure!(daemon.stop()?.success());
    rack.finish()
}

/// Waits until a member knows the addresses of the others, which it needs to rejoin.
fn wait_for_addresses(host: &Host) -> Result<()> {
    wait_until("it has the addresses of the others", LIMIT, || {
        let rows = host.lxd(&["sql", "local", "SELECT count(*) FROM members"], "").ok()?;
        rows.contains('3').then_some(())
    })
}

fn member(host: &Host, name: &str) -> Option<Value> {
    let members = cluster::members(host).ok()?;
    members.into_iter().find(|member| member["server_name"] == name)
}

/// Returns a value once three members are voters.
fn votes(host: &Host) -> Option<()> {
    let members = cluster::members(host).ok()?;
    let voter = |member: &&Value| {
        let roles = member["roles"].as_array();
        roles.is_some_and(|roles| roles.iter().any(|role| role == "database"))
    };
    (members.iter().filter(voter).count() == 3).then_some(())
}

/// Returns the directory of a host's replica.
fn replica(host: &Host) -> Result<PathBuf> {
    let entries = fs::read_dir(host.data().join("database"))?;
    let mut paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
    let name = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("replica-"))
    };
    paths.find(name).context("a replica's directory")
}

/// Starts strace, which delays every fsync of a daemon and writes it to `log`.
fn delay_fsync(daemon: &Daemon, delay: Duration, log: &Path) -> Result<Child> {
    let inject = format!("inject=fdatasync,fsync:delay_exit={}", delay.as_micros());
    let mut strace = program::command("strace");
    strace.args(["--quiet", "--follow-forks", "--trace=fdatasync,fsync", "-e", &inject, "-o"]);
    strace.arg(log).args(["-p", &daemon.id().to_string()]).spawn().context("start strace")
}

#[test]
fn a_leader_with_a_slow_disk_transfers_the_leadership_without_failed_requests() -> Result<()> {
    let rack = Rack::new("slow-disk", Flavour::Ours, 3)?;
    let cluster = Cluster::form(&rack)?;
    wait_until("all members vote", LIMIT, || votes(&rack.hosts[0]))?;
    let slow = cluster::leader(&rack, &rack.hosts[0])?;
    let other = &rack.hosts[(slow + 1) % 3];
    let third = &rack.hosts[(slow + 2) % 3];
    let api = Api::of(other);
    let mut count = 0;
    let mut write = || {
        count += 1;
        api.post("/1.0/profiles", &json!({"name": format!("p{count}")}))
    };
    // The leadership moves away from a slow disk. Afterwards, writes succeed even if that disk hangs.
    for (name, delay) in [("slow", Duration::from_millis(500)), ("hanging", 10 * LIMIT)] {
        let log = rack.folder.join(name);
        let mut strace = delay_fsync(&cluster.daemons[slow], delay, &log)?;
        wait_until("an fsync is delayed, and another member leads", LIMIT, || {
            if let Err(error) = write() {
                return Some(Err(error));
            }
            let is_delayed = fs::read_to_string(&log).ok()?.contains("DELAYED");
            (is_delayed && cluster::leader(&rack, third).ok()? != slow).then_some(Ok(()))
        })??;
        (0..15).try_for_each(|_| write().map(drop))?;
        ensure!(cluster::leader(&rack, third)? != slow, "the {name} member leads again");
        strace.kill()?;
        strace.wait()?;
    }
    cluster::wait_online(third, 3)?;
    wait_until("the slow disk has all changes", LIMIT, || cluster::check_tables(&rack).ok())?;
    rack.finish()
}
