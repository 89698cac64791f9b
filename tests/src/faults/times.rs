//! Limits of time that the daemon promises. They only hold on an idle machine, so the tests check the same behaviour
//! without a clock, and the program `faults` checks the limits.

use std::{fmt::Debug, ops::RangeBounds, time::Instant};

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::json;

use super::{Fault, Role, Stage};
use crate::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    disk::Disk,
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

/// Related limits, which are measured on the same cluster.
#[derive(Clone, Copy, Debug)]
pub struct TimeLimit {
    pub name: &'static str,
    /// Fails if a limit is missed.
    pub check: fn() -> Result<()>,
}

pub const TIME_LIMITS: [TimeLimit; 7] = [
    TimeLimit { name: "time of errors after the majority is killed", check: killed_majority },
    TimeLimit { name: "time of errors after the majority is isolated", check: isolated_majority },
    TimeLimit { name: "time of requests that need a lost member", check: lost_member },
    TimeLimit { name: "time of clients whose server is lost", check: lost_server },
    TimeLimit { name: "time of writes beside a slow disk", check: slow_follower },
    TimeLimit { name: "time of throttled devices", check: throttled_devices },
    TimeLimit { name: "time of a throttled transfer", check: throttled_transfer },
];

fn killed_majority() -> Result<()> {
    missing_majority([Fault::Kill(Role::Follower), Fault::Kill(Role::Other)], &[Role::Leader])
}

fn isolated_majority() -> Result<()> {
    let faults = [Fault::Isolate(Role::Follower), Fault::Isolate(Role::Other)];
    missing_majority(faults, &[Role::Leader, Role::Follower, Role::Other])
}

/// The first errors take at most two seconds, and later ones do not wait for connections to time out.
fn missing_majority(faults: [Fault; 2], running: &[Role]) -> Result<()> {
    let mut stage = Stage::form("time-majority", 3, &faults)?;
    faults.into_iter().try_for_each(|fault| stage.begin(fault))?;
    let reject_all = || {
        for role in running {
            let api = Api::of(&stage.rack.hosts[role.index(stage.leader, 3)]);
            let write = api.call(Method::POST, "/1.0/profiles", Some(&json!({"name": "lost"})))?;
            let read = api.call(Method::GET, "/1.0/profiles", None)?;
            ensure!(write.status == 503 && read.status == 503, "{write:?} {read:?}");
        }
        Ok(())
    };
    takes("the first errors", ..2000, reject_all)?;
    takes("later errors", ..200, reject_all)?;
    stage.rack.finish()
}

