//! A distribution with systemd in a container: it boots without failures, has network access, and keeps running while
//! the daemon is upgraded.

use anyhow::{Context, Result, ensure};
use tests::{
    api::Api,
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    image,
    namespace::{Life, Namespace},
    program,
    rack::Rack,
    wait::wait_until,
};

/// Connects a host outside of the cluster to the switch. Argument: the process of the outside host.
const ROUTE: &str = r#"
echo 1 >/proc/sys/net/ipv4/ip_forward
ip link add outside type veth peer name eth0 netns "$1"
ip address add 192.0.2.1/24 dev outside
ip link set outside up
"#;
/// The outside host: a web server that shows the address of its client, and a name server.
const OUTSIDE: &str = r#"
ip link set lo up
ip address add 192.0.2.10/24 dev eth0
ip link set eth0 up
ip route add default via 192.0.2.1
mkdir -p "$1/cgi-bin"
printf '#!/bin/sh\necho; echo "client $REMOTE_ADDR"\n' >"$1/cgi-bin/client"
chmod +x "$1/cgi-bin/client"
busybox httpd -p 0.0.0.0:80 -h "$1"
dnsmasq --port=53 --no-resolv --no-hosts --address=/outside.test/192.0.2.10 --user=root --pid-file
"#;
/// Reads a page of the outside host by its name.
const VISIT: &str = r#"
exec 3<>/dev/tcp/outside.test/80
printf 'GET /cgi-bin/client HTTP/1.0\r\n\r\n' >&3
cat <&3
"#;

#[test]
fn debian_boots_has_network_access_and_survives_an_upgrade() -> Result<()> {
    let rack = Rack::new("debian", Flavour::Ours, 2)?;
    let _outside = outside(&rack)?;
    let mut cluster = Cluster::form(&rack)?;
    let owner = &rack.hosts[0];
    let other = &rack.hosts[1];
    let image = image::debian()?;
    let [metadata, rootfs] =
        [image.metadata(), image.rootfs()].map(|path| path.display().to_string());
    other.lxc(&["image", "import", &metadata, &rootfs, "--alias", "debian"])?;
    other.lxc(&["launch", "debian", "web", "--target", &owner.name])?;
    check_booted(other)?;
    let page = other.lxc(&["exec", "web", "--", "bash", "-ec", VISIT])?;
    ensure!(page.contains(&format!("client {}", owner.address)), "{page}");

    let before = init(other)?;
    cluster.daemons.remove(0).stop()?;
    let lxd = Flavour::Ours.program("lxd")?;
    let lxd = lxd.display();
    // The new version has another binary at the same path.
    owner.sh(&format!("cp {lxd} /run/new && echo >>/run/new && mount --bind /run/new {lxd}"))?;
    cluster.daemons.push(Daemon::start_ready(owner)?);
    ensure!(init(other)? == before, "the upgrade has restarted the container");

    // The program ends with the container.
    let _ = other.lxc(&["exec", "web", "reboot"]);
    wait_until("the container restarts", LIMIT, || {
        init(other).ok().filter(|now| *now != before && *now != 0)
    })?;
    check_booted(other)?;
    let debian = |words: &[&str]| other.stdout(&mut other.client(Flavour::Debian, words)?, "");
    debian(&["restart", "web"])?;
    check_booted(other)?;
    debian(&["stop", "web", "--timeout", "30"])?;
    debian(&["delete", "web"])?;
    rack.finish()
}

/// Waits until systemd has started everything, which it reports as a failure if a unit has failed.
fn check_booted(host: &Host) -> Result<()> {
    let words = ["exec", "web", "--", "systemctl", "is-system-running", "--wait"];
    // While systemd itself starts, there is no bus, or the state is "offline".
    let state = wait_until("systemd answers", LIMIT, || {
        let output = host.capture(&mut host.client(Flavour::Ours, &words).ok()?, "").ok()?;
        let state = String::from_utf8_lossy(&output.stdout).into_owned();
        (!["", "offline\n", "unknown\n"].contains(&state.as_str())).then_some(state)
    })?;
    let failed = host.lxc(&["exec", "web", "--", "systemctl", "--failed", "--no-legend"])?;
    ensure!(state == "running\n", "{state}{failed}");
    Ok(())
}

/// Returns the id of the container's first process.
fn init(host: &Host) -> Result<i64> {
    let state = Api::of(host).get("/1.0/instances/web/state")?;
    state["pid"].as_i64().context("no process id")
}

/// Creates a host outside of the cluster, which the members and their containers reach through the switch. The members
/// use its name server.
fn outside(rack: &Rack) -> Result<Namespace> {
    let outside = Namespace::create(Life::Creator, "", &[])?;
    let init = outside.init().to_string();
    let sh = |script: &str, argument: &str| {
        program::stdout(program::command("bash").args(["-ec", script, "sh", argument]), "")
    };
    rack.switch().enter_network(|| sh(ROUTE, &init))?;
    let pages = rack.folder.join("pages").display().to_string();
    outside.enter(|| sh(OUTSIDE, &pages))?;
    for host in &rack.hosts {
        host.sh("ip route add default via 10.0.0.250")?;
        host.sh("echo nameserver 192.0.2.10 >/run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf")?;
    }
    Ok(outside)
}
