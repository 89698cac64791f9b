//! Containers on hosts where other programs change their cgroups.

use anyhow::{Result, ensure};
use tests::{cluster::Cluster, daemon::Daemon, flavour::Flavour, rack::Rack, tasks::run_task};

use crate::commands::lacks;

/// Defines `group INSTANCE CONTROLLER`, which prints the directory of a cgroup, and the differences of v1 and v2.
pub(crate) const CGROUPS: &str = r#"
    memory=memory.max unlimited=max
    [ -e /sys/fs/cgroup/cgroup.controllers ] || memory=memory.limit_in_bytes unlimited=-1
    init() { lxc list "^$1\$" -f csv -c p; }
    group() {
        [ $unlimited = max ] || hierarchy=$2
        echo /sys/fs/cgroup/${hierarchy-}$(sed -n "s/^[0-9]*:${hierarchy-}://p" /proc/$(init $1)/cgroup)
    }"#;

/// Prints the limits of `web`, and that of all containers together.
const LIMITS: &str = "
    cat $(group web pids)/pids.max
    cd $(group web memory)
    grep . $memory ../$memory $(ls | grep -E 'memsw.limit|swap.max')";

/// One more instance than a run of the repair checks.
const MANY: usize = 21;

#[test]
fn changed_limits_are_restored() -> Result<()> {
    let mut rack = Rack::new("changed-limits", Flavour::Ours, 1)?;
    rack.hosts[0].separate_cgroups()?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    let host = &rack.hosts[0];
    rack.serve_images()?;

    let sh = |script: &str| host.sh(&format!("{CGROUPS}\n{script}"));
    let check = |processes: &str| {
        let intact = sh(LIMITS)?;
        ensure!(intact.lines().next() == Some(processes), "{intact}");

        for damage in [
            "echo max >$(group web pids)/pids.max",
            "for file in $swap $memory ../$memory; do echo $unlimited >$file || :; done",
            "for file in $memory $swap; do echo 50M >$file || :; done",
        ] {
            // A write fails in v1 if a periodic repair has come in between.
            sh(&format!("cd $(group web memory); swap=$(ls | grep memsw.limit || :); {damage}"))?;
            run_task(host, "instance-firewall")?;
            assert_eq!(sh(LIMITS)?, intact, "{damage}");
        }
        Ok(())
    };

    // The kernel rounds the memory, and the raw setting overrides the key.
    sh("[ $unlimited = -1 ] || version=2
        lxc launch demo:busybox web -c limits.memory=100MB -c limits.processes=50 \
            -c raw.lxc=lxc.cgroup${version-}.pids.max=60")?;
    check("60")?;

    sh("lxc config set web limits.processes=70 limits.memory=200MB")?;
    daemons.remove(0).stop()?;
    let _daemon = Daemon::start_ready(host)?;
    sh("lxc config set web limits.processes=80")?;
    check("80")?;

    sh("lxc config unset web limits.processes")?;
    check("max")?;

    run_task(host, "warnings")?;
    lacks(sh("lxc warning list -f csv"), "not confined")?;
    rack.finish()
}

#[test]
fn each_of_many_instances_gets_its_turn() -> Result<()> {
    let rack = Rack::new("repair-turns", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    rack.serve_images()?;

    let for_each =
        |line: &str| host.sh(&format!("{CGROUPS}\nfor n in $(seq {MANY}); do {line}; done"));
    for_each("lxc launch demo:busybox web$n -c limits.processes=50")?;
    for_each("echo max >$(group web$n pids)/pids.max")?;

    for _ in 0..2 {
        run_task(host, "instance-firewall")?;
    }
    assert_eq!(for_each("cat $(group web$n pids)/pids.max")?, "50\n".repeat(MANY));
    rack.finish()
}
