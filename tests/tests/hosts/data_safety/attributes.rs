//! Replicas in a file system that cannot store all extended attributes of their originals.

use anyhow::{Result, ensure};
use serde_json::Value;
use tests::{
    api::Api,
    daemon::LIMIT,
    failover::{Driver, Site, protection},
    host::Host,
    wait::wait_until,
};

use super::replicate;
use crate::commands::refused;

/// The root file system of `web` on its member.
const ROOT: &str = "/run/lxd/storage-pools/mixed/containers/web/rootfs";

#[test]
fn a_replica_reports_the_attributes_that_it_lacks_and_keeps_all_other_data() -> Result<()> {
    let site = Site::form("replica-attributes", 3, Driver::Dir)?;
    let owner = site.host(0);
    let mut create = "lxc storage create mixed dir".to_owned();
    for (host, kind) in site.rack.hosts.iter().zip(["btrfs", "ext4", "ext4"]) {
        host.sh(&format!(
            "cd {}; truncate -s 1G disk; mkfs.{kind} -q disk; mkdir /run/disk; mount disk /run/disk; mkdir /run/disk/pool",
            host.folder.display()
        ))?;
        create += &format!(" --member {}:source=/run/disk/pool", host.name);
    }
    owner.sh(&format!("{create}; lxc init busybox web --storage mixed --target node1"))?;

    // On ext4, all attributes of a file share one block.
    let enlarge = format!("setfattr --name security.NTACL --value {}", "x".repeat(5000));
    owner.sh(&format!(
        "cd {ROOT}; mkdir share; touch share/first second; {enlarge} share/first
        lxc config set web replicas.count=1 replicas.interval=1h replicas.failover=manual"
    ))?;
    let found =
        protection::wait(owner, "web", "a round ends", |found| found.replicated_at().is_some())?;
    let holder = site.host(site.index(&found.replicas[0].member)?);

    // Each change is followed by a round, and then by the files that the replica reports.
    for (change, expected) in [
        ("echo one >other".to_owned(), "share/first"),
        (format!("{enlarge} second"), "second share/first"),
        ("rm -r share".to_owned(), "second"),
        ("setfattr --remove security.NTACL second".to_owned(), ""),
        (format!("{enlarge} second; echo two >other"), "second"),
    ] {
        owner.sh(&format!("cd {ROOT}; {change}"))?;
        replicate(owner)?;

        let error = status(owner)?["replicas"][0]["error"].to_string();
        let named = ["second", "share/first"].into_iter().filter(|name| error.contains(name));
        ensure!(Vec::from_iter(named).join(" ") == expected, "{change:.40}: {error}");
    }

    let shown = owner.sh("if lxc protect status web --format json; then exit 1; fi")?;
    ensure!(shown.contains("rootfs/second"), "{shown}");
    refused(owner.sh(&format!("lxc move web --target {}", holder.name)), "rootfs/second")?;

    let reported = owner.sh("lxc protect failover web --force --yes 2>&1")?;
    ensure!(reported.contains("rootfs/second"), "{reported}");
    let failover = status(holder)?["last_failover"].take();
    ensure!(failover["problem"].to_string().contains("rootfs/second"), "{failover}");
    ensure!(holder.sh(&format!("cat {ROOT}/other"))? == "two\n");

    wait_until("the former owner has delivered its data", LIMIT, || {
        (status(holder).ok()?["last_failover"]["pending"] == false).then_some(())
    })?;
    site.rack.finish()
}

fn status(host: &Host) -> Result<Value> {
    Ok(Api::of(host).get("/1.0/protection?instance=web")?[0].take())
}
