//! A process with a write lease on a file returns it before its container is paused.

use anyhow::{Result, ensure};
use tests::{
    daemon::LIMIT,
    failover::{Driver, Site, protection},
    host::Host,
    offsite::{self, Repository},
    wait::wait_until,
};

use super::{replicate, script};
use crate::commands::refused;

/// Takes a lease whenever it can. The file only contains `flushed` while the program has none, as with a cache of Samba.
const SERVICE: &str = r#"exec /usr/bin/perl -e '
    my ($set, $get, $write, $none) = (1024, 1025, 1, 2);
    $SIG{IO} = "IGNORE";
    open my $file, "+>", "/mnt/leased" or die;
    sub store { sysseek $file, 0, 0; syswrite $file, shift }
    sub rest { select undef, undef, undef, 0.002 }
    while (1) {
        rest until fcntl $file, $set, $write;
        store "in RAM ";
        rest while fcntl($file, $get, 0) == $write;
        store "flushed";
        fcntl $file, $set, $none;
    }'"#;

/// Copies the host's Perl into the container, because busybox cannot take leases.
const PREPARE: &str = "for file in /usr/bin/perl $(ldd /usr/bin/perl | grep -o '/[^ ]*'); do
        install -D $file /run/lxd/storage-pools/local/containers/web/rootfs$file
    done
    lxc storage volume create local data --target node1
    lxc storage volume attach local data web /mnt
    lxc config set web replicas.count=1 replicas.interval=1h
    lxc start web";

#[test]
fn no_copy_waits_for_the_lease_of_a_paused_process() -> Result<()> {
    let site = Site::form("file-leases", 2, Driver::Dir)?;
    let owner = site.host(0);
    let repository = Repository::create(&site.rack.folder.join("repository"))?;
    offsite::add_target(owner, "offsite", &repository.url(), "")?;
    site.create(0, "web", SERVICE)?;
    owner.sh(PREPARE)?;
    protection::wait(owner, "web", "a round ends", |found| found.replicated_at().is_some())?;

    let pool = Driver::Dir.directory();
    for command in [
        format!("snapshot local data first; cat {pool}/custom-snapshots/default_data/first/leased"),
        format!("copy local/data local/copy --volume-only --destination-target node1; cat {pool}/custom/default_copy/leased"),
        "export local data data.tar --volume-only --compression none; tar -xOf data.tar --wildcards '*/leased'".to_owned(),
    ] {
        wait_for_lease(owner)?;
        let copied = script(owner, &format!("lxc --quiet storage volume {command}"))?;
        ensure!(copied == "flushed", "{command}: {copied}");
    }

    wait_for_lease(owner)?;
    replicate(owner)?;
    let held = site.host(1).sh(&format!("cat {pool}/.replicas/*/custom_default_data/*/leased"))?;
    ensure!(held == "flushed".repeat(2), "the point and the snapshot have {held}");

    wait_for_lease(owner)?;
    owner.sh("lxc backup create offsite web")?;
    let saved = repository.restic(&[
        "dump",
        "latest",
        "--tag",
        "type=instance",
        "/volumes/local/data/leased",
    ])?;
    ensure!(saved == "flushed", "{saved}");

    wait_for_lease(owner)?;
    refused(owner.sh("lxc pause web; lxc snapshot web"), "frozen instance has a write lease")?;
    owner.sh("lxc start web; lxc snapshot web")?;
    site.rack.finish()
}

fn wait_for_lease(host: &Host) -> Result<()> {
    wait_until("the process has its lease", LIMIT, || {
        host.sh("grep 'LEASE *ACTIVE *WRITE' /proc/locks").map(drop).ok()
    })
}
