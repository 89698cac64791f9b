//! Replicas that are the last copy of an instance, after the loss of a disk or the restore of an older database.

use anyhow::{Result, ensure};
use jiff::Timestamp;
use tests::{
    cluster::Cluster,
    daemon::Daemon,
    failover::protection::{self, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use crate::import::fails;
use crate::lost_data::{KNOWN, run, wait_for_problem};

const POOL: &str = "/run/lxd/storage-pools/local";
const REPLICATED: &str = "-c replicas.count=1 -c replicas.interval=10s";

#[test]
fn replicas_that_are_newer_than_a_restored_database_are_kept_and_adopted() -> Result<()> {
    let rack = Rack::new("last-restored", Flavour::Ours, 2)?;
    let daemons = Cluster::form(&rack)?.daemons;
    rack.serve_images()?;
    let holder = &rack.hosts[0];
    run(holder, &format!("lxc init demo:busybox early --target node2 {REPLICATED}"))?;
    wait_for_round(holder)?;

    let newer = "lxc cluster backup $HOME/cluster.db
        echo newer | lxc file push - early/file
        lxc storage volume create local data --target node2
        lxc launch demo:busybox late --target node2 -c user.note=mine
        lxc storage volume attach local data late /mnt
        lxc exec late -- sh -c 'echo volume >/mnt/file'
        lxc stop --force late; lxc snapshot late first
        lxc config set late replicas.count=1 replicas.interval=10s";
    run(holder, newer)?;
    let has_snapshot = format!("grep -rq --include label first {POOL}/.replicas");
    wait_until("the replica has the snapshot", LIMIT, || holder.sh(&has_snapshot).ok())?;
    wait_for_round(holder)?;
    daemons.into_iter().rev().try_for_each(|daemon| daemon.stop().map(drop))?;

    run(holder, "echo yes | lxd cluster restore $HOME/cluster.db")?;
    let _daemon = Daemon::start_ready(holder)?;
    run_task(holder, "replica-stores")?;
    wait_for_problem(holder, "Replica of container \"late\"")?;
    fails(holder, "lxc protect failover early --yes", &["stays down"])?;

    let printed = holder.lxd(&["recover"], KNOWN)?;
    ensure!(printed.contains("as instance \"early-replica\""), "{printed}");
    run(
        holder,
        "lxc cluster remove --force --yes node2; lxc start early-replica late
        test $(lxc exec early-replica -- cat /file) = newer
        test $(lxc exec late -- cat /mnt/file) = volume
        test $(lxc config get late user.note) = mine; lxc config show late/first",
    )?;
    ensure!(holder.lxd(&["recover"], KNOWN)?.ends_with("Nothing to do.\n"));
    rack.finish()
}

#[test]
fn a_running_instance_leaves_a_failed_disk() -> Result<()> {
    let rack = Rack::new("last-disk", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let owner = &rack.hosts[0];
    run(
        owner,
        "lxc launch demo:busybox web --target node1; echo kept | lxc file push - web/file
        lxc config set web replicas.count=1",
    )?;
    protection::wait(owner, "web", "web is guarded", |web| web.guarded)?;

    run(owner, &format!("mount -t tmpfs empty {POOL}"))?;
    protection::wait(owner, "web", "web has failed over", |web| web.location != "node1")?;
    let text = wait_until("web runs", LIMIT, || owner.sh("lxc exec web -- cat /file").ok())?;
    ensure!(text == "kept\n", "{text}");

    // A probe of the pool may be using the mount.
    run(owner, &format!("umount --lazy {POOL}"))?;
    protection::wait_delivered(owner, "web")?;
    rack.finish()
}

/// Waits until the replica of `early` has its present data.
fn wait_for_round(host: &Host) -> Result<()> {
    #[allow(clippy::disallowed_methods, reason = "the hosts share the clock of the test")]
    let now = Some(Timestamp::now());
    protection::wait(host, "early", "a round ends", |early| early.replicated_at() > now).map(drop)
}
