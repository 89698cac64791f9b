//! Power cuts and outages of the link in a switchover, and the loss of a site.

use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use tests::{
    daemon::{Daemon, LIMIT},
    host::Host,
    sites::{self, POOL_PATH, in_shop},
    wait::wait_until,
};

use crate::commands::refused;
use crate::sites::{FILL, filled, rack, read, states, write};

/// The failpoints of a switchover, and whether the former leader reaches them.
const STEPS: [(&str, bool); 10] = [
    ("standby: received", false),
    ("standby: replaced", false),
    ("demotion: begun", true),
    ("demotion: recorded", true),
    ("demotion: stopped", true),
    ("demotion: sent", true),
    ("demotion: committed", true),
    ("promotion: begun", false),
    ("promotion: committed", false),
    ("promotion: starting", false),
];
const NAMES: [&str; 2] = ["a", "b"];

/// Appends numbers to a file of `web` until `$LOG.end` exists. `$LOG` gets those that are on the disk.
const WRITER: &str = r#"
    number=0
    until [ -e "$LOG.end" ]; do
        number=$((number + 1))
        echo "$STEP $number" | lxc exec "$SITE:web" -- dd of=/data/log oflag=append conv=notrunc,fsync 2>/dev/null &&
            echo "$STEP $number" >>"$LOG"
    done
"#;

#[test]
fn a_power_cut_in_any_step_of_a_switchover_loses_nothing() -> Result<()> {
    let mut rack = rack("sites-power", 3)?;
    rack.hosts[..2].iter().try_for_each(|host| host.add_disk(Host::DATA_DISK))?;
    let mut daemons = sites::form(&rack, ["dir", "dir"])?;
    in_shop(&rack.hosts[0], FILL)?;
    let log = rack.folder.join("acknowledged");

    for (round, (step, is_at_leader)) in STEPS.into_iter().enumerate() {
        let from = round % 2;
        let [old, new] = [NAMES[from], NAMES[1 - from]];
        let victim = if is_at_leader { from } else { 1 - from };
        daemons.remove(victim).stop()?;
        daemons.insert(victim, Daemon::start_failing(&rack.hosts[victim], step)?);

        let client = &rack.hosts[2];
        let switchover = format!("lxc project switchover {old}:shop {new}:");
        let writer = format!("LOG={}; STEP={round}; SITE={old}; {WRITER}", log.display());
        fs::write(&log, "")?;
        let _ = fs::remove_file(log.with_extension("end"));
        thread::scope(|scope| {
            let writer = scope.spawn(|| in_shop(client, &format!("set +e; {writer} true")));
            let begun =
                wait_until("a write", LIMIT, || fs::read(&log).ok().filter(|all| !all.is_empty()));
            // A client waits for a server that has only stopped answering.
            let switched = client.sh(&format!("timeout 20 {switchover}"));
            fs::write(log.with_extension("end"), "")?;
            writer.join().expect("the writer does not panic")?;
            ensure!(switched.is_err(), "{step} was not reached");
            begun
        })?;

        daemons[victim].wait_end().context(step)?;
        rack.reboot(victim)?;
        daemons[victim] = Daemon::start_ready(&rack.hosts[victim])?;
        let client = &rack.hosts[2];
        assert_ne!(states(client)?, ["RUNNING", "RUNNING"], "{step}");

        client.sh(&switchover).context(step)?;
        let now = states(client)?;
        assert_eq!([&now[from], &now[1 - from]], ["STOPPED", "RUNNING"], "{step}");
        let present = in_shop(client, &format!("lxc exec {new}:web -- cat /data/log"))?;
        for line in fs::read_to_string(&log)?.lines() {
            ensure!(present.lines().any(|own| own == line), "{step} has lost \"{line}\"");
        }
    }
    rack.finish()
}

#[test]
fn the_leader_keeps_running_if_the_link_fails_in_the_last_round() -> Result<()> {
    let (rack, _daemons) = filled("sites-link", ["dir", "dir"])?;
    let first = &rack.hosts[0];

    // Each round takes seconds, because the container keeps replacing a file.
    let writer =
        "while :; do dd if=/dev/urandom of=/data/last bs=1M count=1 conv=notrunc; sleep 0.1; done";
    in_shop(first, &format!("lxc exec web -- sh -c '({writer}) </dev/null >/dev/null 2>&1 &'"))?;
    first.sh("tc qdisc add dev eth0 root tbf rate 2mbit burst 64kb latency 50ms")?;

    let outcome = thread::scope(|scope| {
        let switchover = scope.spawn(|| first.sh("lxc project switchover local:shop b:"));
        wait_until("the container stops", LIMIT, || {
            in_shop(first, "lxc list web -c s -f csv | grep STOPPED").ok()
        })?;
        rack.cut(0, 1).map(|()| switchover.join().expect("the client does not panic"))
    })?;
    refused(outcome, "keeps running at this site")?;

    rack.restore_links()?;
    first.sh("tc qdisc delete dev eth0 root")?;
    assert_eq!(states(first)?, ["RUNNING", "STOPPED"]);
    first.sh("lxc project switchover a:shop b:")?;
    let sum = format!("md5sum {POOL_PATH}/custom/shop_files/last");
    assert_eq!(rack.hosts[1].sh(&sum)?, first.sh(&sum)?);
    rack.finish()
}

#[test]
fn a_former_leader_keeps_its_unsent_data_and_only_receives_differences() -> Result<()> {
    let (mut rack, mut daemons) = filled("sites-return", ["dir", "btrfs size=1GiB"])?;
    let large =
        "lxc exec web -- dd if=/dev/urandom of=/data/large bs=1M count=64; lxc replicator run dr";
    in_shop(&rack.hosts[0], large)?;
    write(&rack.hosts[0], "a", "unsent")?;
    rack.hosts[0].power_off()?;

    let second = &rack.hosts[1];
    refused(second.sh("lxc project promote-replica shop"), "use --force")?;
    let shown = second.sh("lxc project promote-replica shop --force")?;
    ensure!(shown.contains("AGE OF COPY") && shown.contains("files"), "{shown}");
    assert_eq!(read(second, "b")?, "one\none\n");
    write(second, "b", "new")?;

    rack.reboot(0)?;
    daemons[0] = Daemon::start_ready(&rack.hosts[0])?;
    let first = &rack.hosts[0];
    assert_eq!(states(first)?, ["STOPPED", "RUNNING"]);
    refused(first.sh("lxc project switchover a:shop b:"), "Both sites lead")?;

    let before = first.received_bytes()?;
    first.sh("lxc project demote-replica shop; lxc project switchover b:shop a:")?;
    let received = first.received_bytes()? - before;
    ensure!(received < 4 << 20, "{received} bytes for the way back");
    assert_eq!(read(first, "a")?, "new\nnew\n");

    let lost = "containers-snapshots/shop_web/lost-*/rootfs/state custom-snapshots/shop_files/lost-*/state";
    assert_eq!(first.sh(&format!("cd {POOL_PATH}; cat {lost}"))?, "unsent\nunsent\n");
    rack.finish()
}
