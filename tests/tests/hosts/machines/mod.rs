//! Virtual machines with emulated QEMU. The gate boots two guests, and `tests/run machines` also runs the module `slow`.

mod slow;

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster,
    daemon::Daemon,
    failover::protection::{self, LIMIT},
    flavour::{self, Flavour},
    host::Host,
    image::{self, Image},
    rack::Rack,
    terminal::{CTRL_C, Terminal},
    wait::wait_until,
};

use crate::commands::unanswered;

#[test]
fn a_machine_outlives_its_daemon_and_its_host() -> Result<()> {
    let (mut rack, mut cluster) = form("machines", &image::machine()?)?;
    let owner = &rack.hosts[0];
    run(owner, "launch")?;

    let boot = in_guest(owner, "cat /proc/sys/kernel/random/boot_id")?;
    cluster.daemons.remove(0).kill()?;
    let _daemon = Daemon::start_ready(owner)?;
    run(owner, "agent")?;
    use_terminals(&rack.hosts[1])?;
    ensure!(in_guest(owner, "cat /proc/sys/kernel/random/boot_id")? == boot);

    owner.lxc(&["config", "set", "v", "replicas.count=1", "replicas.interval=10s"])?;
    protection::wait_guarded(owner, "v")?;
    in_guest(owner, "echo kept >/file; sync")?;
    let holder = protection::wait_round(owner, "v")?.replicas.remove(0).member;

    // The lease ends the guest, because its host keeps running.
    rack.isolate(0)?;
    protection::wait(&rack.hosts[1], "v", "a takeover", |found| found.location == holder)?;
    unanswered(owner.sh("pgrep qemu-system"))?;
    rack.hosts[0].power_off()?;

    let check = || in_guest(&rack.hosts[1], "grep kept /file; ping -c 1 -W 2 web").ok();
    wait_until("the machine runs with its data and its network", LIMIT, check)?;
    rack.finish()
}

fn use_terminals(host: &Host) -> Result<()> {
    let mut shell =
        Terminal::start(host, &host.client(Flavour::Ours, &["exec", "v", "--", "sh"])?)?;
    shell.wait_text("# ")?;
    shell.resize(99, 33)?;
    // The subshell makes the loop one job. Otherwise Ctrl-C is lost if it reaches a command that is just ending.
    shell.press("(while sleep 0.1; do stty size; done)\n")?;
    shell.wait_text("33 99")?;
    shell.press(CTRL_C)?;
    shell.wait_text("# ")?;
    shell.press("exit 5\n")?;
    ensure!(shell.wait_end()?.code() == Some(5));

    let mut console = Terminal::start(host, &host.client(Flavour::Ours, &["console", "v"])?)?;
    console.wait_text("To detach")?;
    console.press("echo answer $((6 * 7))\n")?;
    console.wait_text("answer 42")?;
    console.press("\x01q")?;
    ensure!(console.wait_end()?.success());
    Ok(())
}

/// Forms a cluster of three members, whose remote `demo` offers an image.
fn form(name: &str, image: &Image) -> Result<(Rack, Cluster)> {
    let mut rack = Rack::new(name, Flavour::Ours, 3)?;
    rack.hosts.iter_mut().for_each(Host::emulate_machines);
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let cluster = Cluster::form(&rack)?;

    rack.serve_images()?;
    tests::image_server::offer(&rack.folder.join("images"), image)?;
    Ok((rack, cluster))
}

/// Runs a script of this folder.
fn run(host: &Host, script: &str) -> Result<()> {
    let mut bash = host.command("/bin/bash")?;
    bash.args(["-c", r#". "$0/common.sh"; . "$0/$1.sh""#]);
    bash.arg(flavour::workspace().join("tests/tests/hosts/machines")).arg(script);
    host.stdout(bash.env("IMAGE", image::machine()?.folder), "").map(drop)
}

fn in_guest(host: &Host, line: &str) -> Result<String> {
    host.lxc(&["exec", "v", "--", "sh", "-ec", line])
}
