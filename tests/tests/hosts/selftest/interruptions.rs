//! Self-tests that are interrupted, killed or run at once.

use anyhow::Result;
use nix::sys::signal::Signal;
use tests::{daemon::LIMIT, wait::wait_until};

use super::scene::{self, OPTIONS, check_clean, form, inventory, start};
use crate::tunnel_probes::drop_at_switch;

#[test]
fn ctrl_c_leaves_nothing_behind() -> Result<()> {
    let (rack, _cluster) = form("ctrl-c", 3)?;
    let repository = scene::add_target(&rack)?;
    let before = inventory(&rack)?;

    for (step, options, signal) in [
        ("Downloading", "", Signal::SIGINT),
        ("Launching", "", Signal::SIGINT),
        ("Moving the floating", "--floating-address 10.0.0.50", Signal::SIGINT),
        ("Moving instances", "--backup-target offsite", Signal::SIGINT),
        ("Starting from replicas", "", Signal::SIGTERM),
    ] {
        let mut running = start(&rack.hosts[0], options)?;
        running.wait_for(step)?;
        running.signal(signal)?;

        let report = running.finish(130)?;
        assert_eq!(report.result, "interrupted", "{step}");
        report.assert_failed(&[]);
        check_clean(&rack, &before)?;
    }

    assert_eq!(repository.snapshots()?.len(), 0);
    rack.finish()
}

#[test]
fn the_next_run_removes_only_the_objects_of_a_killed_one() -> Result<()> {
    let (rack, _cluster) = form("killed", 3)?;
    let first = &rack.hosts[0];
    let repository = scene::add_target(&rack)?;
    first.sh(
        "lxc project create selftest-00000000
        lxc project create selftest-copy -c user.selftest=selftest-00000000 -c user.selftest.ended=true
        lxc network forward create lxdbr0 10.0.0.51 floating=true",
    )?;
    let before = inventory(&rack)?;

    // Unanswered pings keep the run in the step that has the forward.
    drop_at_switch(&rack, "ip daddr 10.0.0.50")?;
    let killed = start(first, OPTIONS)?;
    let forward = || first.sh("lxc network forward show lxdbr0 10.0.0.50");
    wait_until("the forward exists", LIMIT * 3, || forward().ok())?;
    drop(killed);
    forward()?;

    let mut killed = start(first, "--backup-target offsite")?;
    killed.wait_for("Moving instances")?;
    drop(killed);
    assert_eq!(repository.snapshots()?.len(), 3, "one backup with its first pass and its notice");

    assert_eq!(start(&rack.hosts[1], "")?.finish(0)?.passes("leftovers"), 1);
    check_clean(&rack, &before)?;
    assert_eq!(repository.snapshots()?.len(), 0);
    rack.finish()
}

#[test]
fn runs_at_once_leave_each_other_alone() -> Result<()> {
    let (rack, _cluster) = form("concurrent", 2)?;
    let first = &rack.hosts[0];
    let before = inventory(&rack)?;

    // Without DHCP, the first run waits until the second has asked it.
    scene::block(first, 67)?;
    let mut earlier = start(first, "")?;
    earlier.wait_for("Waiting for addresses")?;
    let mut later = start(&rack.hosts[1], "")?;
    later.wait_for("Downloading")?;
    scene::unblock(first)?;

    earlier.finish(0)?;
    assert_eq!(later.finish(0)?.passes("leftovers"), 1);
    check_clean(&rack, &before)?;
    rack.finish()
}

#[test]
fn a_foreign_instance_in_the_project_stays() -> Result<()> {
    let (rack, _cluster) = form("foreign", 1)?;
    let first = &rack.hosts[0];

    scene::block(first, 67)?;
    let mut running = start(first, "")?;
    running.wait_for("Waiting for addresses")?;
    first.sh("lxc init --empty mine -s local --project $(lxc list --all-projects -c e -f csv)")?;
    scene::unblock(first)?;

    running.finish(1)?.assert_failed(&["cleanup"]);
    assert_eq!(first.sh("lxc list --all-projects -c n -f csv")?, "mine\n");
    rack.finish()
}
