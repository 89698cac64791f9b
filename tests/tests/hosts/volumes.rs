//! Custom storage volumes, with both clients.

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{self, Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::backups::run;
use crate::commands::refused;
use crate::remotes::PASSWORD;

/// The file of the block volume `local/disk`.
const DISK: &str = "/run/lxd/storage-pools/local/custom/default_disk/root.img";

/// Takes a command without `lxc storage volume`.
fn volume(host: &Host, client: Flavour, line: &str) -> Result<String> {
    run(host, client, &format!("storage volume {line}"))
}

#[test]
fn instances_with_different_ids_see_the_same_owners_in_a_volume() -> Result<()> {
    let rack = Rack::new("volumes", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    let lxc = |line: &str| run(host, Flavour::Ours, line);
    lxc("launch demo:busybox web")?;
    lxc("launch demo:busybox app -c security.idmap.isolated=true")?;
    for client in [Flavour::Ours, Flavour::Debian] {
        let volume = |line: &str| volume(host, client, line);
        volume("create local data security.shifted=true")?;
        volume("attach local data web /data")?;
        volume("attach local data app disk /srv/data")?;
        host.lxc(&[
            "exec",
            "web",
            "--",
            "sh",
            "-ec",
            "echo one >/data/phase; chown 7:8 /data/phase",
        ])?;
        ensure!(lxc("exec app -- stat -c %u:%g /srv/data /srv/data/phase")? == "0:0\n7:8\n");
        volume("detach local data web")?;
        volume("detach local data app")?;
        ensure!(lxc("exec web ls /data")?.is_empty());
        volume("delete local data")?;
    }
    lxc("storage volume create local data security.unmapped=true")?;
    lxc("storage volume attach local data web /data")?;
    ensure!(lxc("exec web -- stat -c %u /data")? == "65534\n");
    rack.finish()
}

#[test]
fn both_clients_copy_and_move_volumes_between_drivers() -> Result<()> {
    let rack = Rack::new("volumes-drivers", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let [near, far] = &rack.hosts[..] else { anyhow::bail!("two hosts") };
    create_btrfs(&rack)?;
    let pools = "cd /run/lxd/storage-pools &&";
    for client in [Flavour::Ours, Flavour::Debian] {
        let volume = |line: &str| volume(near, client, line);
        volume("create local data --target node1")?;
        volume("snapshot local data first")?;
        volume("rename local data/first data/old")?;
        volume("rename local data files")?;
        volume("copy local/files fast/copy")?;
        near.sh(&format!("{pools} echo one >local/custom/default_files/phase"))?;
        volume("snapshot local files new")?;
        volume("copy local/files fast/copy --refresh --volume-only")?;
        ensure!(snapshots(near, "fast", "copy")? == ["old"]);
        volume("copy local/files fast/copy --refresh")?;
        volume("restore fast copy old")?;
        volume("delete fast copy/old")?;
        volume("set fast copy size=20MiB")?;
        let usage = Api::of(near).get("/1.0/storage-pools/fast/volumes/custom/copy/state")?;
        ensure!(usage["usage"]["total"] == 20 << 20, "{usage}");
        let backups = "/1.0/storage-pools/fast/volumes/custom/copy/backups";
        near.lxc(&["query", "--wait", "-X", "POST", "-d", r#"{"name": "stored"}"#, backups])?;
        volume("move fast/copy local/moved --target node1 --destination-target node2")?;
        Api::of(near).get("/1.0/storage-pools/local/volumes/custom/moved/backups/stored")?;
        let phase = format!(
            "{pools} ls local/custom/default_moved; cat local/custom-snapshots/*/new/phase"
        );
        ensure!(far.sh(&phase)? == "one\n", "{}", far.sh(&phase)?);
        let list = volume("list local --format csv --columns nu")?;
        ensure!(list.contains("moved,0\nmoved/new,0\n"), "{list}");
        volume("delete local files")?;
        volume("delete local moved")?;
    }

    // A block volume only fits into the small pool if it keeps its holes.
    let volume = |line: &str| volume(near, Flavour::Ours, line);
    volume("create local disk --type block --target node1")?;
    near.sh(&format!("echo one | dd of={DISK} conv=notrunc"))?;
    volume("move local/disk fast/disk --destination-target node2")?;
    volume("move fast/disk local/disk")?;
    ensure!(
        far.sh(&format!("head -n 1 {DISK}; stat -c %s {DISK}"))?
            == format!("one\n{}\n", 10u64 << 30)
    );
    volume("delete local disk")?;
    for host in &rack.hosts {
        let left =
            host.sh(&format!("{pools} find */.new */custom */custom-snapshots -mindepth 1"))?;
        ensure!(left.is_empty(), "{}: {left}", host.name);
    }
    rack.finish()
}

/// Wherever one of the daemons is killed, exactly one complete volume remains.
#[test]
fn a_killed_daemon_leaves_complete_volumes() -> Result<()> {
    let rack = Rack::new("volumes-failpoints", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let near = &rack.hosts[0];
    create_btrfs(&rack)?;
    let volume = |line: &str| volume(near, Flavour::Ours, line);
    volume("create local data --target node2 user.a=1")?;
    volume("snapshot local data first")?;
    let mut place = "local node2";
    for (point, killed, line, expected) in [
        ("volume: inserted", 1, "create local new --target node2", "local node2"),
        ("volume: resized", 1, "set local data user.a=2", "local node2"),
        ("volume: renamed", 1, "rename local data files", "local node2"),
        ("volume: hidden", 1, "delete local gone", "local node2"),
        (
            "volume: moved",
            1,
            "move local/files fast/files --destination-target node3",
            "fast node3",
        ),
        (
            "volume: filled",
            1,
            "move fast/files local/files --destination-target node2",
            "fast node3",
        ),
        (
            "volume: inserted",
            1,
            "move fast/files local/files --destination-target node2",
            "fast node3",
        ),
        (
            "volume: moved",
            2,
            "move fast/files local/files --destination-target node2",
            "local node2",
        ),
    ] {
        if line.contains("gone") {
            volume("create local gone --target node2")?;
        }
        cluster.daemons.remove(killed).stop()?;
        cluster.daemons.insert(killed, Daemon::start_failing(&rack.hosts[killed], point)?);
        ensure!(volume(line).is_err(), "{point}: {line}");
        cluster.daemons[killed].wait_end()?;
        cluster.daemons[killed] = Daemon::start_ready(&rack.hosts[killed])?;
        cluster::wait_online(near, 3)?;
        place = if expected == place { place } else { expected };
        check(&rack, place).with_context(|| format!("after {point}: {line}"))?;
    }
    check_interrupted_refresh(&rack, &mut cluster)?;
    rack.finish()
}

#[test]
fn a_transfer_resumes_after_the_network_was_interrupted() -> Result<()> {
    let rack = Rack::new("volumes-interrupted", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let source = &rack.hosts[0];
    let target = &rack.hosts[2];
    let volume = |line: &str| volume(source, Flavour::Ours, line);
    volume("create local data --target node1")?;
    let file = "/run/lxd/storage-pools/local/custom/default_data/large";
    let sum = source.sh(&format!("head -c 100M /dev/urandom >{file} && md5sum {file}"))?;
    let arrived = || target.received_bytes().ok();
    source.sh("tc qdisc add dev eth0 root tbf rate 80mbit burst 256kb latency 20ms")?;
    std::thread::scope(|scope| {
        let moved = scope.spawn(|| volume("move local/data local/data --destination-target node3"));
        wait_until("the data arrives", LIMIT, || arrived().filter(|bytes| *bytes > 30 << 20))?;
        wait_until("both members report the progress", LIMIT, || {
            let operations = Api::of(source).get("/1.0/operations?recursion=1").ok()?;
            (operations.to_string().matches("iB/s)").count() == 2).then_some(())
        })?;
        rack.isolate(2)?;
        wait_until("the connection is given up", LIMIT, || {
            daemon::log(target).contains("waiting to resume").then_some(())
        })?;
        source.sh("tc qdisc delete dev eth0 root")?;
        rack.restore_links()?;
        moved.join().map_err(|_| anyhow!("the move failed"))?
    })?;
    ensure!(target.sh(&format!("md5sum {file}"))? == sum);
    ensure!(arrived().is_some_and(|bytes| bytes < 120 << 20), "it has started again");

    // A copy receives the common data of its snapshots once, and a refresh only the changes.
    let change = format!("date +%N | dd of={file} bs=1M seek=5 conv=notrunc && md5sum <{file}");
    target.sh(&format!("truncate --size 20M {file}"))?;
    for mebibytes in [25, 3] {
        volume("snapshot local data")?;
        let sum = target.sh(&change)?;
        let before = source.received_bytes()?;
        volume("copy local/data local/copy --refresh --destination-target node1")?;
        ensure!(source.sh(&format!("md5sum <{}", file.replace("_data", "_copy")))? == sum);
        ensure!(source.received_bytes()? - before < mebibytes << 20);
    }
    check_compression(target, source)?;
    rack.finish()
}

/// The key `rsync.compression` of a pool applies to copies from node3 to node1.
fn check_compression(sender: &Host, receiver: &Host) -> Result<()> {
    let volume = |line: &str| volume(sender, Flavour::Ours, line);
    volume("create local text --target node3")?;
    sender.sh("yes | head -c 3M >/run/lxd/storage-pools/local/custom/default_text/file")?;
    let before = receiver.received_bytes()?;
    volume("copy local/text local/compressed --destination-target node1")?;
    ensure!(receiver.received_bytes()? - before < 1 << 20);
    sender.lxc(&["storage", "set", "local", "rsync.compression=false"])?;
    volume("copy local/text local/plain --destination-target node1")?;
    ensure!(receiver.received_bytes()? - before > 3 << 20);
    Ok(())
}

/// An interrupted refresh leaves the copy as it was.
fn check_interrupted_refresh(rack: &Rack, cluster: &mut Cluster) -> Result<()> {
    let near = &rack.hosts[0];
    let volume = |line: &str| volume(near, Flavour::Ours, line);
    volume("copy local/files local/copy")?;
    volume("snapshot local files second")?;
    cluster.daemons.remove(1).stop()?;
    cluster.daemons.insert(1, Daemon::start_failing(&rack.hosts[1], "refresh: copied")?);
    ensure!(volume("copy local/files local/copy --refresh").is_err());
    cluster.daemons[1].wait_end()?;
    cluster.daemons[1] = Daemon::start_ready(&rack.hosts[1])?;
    cluster::wait_online(near, 3)?;
    let stored = "ls -A /run/lxd/storage-pools/local/custom-snapshots/default_copy";
    ensure!(rack.hosts[1].sh(stored)? == "first\n");
    ensure!(snapshots(near, "local", "copy")? == ["first"]);
    Ok(())
}

/// Checks that there is one volume at this place, complete and with its snapshot.
fn check(rack: &Rack, place: &str) -> Result<()> {
    let (pool, member) = place.split_once(' ').context("a place")?;
    let near = &rack.hosts[0];
    let mut found = Vec::new();
    for pool in ["local", "fast"] {
        let path = format!("/1.0/storage-pools/{pool}/volumes/custom?recursion=1");
        let all = Api::of(near).get(&path)?;
        let all = all.as_array().context("a list")?.clone();
        found.extend(all.into_iter().map(|volume| (pool, volume)));
    }
    let names = found.iter().map(|(pool, volume)| (*pool, &volume["location"]));
    ensure!(names.eq([(pool, &Value::from(member)); 2]), "{found:?}");
    for host in &rack.hosts {
        let stored = host
            .sh("cd /run/lxd/storage-pools; find */.new */custom -mindepth 1 -maxdepth 1; \
            find */custom-snapshots -mindepth 2 -maxdepth 2")?;
        let count = if host.name == member { 2 } else { 0 };
        ensure!(stored.lines().count() == count, "{}: {stored}", host.name);
        ensure!(stored.lines().all(|line| line.starts_with(pool)), "{}: {stored}", host.name);
    }
    Ok(())
}

#[test]
fn backups_of_volumes_are_exchanged_with_lxd() -> Result<()> {
    let rack = Rack::of("volume-backups", &[Flavour::Ours, Flavour::Debian])?;
    let [near, lxd] = &rack.hosts[..] else { anyhow::bail!("two hosts") };
    // LXD reads the trusted certificates only once.
    rack.serve_images()?;
    let _daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>()?;
    cluster::bootstrap(near)?;
    cluster::bootstrap(lxd)?;
    let own = |line: &str| volume(near, Flavour::Ours, line);
    let other = |line: &str| volume(lxd, Flavour::Debian, line);
    let file = rack.folder.join("backup").display().to_string();
    own("create local data user.a=1")?;
    near.sh("cd /run/lxd/storage-pools/local/custom/default_data && mkdir backup && echo one >backup/phase")?;
    own("snapshot local data first")?;
    own(&format!("export local data {file}"))?;
    other(&format!("import local {file} data"))?;
    ensure!(other("get local data user.a")? == "1\n");

    relay(near, lxd)?;

    // LXD changes the owners of the files.
    run(lxd, Flavour::Debian, "launch demo:busybox web")?;
    other("attach local data web /data")?;
    ensure!(run(lxd, Flavour::Debian, "exec web cat /data/backup/phase")? == "one\n");
    other("snapshot local data second")?;
    other(&format!("export local data {file}-2"))?;
    // LXD adds this key to all volumes of LVM and Ceph.
    near.sh(&format!(
        "cd $(mktemp -dp /run) && tar xf {file}-2 && sed -i '/user.a:/{{p;s/user.*/block.filesystem: xfs/}}' backup/index.yaml \
        && grep xfs backup/index.yaml && tar cf {file}-2 backup/index.yaml backup/volume*"
    ))?;
    own(&format!("import local {file}-2 back"))?;
    let restored = snapshots(near, "local", "back")?;
    ensure!(restored == ["first", "second"], "{restored:?}");
    let owner = "stat -c %u /run/lxd/storage-pools/local/custom*/default_back/backup \
        /run/lxd/storage-pools/local/custom-snapshots/default_back/*/backup | sort -u";
    ensure!(near.sh(owner)? == "0\n", "{}", near.sh(owner)?);
    refused(own(&format!("import local {file}-2 back")), "Volume by that name already exists")?;

    own("create local disk --type block size=8MiB")?;
    own("snapshot local disk empty")?;
    let sum = near.sh(&format!("date | dd of={DISK} bs=1M seek=3 conv=notrunc; md5sum {DISK}"))?;
    own("move local/disk lxd:local/disk")?;
    own("move lxd:local/disk local:local/disk")?;
    ensure!(near.sh(&format!("md5sum {DISK}"))? == sum);
    ensure!(near.sh(&format!("du -m {DISK}"))?.starts_with("1\t"), "the holes were filled");
    ensure!(snapshots(near, "local", "disk")? == ["empty"]);
    own("export local disk /run/disk.tar --compression none")?;
    for damage in ["truncate --size 1T volume-snapshots/empty.img", "ln -sf /dev/zero volume.img"] {
        near.sh(&format!(
            "cd /run && tar xf disk.tar && (cd backup && {damage}) && tar cSf bad.tar backup"
        ))?;
        refused(own("import local /run/bad.tar bad"), "is missing, or exceeds its key")?;
    }
    rack.finish()
}

/// Copies and moves the volume `data`, which has the snapshot `first`, between our server and LXD with our client.
fn relay(near: &Host, lxd: &Host) -> Result<()> {
    let own = |line: &str| volume(near, Flavour::Ours, line);
    run(lxd, Flavour::Debian, &format!("config set core.trust_password {PASSWORD}"))?;
    let address = lxd.address.to_string();
    let add = format!("remote add lxd {address} --accept-certificate --password {PASSWORD}");
    run(near, Flavour::Ours, &add)?;
    refused(own("copy local/data lxd:nope/sent"), "Storage pool not found")?;
    refused(own("copy local/data lxd:local/data"), "Volume by that name already exists")?;
    refused(own("copy local/data/first lxd:local/sent"), "Snapshots cannot be copied")?;
    refused(own("copy local/data lxd:local/data --refresh"), "cannot be refreshed")?;
    own("copy local/data lxd:local/sent --mode relay")?;
    ensure!(own("get lxd:local sent user.a")? == "1\n");
    own("move lxd:local/sent local:local/returned")?;
    refused(own("show lxd:local sent"), "not found")?;
    ensure!(snapshots(near, "local", "returned")? == ["first"]);
    let backups = "/1.0/storage-pools/local/volumes/custom/returned/backups";
    near.lxc(&["query", "--wait", "-X", "POST", "-d", "{}", backups])?;
    refused(own("move local/returned lxd:local/sent"), "Stored backups cannot move")?;
    let phase = "cat /run/lxd/storage-pools/local/custom/default_returned/backup/phase";
    ensure!(near.sh(phase)? == "one\n");
    // LXD's client needs the migration protocol for that, and keeps the original if it fails.
    let debian = |line: &str| volume(near, Flavour::Debian, line);
    refused(debian("move lxd:local/data local:local/sent"), "LXD's migration protocol")?;
    refused(debian("move local/data lxd:local/sent"), "Missing fs secret")?;
    refused(debian("move local/data lxd:local/pushed --mode push"), "LXD's migration protocol")?;
    own("show local data").map(drop)
}

/// Creates the pool `fast` on all hosts.
fn create_btrfs(rack: &Rack) -> Result<()> {
    let near = &rack.hosts[0];
    for host in &rack.hosts {
        near.lxc(&["storage", "create", "fast", "btrfs", "--target", &host.name, "size=200MiB"])?;
    }
    near.lxc(&["storage", "create", "fast", "btrfs"]).map(drop)
}

/// Returns the names of the snapshots of a volume, sorted.
fn snapshots(host: &Host, pool: &str, name: &str) -> Result<Vec<String>> {
    let path = format!("/1.0/storage-pools/{pool}/volumes/custom/{name}/snapshots");
    let all = Api::of(host).get(&path)?;
    let name = |url: &Value| Some(url.as_str()?.split('?').next()?.rsplit('/').next()?.to_owned());
    let names: Option<Vec<_>> = all.as_array().and_then(|all| all.iter().map(name).collect());
    let mut names = names.context("a list of snapshots")?;
    names.sort();
    Ok(names)
}
