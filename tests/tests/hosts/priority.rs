//! The priority of the daemon over containers, which nothing that it starts may inherit.

use std::fs;

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster, daemon::LIMIT, faults, flavour::Flavour, host::Host, rack::Rack,
    wait::wait_until,
};

/// Prints the OOM score and the cgroups of the process `$1` on one line.
const DESCRIBE: &str = "echo $(cat /proc/$1/oom_score_adj /proc/$1/cgroup)";

#[test]
fn only_the_daemon_has_priority() -> Result<()> {
    faults::raise_oom_score()?;
    let mut rack = Rack::new("priority", Flavour::Ours, 1)?;
    let tar = format!("#!/bin/sh\n(set -- $$; {DESCRIBE}) >>/run/tar\nexec /usr/bin/tar \"$@\"\n");
    wrap(&mut rack.hosts[0], "tar", &tar)?;
    let cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.lxc(&["launch", "demo:busybox", "web"])?;
    host.sh(
        "lxc config device add web proxy proxy listen=tcp:127.0.0.1:81 connect=tcp:127.0.0.1:80",
    )?;
    host.sh("lxc export web /run/web.tar.gz; lxc exec web -- sleep 777 >/dev/null 2>&1 &")?;

    let read = |file| fs::read_to_string(format!("/proc/{}/{file}", cluster.daemons[0].id()));
    ensure!(read("oom_score_adj")?.trim().parse::<i32>()? <= 0);
    ensure!(read("cgroup")?.contains("/lxd.daemon\n"), "{}", read("cgroup")?);
    let weights = host.sh("cd /sys/fs/cgroup; cat $(find . -path '*/lxd.daemon/cpu.shares' -o -path '*/lxd.daemon/cpu.weight') </dev/null")?;
    ensure!(weights.lines().any(|weight| ["10240", "1000"].contains(&weight)), "{weights}");
    let mut described = host.sh("cat /run/tar")?;
    for program in ["dnsmasq", "lxc.monitor", "sbin/init", "forkproxy", "forkexec", "^sleep.777"] {
        let script = format!(
            "for file in $(grep -lsa '{program}' /proc/[0-9]*/cmdline); do
                set -- $(echo $file | cut -d/ -f3); grep -qsa cmdline $file || {DESCRIBE}
            done 2>/dev/null | grep ."
        );
        // The helper of a program leaves the daemon's cgroups once the program has run for a moment.
        let is_settled = |lines: &String| program != "forkexec" || !lines.contains("lxd.daemon");
        described += &wait_until(program, LIMIT, || host.sh(&script).ok().filter(is_settled))?;
    }
    for line in described.lines() {
        ensure!(line.starts_with("500 ") && !line.contains("lxd.daemon"), "{described}");
    }
    rack.finish()
}

/// Makes the daemons of a host run a script in place of a program.
pub(crate) fn wrap(host: &mut Host, program: &str, script: &str) -> Result<()> {
    let folder = host.folder.join("bin");
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("script"), script)?;
    host.sh(&format!("install {0}/script {0}/{program}", folder.display()))?;
    let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", folder.display());
    host.environment.push(("PATH".to_owned(), path));
    Ok(())
}
