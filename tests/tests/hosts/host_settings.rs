//! Hosts that differ from the default: permissions, languages, the layout of programs, and the daemon's socket.

use std::process::Stdio;

use anyhow::{Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::Daemon,
    flavour::Flavour,
    rack::Rack,
};

use crate::{firewalls, instances, priority};

#[test]
fn a_closed_parent_of_the_data_directory_is_reported() -> Result<()> {
    let rack = Rack::new("closed-parent", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    // The host has its own /run.
    host.sh("chmod 700 /run")?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let (problem, commands) = firewalls::advice(host)?;
    ensure!(problem.ends_with("dnsmasq cannot enter /run"), "{problem}");
    firewalls::apply(host, &commands)?;
    host.lxc(&["launch", "demo:busybox", "web"])?;
    instances::address(host, "web")?;
    rack.finish()
}

#[test]
fn the_umask_and_a_relative_data_directory_do_not_affect_instances() -> Result<()> {
    let rack = Rack::new("umask", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let mut daemon = host.command("/bin/sh")?;
    daemon.args(["-ec", "umask 077; cd /run; LXD_DIR=lxd exec lxd"]).stderr(Stdio::null());
    let _daemon = host.spawn(&mut daemon)?;
    host.lxd(&["waitready", "--timeout", "60"], "")?;
    cluster::bootstrap(host)?;
    rack.serve_images()?;
    host.lxc(&["launch", "demo:busybox", "web"])?;
    instances::address(host, "web")?;
    rack.finish()
}

#[test]
fn programs_do_not_inherit_the_language_and_the_options_of_the_operator() -> Result<()> {
    let mut rack = Rack::new("language", Flavour::Ours, 1)?;
    let tar = "#!/bin/sh\nenv >>/run/seen\nexec /usr/bin/tar \"$@\"\n";
    priority::wrap(&mut rack.hosts[0], "tar", tar)?;
    let settings = [("LANGUAGE", "de"), ("TAR_OPTIONS", "--exclude=init")];
    rack.hosts[0].environment.extend(settings.map(|(name, value)| (name.into(), value.into())));
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    rack.serve_images()?;
    host.sh("lxc init demo:busybox web && lxc export web /run/web.tar.gz")?;
    host.sh("tar -tf /run/web.tar.gz | grep sbin/init")?;
    let seen = host.sh("cat /run/seen")?;
    ensure!(seen.contains("LC_ALL=C.UTF-8") && !seen.contains("LANGUAGE"), "{seen}");
    rack.finish()
}

#[test]
fn containers_start_if_sbin_contains_newuidmap() -> Result<()> {
    let rack = Rack::new("merged-sbin", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    // liblxc runs the programs if they are setuid. Without entries in /etc/subuid, they fail like these.
    host.sh("mkdir /run/sbin
        for name in newuidmap newgidmap; do install -m 4755 /bin/false /run/sbin/$name; done
        mount -t overlay -o lowerdir=/run/sbin:/usr/sbin overlay /usr/sbin")?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    host.sh("lxc launch demo:busybox web && lxc restart --force web")?;
    rack.finish()
}

#[test]
fn shutdown_removes_the_socket() -> Result<()> {
    let rack = Rack::new("shutdown-socket", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let _daemon = Daemon::start_ready(host)?;
    host.sh("test -S /run/lxd/unix.socket && lxd shutdown && test ! -e /run/lxd/unix.socket")?;
    rack.finish()
}

/// Listens like lxd.socket of systemd, and starts the daemon at the first connection.
const ACTIVATION: &str = r#"
import os, select, socket
listener = socket.socket(socket.AF_UNIX)
listener.bind("/run/lxd/unix.socket")
listener.listen()
assert listener.fileno() == 3
listener.set_inheritable(True)
if os.fork() == 0:
    os.dup2(os.open("/dev/null", os.O_WRONLY), 1)
    os.dup2(1, 2)
    select.select([listener], [], [])
    os.execvpe("lxd", ["lxd"], dict(os.environ, LISTEN_FDS="1", LISTEN_PID=str(os.getpid())))
"#;

#[test]
fn activation_starts_a_used_daemon_and_keeps_the_socket_of_systemd() -> Result<()> {
    let rack = Rack::new("activation", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    host.sh("lxd activateifneeded && test ! -e /run/lxd/database")?;
    Daemon::start_ready(host)?.stop()?;
    host.stdout(host.command("python3")?.args(["-c", ACTIVATION]), "")?;
    host.sh("lxd activateifneeded && ! flock --nonblock /run/lxd/lxd.pid true")?;
    host.sh("lxd shutdown && test -S /run/lxd/unix.socket")?;
    rack.finish()
}
