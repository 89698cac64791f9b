//! `lxd recover` adopts the instances and volumes that the database has lost.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    disk::Disk,
    flavour::Flavour,
    host::Host,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use crate::import::fails;
use crate::instances::{address, state};

const POOLS: &str = "/run/lxd/storage-pools";
/// The answers that recover the known pools.
pub(crate) const KNOWN: &str = "no\nyes\nyes\n";
/// Creates a backup of the database, and changes everything afterwards.
const NEWER: &str = "for name in kept old again; do lxc init demo:busybox $name; done
    lxc cluster backup $HOME/cluster.db
    lxc snapshot kept later; lxc config set kept user.after=snapshot
    lxc rename old new
    lxc delete again; lxc launch demo:busybox again -c user.generation=2
    lxc storage volume create local files user.note=mine
    lxc storage volume snapshot local files first
    lxc storage volume create local disk --type block size=1MiB
    lxc launch demo:busybox late -c limits.memory=64MiB
    lxc storage volume attach local files late /mnt
    lxc exec late -- sh -c 'echo data >/mnt/file'
    lxc snapshot late one; lxc copy kept twin; lxc init demo:busybox bare
    lxc config set late user.last=true";

#[test]
fn data_that_is_newer_than_a_restored_database_is_reported_and_adopted() -> Result<()> {
    let rack = Rack::new("lost-newer", Flavour::Ours, 1)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    run(host, NEWER)?;
    let shown = objects(host, &["late", "new", "again"])?;
    let pids = [state(host, "late")?["pid"].clone(), state(host, "again")?["pid"].clone()];
    wait_for_description(host, "local/containers/late/backup.yaml", "user.last")?;
    wait_for_description(host, "local/containers/bare/backup.yaml", "name: bare")?;
    // The same run may still have to write the other descriptions.
    run_task(host, "volume-descriptions")?;
    daemons.remove(0).stop()?;
    // These are the states of a copy and of new data before their descriptions are written.
    run(
        host,
        &format!(
            "cd {POOLS}/local; cp containers/kept/backup.yaml containers/twin
        cp containers/late/backup.yaml $HOME/linked; ln -sf $HOME/linked containers/bare/backup.yaml
        rm .descriptions/default_disk
        cp -a containers-snapshots/late/one containers-snapshots/late/two
        mkdir containers-snapshots/late/.new-7
        echo yes | lxd cluster restore $HOME/cluster.db"
        ),
    )?;
    let _daemon = Daemon::start_ready(host)?;

    let problems = wait_for_problem(host, "Unknown running containers")?;
    for text in ["Volume \"files\"", "containers/late", "On node1: lxd recover"] {
        ensure!(problems.contains(text), "{problems}");
    }
    for verb in ["start", "delete"] {
        fails(host, &format!("lxc {verb} again"), &["lxd recover"])?;
    }
    host.lxd(&["recover"], "no\nyes\nno\n")?;
    ensure!(list(host)? == "again,STOPPED,0\nkept,STOPPED,0\nold,STOPPED,0\n");
    let printed = host.lxd(&["recover"], KNOWN)?;
    let line =
        " - Container \"late\" on pool \"local\" in project \"default\" (includes 2 snapshots)\n";
    ensure!(printed.contains(line), "{printed}");
    let expected = "again,RUNNING,0\nbare,STOPPED,0\nkept,STOPPED,1\nlate,RUNNING,2\nnew,STOPPED,0\ntwin,STOPPED,1\n";
    ensure!(list(host)? == expected, "{}", list(host)?);
    ensure!(objects(host, &["late", "new", "again"])? == shown, "{shown:#?}");
    ensure!(pids == [state(host, "late")?["pid"].clone(), state(host, "again")?["pid"].clone()]);
    ensure!(!host.lxc(&["config", "show", "kept/later"])?.contains("user.after"));
    ensure!(
        host.lxc(&["storage", "volume", "show", "local", "disk"])?.contains("content_type: block")
    );
    run(
        host,
        "twin=$(lxc config get twin volatile.uuid); kept=$(lxc config get kept volatile.uuid); test $twin != $kept
        lxc restore late two; lxc restore kept later; lxc start bare twin new
        test $(lxc exec late -- cat /mnt/file) = data",
    )?;
    ensure!(host.lxd(&["recover"], KNOWN)?.ends_with("No unknown volumes found. Nothing to do.\n"));
    check_foreign_descriptions(host)?;
    run_task(host, "warnings")?;
    run(host, "lxc config set backups.expected=false; lxc cluster doctor")?;
    rack.finish()
}

