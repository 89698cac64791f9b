//! `lxc cluster replace`

use anyhow::{Result, ensure};
use tests::{cluster::Cluster, daemon::Daemon, flavour::Flavour, host::Host, rack::Rack};

use crate::commands::refused;

const SETUP: &str = "
lxc cluster group create gpu
lxc cluster group assign node2 gpu
lxc cluster set node2 failure_domain=rack7 user.slot=2
lxc project create other -c features.images=false -c features.profiles=false
lxc launch demo:busybox web --target node2 --project other
lxc launch demo:busybox db --target node2
lxc network create front ipv4.address=10.77.0.1/24 ipv6.address=none
lxc network forward create front 192.0.2.1 target_address=10.77.0.2 --target node2
lxc network forward create front 192.0.2.1 target_address=10.77.0.3 --target node4
lxc init demo:busybox idle --target node2
lxc storage volume create local data --target node2
lxc storage volume create local data --target node4
lxc storage volume create local spare --target node2 --project other
lxc storage volume snapshot local data --target node2
for name in db idle; do lxc config device add $name data disk pool=local source=data path=/data; done
lxc exec db -- sh -c 'echo kept >/data/file'";

#[test]
fn an_interrupted_replacement_continues_and_loses_nothing() -> Result<()> {
    let rack = Rack::new("replacement", Flavour::Ours, 4)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    rack.serve_images()?;
    let [first, old, _, new] = &rack.hosts[..] else { anyhow::bail!("there are four") };
    first.sh(SETUP)?;
    fails(first, "node2 node4", "Both node2 and node4 have storage volume local/data")?;
    let heirs =
        || first.sh("lxc cluster list group=gpu failure_domain=rack7 user.slot=2 -c n -f csv");
    ensure!(heirs()? == "node2\n");
    first.sh("lxc storage volume delete local data --target node4")?;

    let backups = "/1.0/storage-pools/local/volumes/custom/data/backups";
    first.lxc(&["query", "--wait", "-X", "POST", "-d", "{}", backups])?;
    fails(first, "node2 node4", "stored backups of storage volume local/data")?;
    first.lxc(&["query", "--wait", "-X", "DELETE", &format!("{backups}/backup0")])?;

    fails(first, "node2 node4", "different network forwards for 192.0.2.1")?;
    first.sh("lxc network forward delete front 192.0.2.1 --target node4")?;
    let forwards = || first.sh("lxc network forward list front -f csv");

    // A mount in the place of an instance interrupts the command after the volume was copied.
    let obstacle = "$LXD_DIR/storage-pools/local/containers/db";
    new.sh(&format!("mkdir {obstacle} && mount -t tmpfs tmpfs {obstacle}"))?;
    fails(first, "node2 node4", "repeat the command")?;
    new.sh(&format!("umount {obstacle} && rmdir {obstacle}"))?;
    daemons.remove(3).stop()?;
    let restarted = Daemon::start_ready(new)?;
    ensure!(
        first.sh("lxc storage volume get local data user.replaces --target node4")? == "node2\n"
    );
    first.sh("lxc start db && lxc exec db -- sh -c 'echo later >>/data/file'")?;
    old.lxc(&["cluster", "replace", "node2", "node4", "--yes"])?;

    ensure!(heirs()? == "node4\n");
    ensure!(forwards()? == "192.0.2.1,,10.77.0.2,0,node4\n", "{}", forwards()?);
    let places = first.sh("lxc list --all-projects -c nsL,volatile.evacuate.origin -f csv")?;
    ensure!(places == "db,RUNNING,node4,\nidle,STOPPED,node4,\nweb,RUNNING,node4,\n", "{places}");
    ensure!(first.sh("lxc exec db -- cat /data/file")? == "kept\nlater\n");
    let volumes = first.sh("lxc storage volume list local --all-projects -f json")?;
    ensure!(
        volumes.contains("data/snap0") && volumes.contains("spare") && !volumes.contains("node2"),
        "{volumes}"
    );

    restarted.kill()?;
    fails(first, "node4 node3", "replace it without them: --force")?;
    first.lxc(&["cluster", "replace", "node4", "node3", "--yes", "--force"])?;
    ensure!(heirs()? == "node3\n");
    ensure!(forwards()? == "192.0.2.1,,10.77.0.2,0,node3\n");
    rack.finish()
}

fn fails(host: &Host, members: &str, text: &str) -> Result<()> {
    refused(host.sh(&format!("lxc cluster replace --yes {members}")), text)
}
