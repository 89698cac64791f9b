//! Commands at both sites that change the copies or their originals between the rounds.

use anyhow::{Result, ensure};
use tests::{
    cluster,
    daemon::LIMIT,
    flavour::Flavour,
    sites::{self, POOL_PATH, in_shop},
    wait::wait_until,
};

use crate::commands::refused;
use crate::sites::{FILL, filled, rack, read, states, write};

/// Commands that give a copy other files, another place or another name.
const CHANGES: [&str; 7] = [
    "lxc restore web old --disk-volumes root",
    "lxc storage volume restore data files manual",
    "lxc rebuild --empty web",
    "lxc backup restore offsite web --replace",
    "lxc move web --storage local",
    "lxc rename web former",
    "lxc delete web",
];

#[test]
fn the_next_round_repairs_a_changed_copy() -> Result<()> {
    let (rack, _daemons) = filled("sites-changes", ["btrfs size=1GiB", "btrfs size=1GiB"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let repository = rack.folder.join("repository");
    in_shop(
        second,
        &format!(
            "lxc snapshot web old; lxc storage volume snapshot data files manual
        echo secret | lxc backup target add offsite {}; lxc backup create offsite web",
            repository.display()
        ),
    )?;

    for (number, change) in CHANGES.iter().enumerate() {
        write(first, "a", &number.to_string())?;
        in_shop(first, "lxc replicator run dr")?;
        if change.contains("rebuild") {
            in_shop(
                second,
                "for name in $(lxc info web | grep -oE 'old|point-[0-9-]+'); do lxc delete web/$name; done",
            )?;
        }
        in_shop(second, change)?;

        in_shop(first, "lxc replicator run dr")?;
        let found = in_shop(
            second,
            &format!("lxc file pull web/state -; cat {POOL_PATH}/custom/shop_files/state"),
        )?;
        assert_eq!(found, format!("{number}\n{number}\n"), "{change}");
    }
    rack.finish()
}

#[test]
fn a_switchover_stops_nothing_if_the_standby_could_not_start_it() -> Result<()> {
    let (rack, _daemons) = filled("sites-rehearsal", ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    first.sh("ip link add lan type bridge")?;
    second.sh("lxc project set shop restricted.devices.nic=allow; ip link add lan type bridge")?;
    in_shop(
        first,
        "lxc config device add web eth1 nic nictype=bridged parent=lan; lxc replicator run dr",
    )?;
    second.sh("ip link delete lan")?;

    let process = in_shop(first, "lxc list web -c p -f csv")?;
    refused(first.sh("lxc project switchover a:shop b:"), "\"web\" would not start")?;
    ensure!(in_shop(first, "lxc list web -c p -f csv")? == process);

    // The former leader needs no permission for the devices that it already has.
    second.sh("ip link add lan type bridge; lxc project switchover a:shop b:; lxc project switchover b:shop a:")?;
    assert_eq!(states(first)?, ["RUNNING", "STOPPED"]);
    assert_eq!(read(first, "a")?, "one\none\n");
    rack.finish()
}

#[test]
fn a_volume_that_takes_the_name_of_another_one_arrives_whole() -> Result<()> {
    let (rack, _daemons) = filled("sites-names", ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    in_shop(first, "lxc storage volume create data more; lxc storage volume attach data more web /more
        lxc exec web -- sh -c 'echo more >/more/state'; lxc stop web --force; lxc replicator run dr")?;
    let exchange = "lxc config device remove web files more
        lxc storage volume rename data files spare; lxc storage volume rename data more files
        lxc storage volume rename data spare more
        for name in files more; do lxc storage volume attach data $name web /$name; done";
    let both = format!("cd {POOL_PATH}/custom; cat shop_files/state shop_more/state");

    for host in [first, second] {
        in_shop(host, exchange)?;
        in_shop(first, "lxc replicator run dr")?;
        assert_eq!(second.sh(&both)?, "more\none\n", "after renames on {}", host.name);
    }
    rack.finish()
}

#[test]
fn a_restored_copy_is_not_promoted_without_force() -> Result<()> {
    let (rack, _daemons) = filled("sites-restored", ["dir", "dir"])?;
    let first = &rack.hosts[0];
    in_shop(first, "lxc snapshot b:web old")?;
    write(first, "a", "two")?;
    in_shop(first, "lxc project demote-replica a:shop; lxc restore b:web old --disk-volumes root")?;

    refused(first.sh("lxc project promote-replica b:shop"), "was changed at this site")?;
    first.sh("lxc project promote-replica a:shop; lxc project switchover a:shop b:")?;
    assert_eq!(read(first, "b")?, "two\ntwo\n");
    rack.finish()
}

#[test]
fn the_copies_follow_attachments_and_failovers_within_the_standby() -> Result<()> {
    let mut rack = rack("sites-members", 4)?;
    let _daemons = sites::form(&rack, ["dir", "dir"])?;
    let [first, second, others @ ..] = &rack.hosts[..] else { anyhow::bail!("four hosts") };
    in_shop(first, &format!("{FILL}\nlxc storage volume create data more; lxc replicator run dr"))?;
    for host in others {
        cluster::join(host, &cluster::token(second, &host.name)?)?;
    }
    cluster::wait_voters(second, 3)?;

    in_shop(second, "lxc move web --target node3; lxc storage volume snapshot data more kept")?;
    in_shop(first, "lxc storage volume attach data more web /more; lxc replicator run dr")?;
    let more = in_shop(second, "lxc storage volume list data -f csv -c nL | grep ^more")?;
    assert_eq!(more.lines().filter(|line| line.ends_with(",node3")).count(), more.lines().count());
    ensure!(more.contains("more/kept"), "{more}");

    // The replica lacks the last round when its member takes over.
    in_shop(second, "lxc config set web replicas.count=1 replicas.interval=1h")?;
    wait_until("the replica", LIMIT, || {
        in_shop(second, "lxc protect status web | grep 's old'").ok()
    })?;
    write(first, "a", "two")?;
    in_shop(first, "lxc replicator run dr")?;
    rack.hosts[2].power_off()?;

    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    wait_until("the failover", 2 * LIMIT, || {
        in_shop(second, "lxc list web -c L -f csv | grep -v node3").ok()
    })?;
    in_shop(first, "lxc replicator run dr")?;
    assert_eq!(in_shop(second, "lxc file pull web/state -")?, "two\n");
    rack.finish()
}

#[test]
fn the_default_project_is_only_replicated_while_no_other_one_uses_its_volumes() -> Result<()> {
    let (rack, _daemons) = filled("sites-default", ["dir", "dir"])?;
    let first = &rack.hosts[0];
    first.sh("lxc project create guest -c features.storage.volumes=false
        lxc init --empty user --storage local --project guest")?;
    refused(first.sh("lxc replicator create dr cluster=b"), "instances of \"guest\"")?;

    first.sh("lxc delete user --project guest; lxc launch demo:busybox own
        lxc project set b:default replica.cluster=a
        lxc replicator create dr cluster=b; lxc project switchover a:default b:; lxc exec b:own true")?;
    rack.finish()
}

#[test]
fn a_switchover_ends_the_sftp_sessions_of_a_stopped_instance() -> Result<()> {
    let (rack, _daemons) = filled("sites-sftp", ["dir", "dir"])?;
    let first = &rack.hosts[0];
    in_shop(first, "lxc stop web --force; mkdir /run/web")?;
    let words = ["file", "mount", "web/", "/run/web", "--project", "shop"];
    let mut mount = first.spawn(&mut first.client(Flavour::Ours, &words)?)?;
    wait_until("the directory is mounted", LIMIT, || first.sh("mountpoint -q /run/web").ok())?;

    first.sh("echo two >/run/web/state; lxc project switchover a:shop b:")?;
    wait_until("the mount ends", LIMIT, || mount.try_wait().ok().flatten())?;
    assert_eq!(in_shop(first, "lxc file pull b:web/state -")?, "two\n");
    rack.finish()
}

#[test]
fn a_promotion_at_a_time_after_the_last_change_keeps_the_latest_data() -> Result<()> {
    let (rack, _daemons) = filled("sites-at", ["dir", "dir"])?;
    let first = &rack.hosts[0];
    write(first, "a", "two")?;

    // The time has whole seconds. The round after it only confirms the copies.
    in_shop(
        first,
        r#"lxc stop web --force; lxc replicator run dr
        sleep 1; at=$(date '+%F %T'); lxc replicator run dr
        lxc project promote-replica b:shop --force --at "$at""#,
    )?;
    assert_eq!(in_shop(first, "lxc file pull b:web/state -")?, "two\n");
    let info = in_shop(first, "lxc info b:web")?;
    ensure!(info.contains("point-") && !info.contains("lost-"), "{info}");
    rack.finish()
}

#[test]
fn no_round_fails_after_a_block_volume_has_grown_at_either_site() -> Result<()> {
    let (rack, _daemons) = filled("sites-grow", ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let disk = format!("{POOL_PATH}/custom/shop_disk/root.img");
    let sum = format!("head -c 16M {disk} | sha256sum");
    in_shop(
        first,
        "lxc storage volume create data disk size=8MiB --type block; lxc replicator run dr",
    )?;

    // The copy stays larger than its original in the last two rounds.
    for (site, size) in [("a", "16MiB"), ("b", "32MiB"), ("a", "24MiB")] {
        in_shop(
            first,
            &format!(
                "lxc storage volume set {site}:data disk size={size}
            dd if=/dev/urandom of={disk} bs=1M seek=12 count=1 conv=notrunc; lxc replicator run dr"
            ),
        )?;
        assert_eq!(second.sh(&sum)?, first.sh(&sum)?);
    }
    rack.finish()
}