#[test]
fn pools_are_adopted_with_their_contents_after_the_loss_of_the_database() -> Result<()> {
    let mut rack = Rack::new("lost-database", Flavour::Ours, 1)?;
    let disk = Disk::create(&rack.folder, "disk")?;
    let daemon = Daemon::start_ready(&rack.hosts[0])?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    let needed = "lxc network create br0 ipv4.address=10.158.0.1/24 ipv6.address=none
        lxc profile create extra; lxc project create shop -c features.profiles=false";
    run(
        host,
        &format!(
            "{needed}; mkdir $HOME/pool $HOME/other
        lxc profile device add extra eth0 nic network=br0; lxc profile set extra limits.cpu=1
        lxc storage create plain dir source=$HOME/pool user.note=mine
        lxc storage create file btrfs size=200MiB; lxc storage create disk btrfs source={}
        lxc launch demo:busybox web -s file -p extra; lxc exec web -- sh -c 'echo one >/phase'
        lxc snapshot web one; lxc exec web -- sh -ec 'echo two >/phase; sync'
        lxc init demo:busybox db -s plain --project shop
        lxc storage volume create disk data; lxc storage volume snapshot disk data first",
            disk.path
        ),
    )?;
    let before = address(host, "web")?;
    let pid = state(host, "web")?["pid"].clone();
    let signatures = disk.signatures()?;
    wait_for_description(host, "disk/.descriptions/default_data", "name: first")?;
    wait_for_description(host, "file/containers/web/backup.yaml", "name: one")?;
    wait_for_description(host, "plain/containers/shop_db/backup.yaml", "user.note")?;
    daemon.kill()?;
    // Only the pool of the running container stays mounted.
    run(host, &format!("rm -r /run/lxd/database; umount {POOLS}/disk {POOLS}/plain"))?;
    let daemon = Daemon::start_ready(host)?;

    let plain = host.folder.join("home/pool").display().to_string();
    check_wrong_sources(host, &disk)?;
    let pools = [
        pool("plain", "dir", &plain),
        pool("file", "btrfs", ""),
        pool("disk", "btrfs", &disk.path),
    ];
    let answers = pools.concat() + "no\nyes\n";
    let missing = ["Project \"shop\"", "Profile \"extra\" in", "Network \"br0\" in", "hit ENTER"];
    fails(host, &format!("printf '{answers}' | lxd recover"), &missing)?;
    ensure!(host.lxc(&["storage", "list", "-f", "csv"])?.is_empty());
    run(host, needed)?;
    host.lxd(&["recover"], &(answers + "yes\n"))?;
    ensure!(state(host, "web")?["pid"] == pid && address(host, "web")? == before);
    run(host, &format!("busybox ping -c 1 -W 30 {before}; test $(lxc storage get plain user.note) = mine
        test $(lxc config get web limits.cpu) = 1; lxc storage volume show disk data/first; lxd shutdown"))?;
    drop(daemon);

    rack.reboot(0)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    ensure!(disk.signatures()? == signatures);
    run(
        host,
        "test $(lxc exec web -- cat /phase) = two; lxc restore web one
        test $(lxc exec web -- cat /phase) = one; lxc start db --project shop
        lxc delete -f db --project shop; lxc storage volume create plain last",
    )?;
    wait_for_description(host, "plain/.descriptions/default_last", "name: last")?;
    run(host, "lxc storage volume delete plain last; lxc storage delete plain; rmdir $HOME/pool")?;
    rack.finish()
}

#[test]
fn data_of_an_instance_on_another_member_is_reported_and_kept() -> Result<()> {
    let rack = Rack::new("lost-moved", Flavour::Ours, 2)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    rack.serve_images()?;
    let one = &rack.hosts[0];
    let two = &rack.hosts[1];
    run(
        one,
        "lxc init demo:busybox web --target node1; lxc cluster backup $HOME/cluster.db
        lxc move web --target node2; lxc config set web user.moved=true
        for member in node1 node2; do lxc storage create later dir --target $member; done
        lxc storage create later dir; lxc storage volume create later data --target node2",
    )?;
    wait_for_description(two, "local/containers/web/backup.yaml", "user.moved")?;
    for daemon in daemons.drain(..) {
        daemon.stop()?;
    }
    run(one, "echo yes | lxd cluster restore $HOME/cluster.db")?;
    let _daemons = [Daemon::start_ready(one)?, Daemon::start_ready(two)?];
    cluster::wait_write(two, "returned")?;
    let problems = wait_for_problem(one, "The database has it as \"web\" on node1")?;
    ensure!(problems.contains("Storage pool \"later\""), "{problems}");
    fails(two, "printf 'no\nyes\n' | lxd recover", &["lxc delete web --project default"])?;
    one.lxc(&["delete", "web"])?;
    let answers = format!("yes\nlater\ndir\n\n\n{KNOWN}");
    for (host, status) in [(two, "Pending"), (one, "Created")] {
        host.lxd(&["recover"], &answers)?;
        ensure!(Api::of(one).get("/1.0/storage-pools/later")?["status"] == status);
    }
    run(
        one,
        "lxc start web; test $(lxc list -f csv -c L) = node2; lxc storage volume show later data",
    )?;
    rack.finish()
}

/// Returns the answers that describe an unknown pool.
fn pool(name: &str, driver: &str, source: &str) -> String {
    format!("yes\n{name}\n{driver}\n{source}\n\n")
}

/// Checks that a source is rejected unless it contains the pool that it is given for.
fn check_wrong_sources(host: &Host, disk: &Disk) -> Result<()> {
    let home = host.folder.join("home").display().to_string();
    let plain = format!("{home}/pool");
    for (answers, error) in [
        (pool("plain", "dir", &format!("{home}/other")), "does not contain a storage pool"),
        (pool("file", "btrfs", &disk.path), "Its directory is mounted from"),
        (pool("plain", "dir", &plain) + &pool("twice", "dir", &plain), "It is the storage pool"),
    ] {
        fails(host, &format!("printf '{answers}no\nyes\n' | lxd recover"), &[error])?;
    }
    Ok(())
}

/// Checks that the link in the place of the description of `bare` is replaced without being followed, and that an image
/// cannot bring a description.
fn check_foreign_descriptions(host: &Host) -> Result<()> {
    wait_for_description(host, "local/containers/bare/backup.yaml", "name: bare")?;
    let lines = format!(
        "cd {POOLS}/local; grep -q 'name: late' $HOME/linked
        last=$(lxc config get bare user.last); test -z \"$last\"
        tar -czf $HOME/image.tar.gz -C containers/kept metadata.yaml backup.yaml rootfs templates
        lxc image import $HOME/image.tar.gz --alias described; lxc init described fresh
        test $(ls images | wc -l) = 2; found=$(find images -maxdepth 2 -name backup.yaml); test -z \"$found\""
    );
    run(host, &lines).map(drop)
}

/// Runs commands until the first one fails.
pub(crate) fn run(host: &Host, lines: &str) -> Result<String> {
    host.sh(&format!("set -x; exec </dev/null\n{lines}"))
}

/// Returns the report of `lxc cluster doctor` as soon as it contains a text.
pub(crate) fn wait_for_problem(host: &Host, text: &str) -> Result<String> {
    let mut last = String::new();
    let found = wait_until(text, LIMIT, || {
        run_task(host, "warnings").ok()?;
        last = host.sh("lxc cluster doctor || :").ok()?;
        last.contains(text).then(|| last.clone())
    });
    found.with_context(|| last)
}

fn wait_for_description(host: &Host, file: &str, text: &str) -> Result<()> {
    wait_until(&format!("{file} has {text}"), LIMIT, || {
        host.sh(&format!("cat {POOLS}/{file}")).ok()?.contains(text).then_some(())
    })
}

fn list(host: &Host) -> Result<String> {
    host.lxc(&["list", "--format", "csv", "--columns", "nsS"])
}

/// Returns instances, the first snapshot of `late`, and the volume `files` with its snapshots.
fn objects(host: &Host, names: &[&str]) -> Result<Vec<Value>> {
    let volume = "/1.0/storage-pools/local/volumes/custom/files";
    let instances =
        names.iter().chain(&["late/snapshots/one"]).map(|name| format!("/1.0/instances/{name}"));
    let paths = instances.chain([volume.to_owned(), format!("{volume}/snapshots?recursion=1")]);
    let get = |path: String| {
        let mut object = Api::of(host).get(&path)?;
        object.as_object_mut().map(|fields| fields.remove("last_used_at"));
        Ok(object)
    };
    paths.map(get).collect()
}
