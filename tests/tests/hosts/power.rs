//! The data of a command is on the disk when the command succeeds.

use std::{collections::BTreeSet, fs};

use anyhow::{Context, Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    failover::protection,
    flavour::Flavour,
    host::Host,
    image,
    offsite::{self, Repository},
    program,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::refused;

/// Creates an image with a template.
const IMAGE: &str = r#"
    mkdir -p /run/tiny/rootfs/etc /run/tiny/templates; cd /run/tiny
    seq 2000 >rootfs/etc/numbers
    ln -s numbers rootfs/etc/link
    echo '{{ instance.name }}' >templates/name.tpl
    printf 'architecture: %s\ncreation_date: 1767225600\n' "$(uname -m)" >metadata.yaml
    tar --create --gzip --file ../tiny.tar.gz metadata.yaml rootfs templates
"#;

/// The settings with which only commands write files. A container with a NIC would store its lease.
const SETTINGS: &str = "
    lxc config set cluster.images_minimal_replica=1
    lxc profile device remove default eth0
    lxc profile device set default root pool=tested
    lxc project create other -c features.profiles=false -c features.images=false
";

/// The commands, each of which changes files. They run on node1.
const COMMANDS: &str = r#"
    lxc image import /run/tiny.tar.gz --alias tiny
    lxc init tiny a --target node1
    echo first | lxc file push - a/etc/marker
    lxc snapshot a one
    lxc file push --recursive /run/tiny/rootfs a/
    lxc file delete a/etc/marker
    lxc restore a one
    lxc config template create a new.tpl
    echo changed | lxc config template edit a name.tpl
    lxc config template delete a new.tpl
    lxc query -X PATCH /1.0/instances/a/metadata -d '{"properties":{"os":"tiny"}}'
    lxc rename a/one a/two
    lxc copy a b --target node1
    lxc rebuild --empty a
    lxc copy b a --refresh
    lxc delete b/two
    lxc rebuild tiny b
    lxc rename b c
    lxc copy c b --target node2
    lxc copy a b --refresh
    lxc query --wait -X POST /1.0/instances/c/backups -d '{"name":"one"}'
    lxc query --wait -X POST /1.0/instances/c/backups/one -d '{"name":"two"}'
    lxc move c --target node2
    lxc query --wait -X DELETE /1.0/instances/c/backups/two
    lxc move c --storage local
    lxc move c --storage tested
    lxc move c c --target-project other
    lxc publish a --alias published
    lxc export a /run/lxd/exported-instance
    lxc import /run/lxd/exported-instance imported
    lxc backup create offsite a; lxc backup restore offsite a restored --target node1
    echo second | lxc file push - a/etc/marker
    lxc backup restore offsite a --replace
    qemu-img convert -f raw -O qcow2 /run/tiny.tar.gz /run/disk; lxc import /run/disk machine -d root,size=1MiB --target node1
    lxc delete b imported restored machine
    lxc storage volume create tested block --type block size=1MiB --target node1
    lxc storage volume create tested v --target node1
    lxc launch busybox running --target node1
    lxc storage volume attach tested v running /mnt; echo first | lxc file push - running/mnt/marker
    lxc storage volume snapshot tested v one
    lxc file delete running/mnt/marker; lxc storage volume detach tested v running
    lxc storage volume restore tested v one
    lxc storage volume copy tested/v tested/w --destination-target node1
    lxc storage volume rename tested w x
    lxc storage volume move tested/x tested/x --target node1 --destination-target node2
    lxc storage volume export tested v /run/lxd/exported-volume
    lxc storage volume import tested /run/lxd/exported-volume imported
    lxc storage volume delete tested v
    lxc move running --target node2 --stateless
"#;

/// Lists volumes, snapshots, images and backups. A background task writes the descriptions in `backup.yaml`.
const LIST: &str = r"
    cd /run/lxd
    find exported-* images/* backups/instances/*/* storage-pools/*/containers/* storage-pools/*/custom/* \
        storage-pools/*/images/* storage-pools/*/*-snapshots/*/* \
        ! -name '*backup.yaml*' -printf '%M %p %l\n' -type f -exec cksum {} + 2>/dev/null || :
";

/// The pool `tested`. Its file system is not that of the database, whose flushes would hide missing ones.
struct Pool {
    driver: &'static str,
    /// The key of each member.
    key: &'static str,
    /// The arguments of mount(8) before the mount point.
    mount: &'static str,
}

type Files = BTreeSet<String>;

#[test]
fn acknowledged_data_survives_a_power_failure_in_a_dir_pool() -> Result<()> {
    survives(&Pool { driver: "dir", key: "source=/run/pool", mount: "--bind /run/pool" })
}

#[test]
fn acknowledged_data_survives_a_power_failure_in_a_btrfs_pool() -> Result<()> {
    survives(&Pool {
        driver: "btrfs",
        key: "size=1GiB",
        mount: "-t btrfs /run/lxd/disks/tested.img",
    })
}

#[test]
fn a_member_keeps_its_database_in_a_power_failure_right_after_its_join() -> Result<()> {
    let mut rack = Rack::new("power-join", Flavour::Ours, 2)?;
    rack.hosts[1].add_disk(Host::DATA_DISK)?;
    let _cluster = Cluster::form(&rack)?;

    // The leader cannot send the database again.
    rack.hosts.iter_mut().rev().try_for_each(Host::power_off)?;
    rack.reboot(1)?;
    let host = &rack.hosts[1];
    Daemon::start(host)?.wait_answer(host)?;

    let profiles = host.lxc(&["query", "/1.0/profiles?max-stale"])?;
    ensure!(profiles.contains("default"), "{profiles}");
    rack.finish()
}

#[test]
fn a_member_starts_instances_with_the_changes_right_before_its_power_failure() -> Result<()> {
    let mut rack = Rack::new("power-changes", Flavour::Ours, 3)?;
    rack.hosts[1].separate_cgroups()?;
    rack.hosts[1].add_disk(Host::DATA_DISK)?;
    let _cluster = Cluster::form(&rack)?;

    let host = &mut rack.hosts[1];
    image::busybox()?.import(host)?;
    host.sh("lxc launch busybox web --target node2; sync --file-system /run/lxd
        lxc network create late; lxc config device add web eth1 nic network=late name=eth1
        lxc profile create last")?;

    host.power_off()?;
    rack.reboot(1)?;
    let host = &mut rack.hosts[1];
    host.separate_cgroups()?;
    Daemon::start_ready(host)?;

    host.sh("lxc exec web -- ip link show eth1")?;
    rack.finish()
}

#[test]
fn a_copy_fails_if_its_data_does_not_reach_the_disk() -> Result<()> {
    let mut rack = Rack::new("failing-flush", Flavour::Ours, 1)?;
    rack.expect_error("thin");
    let host = &rack.hosts[0];
    Cluster::form(&rack)?;

    // As in a thin pool, the file system has more room than its disk, which holds the volume once.
    host.sh("cd /run; mkdir small thin; mount -t tmpfs -o size=16M tmpfs small
        truncate --size 64M small/disk; mkfs.ext4 -q -b 4096 -N 256 small/disk
        mount small/disk thin; rmdir thin/lost+found
        lxc storage create thin dir --member node1:source=/run/thin; lxc storage volume create thin data
        dd if=/dev/urandom of=thin/custom/default_data/file bs=1M count=9 conv=fsync")?;

    refused(host.sh("lxc storage volume copy thin/data thin/copy"), "Failed to write")?;

    rack.finish()
}

#[test]
fn new_instances_and_snapshots_do_not_flush_the_files_of_others() -> Result<()> {
    let rack = Rack::new("own-flush", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let daemon = Cluster::form(&rack)?.daemons.remove(0);

    host.sh(IMAGE)?;
    host.sh("lxc image import /run/tiny.tar.gz --alias tiny && lxc storage create fast btrfs --member node1:size=1GiB")?;

    let log = rack.folder.join("strace.log");
    let mut strace = program::command("strace");
    strace.args(["--quiet", "--follow-forks", "--trace=sync,syncfs,fsync,ioctl", "-o"]).arg(&log);
    let mut strace = strace.args(["-p", &daemon.id().to_string()]).spawn()?;
    wait_until("strace is attached", LIMIT, || {
        let threads = fs::read_dir(format!("/proc/{}/task", daemon.id())).ok()?.flatten();
        let mut states =
            threads.flat_map(|thread| fs::read_to_string(thread.path().join("status")));
        states.all(|state| !state.contains("TracerPid:\t0")).then_some(())
    })?;

    host.sh("lxc init tiny a; lxc init tiny b --storage fast --device root,size=50MiB
        for name in a b; do lxc snapshot $name one; lxc restore $name one; lxc copy $name copy-$name; done")?;
    host.sh("lxc export a /run/a.tar.gz; lxc delete a; lxc import /run/a.tar.gz --storage fast")?;
    daemon.kill()?;
    strace.wait()?;

    let calls = fs::read_to_string(log)?;
    ensure!(calls.contains(" fsync("), "{calls}");
    for call in [" sync(", " syncfs(", "BTRFS_IOC_SYNC"] {
        ensure!(!calls.contains(call), "the daemon has called {call}");
    }

    rack.finish()
}

fn survives(pool: &Pool) -> Result<()> {
    let mut rack = form(pool)?;
    check_commands(&rack, pool, COMMANDS)?;

    let first = &rack.hosts[0];
    first.sh("lxc config set a replicas.count=1 replicas.failover=manual replicas.interval=10s")?;
    protection::wait(first, "a", "the replica is complete", |found| {
        found.replicated_at().is_some()
    })?;
    let replica = "cat /run/lxd/storage-pools/tested/.replicas/*/*/*/rootfs/etc/marker | uniq";
    let marker = pool.after_power_failure(&rack.hosts[1], replica)?;
    ensure!(marker == "first\n", "the replica contains {marker:?}");

    // A move to the holder sends a last round, and activates the replica.
    check_commands(
        &rack,
        pool,
        "echo last | lxc file push - a/etc/marker; lxc move a --target node2",
    )?;

    first.sh("lxc copy a last --target node2 && lxc delete a")?;
    let before = list_all(&rack)?;
    cycle_power(&mut rack)?;
    ensure!(list_all(&rack)? == before, "the files have changed in the power failure");

    let first = &rack.hosts[0];
    ensure!(first.sh("lxc file pull last/etc/marker -")? == "last\n");
    wait_until("the container runs again", LIMIT, || first.sh("lxc exec running -- true").ok())?;

    rack.finish()
}

fn form(pool: &Pool) -> Result<Rack> {
    let Pool { driver, key, .. } = pool;
    let mut rack = Rack::new(&format!("power-{driver}"), Flavour::Ours, 2)?;
    for host in &mut rack.hosts {
        host.separate_cgroups()?;
        host.add_disk(Host::DATA_DISK)?;
        host.add_disk("pool")?;
        host.emulate_machines();
    }
    Cluster::form(&rack)?;

    let first = &rack.hosts[0];
    first.sh(&format!(
        "lxc storage create tested {driver} --member node1:{key} --member node2:{key}"
    ))?;
    first.sh(&format!("{SETTINGS}{IMAGE}"))?;
    image::busybox()?.import(first)?;

    let repository = Repository::create(&rack.folder.join("repository"))?;
    offsite::add_target(first, "offsite", &repository.url(), "")?;

    // Only the changes of the test are recent, not the creation of the cluster.
    for host in &rack.hosts {
        host.sh("sync --file-system /run/lxd")?;
    }

    Ok(rack)
}

/// Runs each line, and then compares the files of the hosts that it has changed with those on their disks.
fn check_commands(rack: &Rack, pool: &Pool, lines: &str) -> Result<()> {
    let mut before = list_all(rack)?;
    let mut losses = Vec::new();

    for line in lines.trim().lines().map(str::trim) {
        rack.hosts[0].sh(line)?;
        let after = list_all(rack)?;
        ensure!(after != before, "{line} has changed no file");

        for (index, host) in rack.hosts.iter().enumerate() {
            if after[index] == before[index] {
                continue;
            }

            let stored = files(&pool.after_power_failure(host, LIST).context(line.to_owned())?);
            if let Some(file) = stored.symmetric_difference(&after[index]).next() {
                losses.push(format!("{line}: on {}: {file}", host.name));
            }
        }
        before = after;
    }

    ensure!(losses.is_empty(), "a power failure changes files after:\n{}", losses.join("\n"));
    Ok(())
}

fn cycle_power(rack: &mut Rack) -> Result<()> {
    rack.hosts.iter_mut().try_for_each(Host::power_off)?;

    let mut daemons = Vec::new();
    for index in 0..rack.hosts.len() {
        rack.reboot(index)?;
        rack.hosts[index].separate_cgroups()?;
        daemons.push(Daemon::start(&rack.hosts[index])?);
    }

    for (daemon, host) in daemons.iter_mut().zip(&rack.hosts) {
        daemon.wait_ready(host)?;
    }
    cluster::wait_online(&rack.hosts[0], rack.hosts.len())
}

fn list_all(rack: &Rack) -> Result<Vec<Files>> {
    rack.hosts.iter().map(|host| Ok(files(&host.sh(LIST)?))).collect()
}

fn files(list: &str) -> Files {
    list.lines().map(str::to_owned).collect()
}

impl Pool {
    fn after_power_failure(&self, host: &Host, line: &str) -> Result<String> {
        let mount = format!("mount --mkdir {} /run/lxd/storage-pools/tested", self.mount);
        host.sh_after_power_failure(&format!("{mount}; {line}"))
    }
}