/// Requests do not wait for the timeout of ten seconds between members.
fn lost_member() -> Result<()> {
    let rack = Rack::new("time-member", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    let path = "/1.0?target=node3";
    let api = Api::of(host);
    let reject = || {
        let reply = api.call(Method::GET, path, None)?;
        ensure!(reply.status == 503, "{reply:?}");
        Ok(())
    };
    cluster.daemons.remove(2).stop()?;
    takes("the error about a stopped member", ..3000, reject)?;
    let _daemon = Daemon::start_ready(&rack.hosts[2])?;
    wait_until("node3 answers again", LIMIT, || api.get(path).ok())?;
    host.sh("for n in 1 2 3; do lxc network create br1 --target node$n; done")?;
    rack.isolate(2)?;
    takes("the first error about a silent member", ..6000, reject)?;
    takes("the next error", ..3000, reject)?;
    takes("a new network", ..8000, || {
        host.sh("lxc network create br1 ipv4.address=10.9.0.1/24 ipv6.address=none")
    })?;
    rack.finish()
}

/// `lxc` turns to another member within a second, and `lxd init` gives up when `--wait` has passed.
fn lost_server() -> Result<()> {
    let mut rack = Rack::new("time-server", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    rack.add(Flavour::Ours)?;
    let user = &rack.hosts[3];
    let _daemon = Daemon::start_ready(user)?;
    let token = cluster::token(&rack.hosts[0], &user.name)?;
    user.sh("lxc remote add c 10.0.0.1 --accept-certificate --password sekret")?;
    user.sh("lxc cluster list c:")?;
    rack.isolate(0)?;
    cluster::wait_write(&rack.hosts[1], "second")?;
    cluster::wait_write(&rack.hosts[2], "third")?;
    takes("a request to another member", ..1000, || user.sh("lxc profile list c:"))?;
    rack.isolate(3)?;
    let preseed = cluster::join_preseed(&user.endpoint(), &token);
    takes("a join with --wait 2", 2000..4000, || {
        user.lxd(&["init", "--preseed", "--wait", "2"], &preseed).err().context("it has joined")
    })?;
    rack.finish()
}

/// A write that depended on the slow disk would take longer than one fsync.
fn slow_follower() -> Result<()> {
    let fault = Fault::SlowDisk(Role::Follower, 500);
    let mut stage = Stage::form("time-disk", 3, &[fault])?;
    stage.begin(fault)?;
    let api = Api::of(&stage.rack.hosts[Role::Other.index(stage.leader, 3)]);
    for number in 0..15 {
        let profile = json!({"name": format!("p{number}")});
        takes("a write", ..500, || api.post("/1.0/profiles", &profile))?;
    }
    stage.end(fault)?;
    stage.rack.finish()
}

/// Each limit of a device slows down its own direction, and only while it is set.
fn throttled_devices() -> Result<()> {
    let rack = Rack::new("time-devices", Flavour::Ours, 1)?;
    let disk = Disk::create(&rack.folder, "disk")?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.lxc(&["storage", "create", "fast", "btrfs", &format!("source={}", disk.path)])?;
    host.sh("lxc launch demo:busybox web --storage fast && lxc config device override web eth0")?;
    let in_web = |line: &str| host.lxc(&["exec", "web", "--", "sh", "-ec", line]);
    let set = |setting: &str| host.sh(&format!("lxc config device set web {setting}"));
    // The first two megabytes of a transfer are not limited, and the rest takes two seconds.
    host.sh("mkdir /run/www; head -c 4M /dev/zero >/run/www/file")?;
    host.sh("busybox httpd -p 8088 -h /run/www")?;
    in_web("dd if=/dev/zero of=/var/file bs=1M count=4 conv=fsync; httpd -p 80 -h /var")?;
    let download = || in_web("wget -q -O /dev/null http://10.158.0.1:8088/file");
    let upload = || fetch_from_web(host);
    let read = || in_web("dd if=/var/file of=/dev/null bs=1M iflag=direct");
    wait_until("the instance has an address", LIMIT, || download().ok())?;
    set("eth0 limits.ingress=8Mbit")?;
    takes("a limited download", 1500.., download)?;
    takes("an upload beside it", ..1500, upload)?;
    set("eth0 limits.ingress= limits.egress=8Mbit")?;
    takes("a limited upload", 1500.., upload)?;
    takes("a download beside it", ..1500, download)?;
    set("root limits.read=2MB")?;
    takes("a limited read", 1000.., read)?;
    set("root limits.read=")?;
    takes("an unlimited read", ..500, read)?;
    rack.finish()
}

fn fetch_from_web(host: &Host) -> Result<String> {
    let address = host.lxc(&["config", "get", "web", "volatile.eth0.ipv4.address"])?;
    host.sh(&format!("busybox wget -q -O /dev/null http://{}/file", address.trim()))
}

fn throttled_transfer() -> Result<()> {
    let rack = Rack::new("time-transfer", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    host.sh("lxc storage set local rsync.compression=false rsync.bwlimit=1MiB")?;
    host.sh("lxc storage volume create local text --target node1")?;
    host.sh("yes | head -c 3M >/run/lxd/storage-pools/local/custom/default_text/file")?;
    takes("a copy of 3 MiB", 2000.., || {
        host.sh("lxc storage volume copy local/text local/slow --destination-target node2")
    })?;
    rack.finish()
}

/// Fails unless `work` succeeds in a number of milliseconds that lies in the range.
fn takes<T>(
    what: &str,
    milliseconds: impl RangeBounds<u128> + Debug,
    work: impl FnOnce() -> Result<T>,
) -> Result<()> {
    let start = Instant::now();
    work().with_context(|| what.to_owned())?;
    let time = start.elapsed().as_millis();
    ensure!(milliseconds.contains(&time), "{what}: {time} ms instead of {milliseconds:?}");
    Ok(())
}
