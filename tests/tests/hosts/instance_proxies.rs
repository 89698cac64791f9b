//! Proxies between hosts and instances, through which real connections are made.

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster, daemon::Daemon, daemon::LIMIT, flavour::Flavour, host::Host, rack::Rack,
    wait::wait_until,
};

use crate::commands::{refused, unanswered};
use crate::instances::{address, in_web, state};

#[test]
fn proxies_forward_connections_without_the_daemon() -> Result<()> {
    let rack = Rack::new("proxies", Flavour::Ours, 2)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let [owner, outside] = &rack.hosts[..] else { anyhow::bail!("there are two") };
    owner.lxc(&["launch", "demo:busybox", "web", "--target", &owner.name])?;
    address(owner, "web")?;
    let add = |name: &str, listen: &str, connect: &str, options: &[&str]| {
        let listen = format!("listen={listen}");
        let connect = format!("connect={connect}");
        let words = ["config", "device", "add", "web", name, "proxy", &listen, &connect];
        outside.lxc(&[&words, options].concat())
    };
    add("ports", "tcp:0.0.0.0:8080-8081", "tcp:127.0.0.1:80", &[])?;
    add("file", "unix:/run/web.socket", "tcp:127.0.0.1:80", &["mode=0600", "uid=7"])?;
    add("lxd", "unix:/tmp/lxd", "unix:/run/lxd/unix.socket", &["bind=instance"])?;
    add("names", "udp:127.0.0.1:53", "udp:10.158.0.1:53", &["bind=instance"])?;
    add("header", "tcp:10.0.0.1:8082", "tcp:127.0.0.1:81", &["proxy_protocol=true"])?;
    let taken = add("taken", "tcp:127.0.0.1:8080", "tcp:127.0.0.1:80", &[]);
    let taken = taken.err().map_or(String::new(), |error| format!("{error:#}"));
    ensure!(taken.contains("Failed to listen on tcp:127.0.0.1:8080: Address already"), "{taken}");

    serve(owner)?;
    check(owner, outside)?;
    in_web(owner, "nc -l -p 81 >/tmp/seen 2>/dev/null </dev/null &")?;
    outside.sh("until echo text | busybox nc -w 1 10.0.0.1 8082; do sleep 0.1; done")?;
    wait_until("the header arrives", LIMIT, || {
        let seen = in_web(owner, "cat /tmp/seen").ok()?;
        seen.starts_with("PROXY TCP4 10.0.0.2 10.0.0.1 ").then_some(())
    })?;

    cluster.daemons.remove(0).kill()?;
    check(owner, outside)?;
    cluster.daemons.insert(0, Daemon::start_ready(owner)?);
    check(owner, outside)?;
    check_daemon(owner)?;
    let before = state(owner, "web")?["pid"].clone();
    in_web(owner, "reboot -f &")?;
    wait_until("the container restarts", LIMIT, || {
        let pid = state(owner, "web").ok()?["pid"].clone();
        (pid != before && pid != 0).then_some(())
    })?;
    serve(owner)?;
    check(owner, outside)?;
    owner.lxc(&["config", "device", "remove", "web", "file"])?;
    refused(owner.sh("ls /run/web.socket"), "No such file")?;
    owner.lxc(&["stop", "web"])?;
    unanswered(outside.sh("curl -s http://10.0.0.1:8080/"))?;
    ensure!(!owner.sh("cat /proc/[0-9]*/cmdline | tr '\\0' ' '")?.contains("forkproxy"));
    rack.finish()
}

/// Starts a web server in the instance.
fn serve(host: &Host) -> Result<()> {
    in_web(host, "echo hello >/tmp/index.html; httpd -p 80 -h /tmp").map(drop)
}

/// Checks connections through the proxies.
fn check(owner: &Host, outside: &Host) -> Result<()> {
    for port in [8080, 8081] {
        let answer = outside.sh(&format!("curl -sS http://10.0.0.1:{port}/"))?;
        ensure!(answer == "hello\n", "{port}: {answer}");
    }
    ensure!(owner.sh("curl -sS --unix-socket /run/web.socket http://web/")? == "hello\n");
    ensure!(owner.sh("stat -c '%a %u' /run/web.socket")? == "600 7\n");
    Ok(())
}

/// Checks that the instance reaches the bridge's DNS server, and the daemon through a socket.
fn check_daemon(owner: &Host) -> Result<()> {
    in_web(owner, "nslookup web.lxd 127.0.0.1")?;
    let root = format!("/proc/{}/root", state(owner, "web")?["pid"]);
    let answer = owner.sh(&format!("curl -sS --unix-socket {root}/tmp/lxd http://lxd/1.0"))?;
    ensure!(answer.contains("api_version"), "{answer}");
    Ok(())
}

/// With NAT, the firewall forwards connections, and the instance sees the address of the client.
#[test]
fn nat_proxies_keep_the_address_of_the_client() -> Result<()> {
    let rack = Rack::new("proxies-nat", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let [owner, outside] = &rack.hosts[..] else { anyhow::bail!("there are two") };
    owner.lxc(&["init", "demo:busybox", "web", "--target", &owner.name])?;
    let proxy = [
        "config",
        "device",
        "add",
        "web",
        "nat",
        "proxy",
        "listen=tcp:10.0.0.1:8080",
        "connect=tcp:10.158.0.99:80",
        "nat=true",
    ];
    let refused = owner.lxc(&proxy).err().map_or(String::new(), |error| format!("{error:#}"));
    let reason = "Connect IP \"10.158.0.99\" must be one of the instance's static IPv4 addresses";
    ensure!(refused.contains(reason), "{refused}");
    owner.lxc(&["config", "device", "override", "web", "eth0", "ipv4.address=10.158.0.99"])?;
    owner.lxc(&proxy)?;
    owner.lxc(&["start", "web"])?;
    ensure!(address(owner, "web")? == "10.158.0.99");
    in_web(
        owner,
        "echo hello >/tmp/index.html; httpd -f -vv -p 80 -h /tmp </dev/null >/dev/null 2>/tmp/log &",
    )?;
    for host in [outside, owner] {
        let answer = host.sh("curl -sS --retry 9 --retry-connrefused http://10.0.0.1:8080/")?;
        ensure!(answer == "hello\n", "{answer}");
    }
    let log = in_web(owner, "cat /tmp/log")?;
    ensure!(log.contains("10.0.0.2"), "{log}");
    owner.lxc(&["stop", "web"])?;
    wait_until("the rules are gone", LIMIT, || {
        let rules = owner.sh("nft list ruleset").ok()?;
        (!rules.contains("lxd_instance")).then_some(())
    })?;
    rack.finish()
}
