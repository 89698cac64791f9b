//! Forwards, load balancers and ACLs of networks, checked with connections from another host.

use anyhow::{Result, ensure};
use tests::{
    cluster::{BRIDGE, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::unanswered;
use crate::instances::{address, in_web};

/// An address that both members have. The outside host has a route to one of them.
const LISTEN: &str = "192.0.2.5";

#[test]
fn forwards_reach_instances_through_any_member() -> Result<()> {
    let (rack, mut cluster) = rack("forwards")?;
    let [owner, other, outside] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let web = address(owner, "web")?;
    for host in [owner, other] {
        host.sh(&format!("ip address add {LISTEN}/32 dev lo"))?;
        forward(owner, &["create", BRIDGE, LISTEN, "--target", &host.name])?;
        let ports = ["port", "add", BRIDGE, LISTEN, "tcp", "8080-8081", &web, "80"];
        forward(owner, &[&ports[..], &["--target", &host.name]].concat())?;
    }
    for host in [owner, other] {
        for port in [8080, 8081] {
            ensure!(get(outside, host, port)? == "hello\n");
        }
        unanswered(get(outside, host, 80))?;
        ensure!(host.sh(&format!("curl -sS http://{LISTEN}:8080/"))? == "hello\n");
    }
    // The instance also reaches itself, and sees the addresses of clients that its member forwards.
    ensure!(in_web(owner, &format!("wget -q -O - http://{LISTEN}:8080/"))? == "hello\n");
    let log = in_web(owner, "cat /tmp/log")?;
    ensure!(log.contains("10.0.0.3"), "{log}");

    // With a default target, all other ports are forwarded, too.
    let set = ["set", BRIDGE, LISTEN, &format!("target_address={web}"), "--target", &owner.name];
    forward(other, &set)?;
    ensure!(get(outside, owner, 80)? == "hello\n");

    owner.lxc(&["stop", "web"])?;
    owner.lxc(&["move", "web", "--target", &other.name])?;
    owner.lxc(&["start", "web"])?;
    serve(other)?;
    for host in [owner, other] {
        wait_until("the moved instance responds", LIMIT, || get(outside, host, 8080).ok())?;
    }
    survives_kills(&mut cluster, [owner, other, outside])?;
    rack.finish()
}

/// Forwards work without a daemon, and are complete after a kill between their two steps.
fn survives_kills(cluster: &mut Cluster, [owner, other, outside]: [&Host; 3]) -> Result<()> {
    cluster.daemons.remove(0).kill()?;
    ensure!(get(outside, owner, 8080)? == "hello\n");
    let mut failing = Daemon::start_failing(owner, "forward: stored")?;
    let web = address(other, "web")?;
    let target = format!("target_address={web}");
    let create = ["network", "forward", "create", BRIDGE, "192.0.2.6", &target];
    ensure!(owner.lxc(&create).is_err(), "the failpoint was not reached");
    failing.wait_end()?;
    cluster.daemons.insert(0, Daemon::start_ready(owner)?);
    outside.sh("ip route replace 192.0.2.6 via 10.0.0.1")?;
    wait_until("the new forward works", LIMIT, || {
        outside.sh("curl -sS --max-time 2 http://192.0.2.6/").ok()
    })?;
    forward(other, &["delete", BRIDGE, LISTEN, "--target", &owner.name])?;
    unanswered(get(outside, owner, 8080))?;
    ensure!(get(outside, other, 8080)? == "hello\n");
    Ok(())
}

#[test]
fn acls_filter_the_traffic_of_all_members() -> Result<()> {
    let (rack, _cluster) = rack("acls")?;
    let [owner, other, outside] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let web = address(owner, "web")?;
    let reach = |via: &Host| {
        outside.sh(&format!("ip route replace {web} via {}", via.address))?;
        outside.sh(&format!("curl -sS --max-time 2 http://{web}/"))
    };
    let leaves = || in_web(owner, "ping -c 1 -W 1 10.0.0.3").is_ok();
    unanswered(reach(owner))?;
    ensure!(leaves());
    other.lxc(&["network", "set", BRIDGE, "ipv4.routing=true"])?;
    ensure!(reach(owner)? == "hello\n" && leaves());

    other.lxc(&["network", "acl", "create", "web"])?;
    other.lxc(&["network", "set", BRIDGE, "security.acls=web"])?;
    unanswered(reach(owner))?;
    ensure!(!leaves());
    // The network's own services are still available.
    in_web(owner, "nslookup web.lxd && udhcpc -n -q -i eth0 -s /etc/lease")?;
    let rule = |words: &[&str]| other.lxc(&[&["network", "acl", "rule"], words].concat());
    let source = format!("source=192.0.2.0/24,{}", outside.address);
    let http = ["add", "web", "ingress", "action=allow", "protocol=tcp", "destination_port=80"];
    rule(&[&http[..], &[&source]].concat())?;
    ensure!(reach(owner)? == "hello\n" && !leaves());
    rule(&["add", "web", "egress", "action=allow", "protocol=icmp4", "icmp_type=8"])?;
    ensure!(leaves());
    // Rules that drop packets come first.
    rule(&["add", "web", "ingress", "action=drop", "state=logged"])?;
    unanswered(reach(owner))?;
    rule(&["remove", "web", "ingress", "action=drop"])?;
    ensure!(reach(owner).is_ok());

    owner.sh("nft flush ruleset")?;
    // Not every run of the reconciliation checks the firewall.
    wait_until("the rules are restored", LIMIT, || {
        owner.sh("nft list ruleset").ok()?.contains("aclfwd").then_some(())
    })?;
    ensure!(reach(owner).is_ok());
    let used = owner.lxc(&["network", "acl", "delete", "web"]);
    ensure!(used.is_err_and(|error| format!("{error:#}").contains("an ACL that is in use")));
    owner.lxc(&["network", "unset", BRIDGE, "security.acls"])?;
    ensure!(leaves());
    rack.finish()
}

#[test]
fn load_balancers_use_the_healthy_instances_of_all_members() -> Result<()> {
    let (rack, _cluster) = rack("balancers")?;
    let [owner, other, outside] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    other.lxc(&["launch", "demo:busybox", "web2", "--target", &other.name])?;
    let balancer = |verb: &[&str], words: &[&str]| {
        let command = [&["network", "load-balancer"], verb, &[BRIDGE, LISTEN], words].concat();
        owner.lxc(&command)
    };
    let counts = ["healthcheck.failure_count=1", "healthcheck.success_count=1"];
    let times = ["healthcheck=true", "healthcheck.interval=1", "healthcheck.timeout=1"];
    balancer(&["create"], &[&counts[..], &times].concat())?;
    for name in ["web", "web2"] {
        balancer(&["backend", "add"], &[name, &address(owner, name)?, "80"])?;
    }
    balancer(&["port", "add"], &["tcp", "8080-8081", "web,web2"])?;
    let taken = owner.lxc(&["network", "forward", "create", BRIDGE, LISTEN]);
    ensure!(taken.is_err_and(|error| format!("{error:#}").contains("overlaps")));

    let second = "echo second >/tmp/index.html; httpd -p 80 -h /tmp";
    let start_second = || other.lxc(&["exec", "web2", "--", "sh", "-ec", second]);
    start_second()?;
    let responds = |member: &Host, page: &str| {
        let is_page = || (get(outside, member, 8081).ok()? == page).then_some(());
        wait_until("an instance responds", LIMIT, is_page)
    };
    for member in [owner, other] {
        responds(member, "hello\n")?;
        responds(member, "second\n")?;
    }
    other.lxc(&["stop", "web2", "--force"])?;
    for member in [owner, other] {
        wait_until("the stopped instance is offline", LIMIT, || {
            let shown = balancer(&["info"], &["--target", &member.name]).ok()?;
            (shown.matches("online").count() == 1 && shown.contains("tcp/80: offline"))
                .then_some(())
        })?;
        for _ in 0..10 {
            ensure!(get(outside, member, 8080)? == "hello\n");
        }
    }
    other.lxc(&["start", "web2"])?;
    start_second()?;
    responds(owner, "second\n")?;
    balancer(&["delete"], &[])?;
    unanswered(get(outside, owner, 8080))?;
    rack.finish()
}

/// Forms a cluster of two members, of which the first has the instance `web` with a web server, and adds another host.
fn rack(name: &str) -> Result<(Rack, Cluster)> {
    let mut rack = Rack::new(name, Flavour::Ours, 2)?;
    let cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    rack.add(Flavour::Ours)?;
    let owner = &rack.hosts[0];
    owner.lxc(&["launch", "demo:busybox", "web", "--target", &owner.name])?;
    address(owner, "web")?;
    serve(owner)?;
    Ok((rack, cluster))
}

/// Starts a web server in the instance.
fn serve(host: &Host) -> Result<()> {
    let server = "httpd -f -vv -p 80 -h /tmp </dev/null >/dev/null 2>/tmp/log &";
    in_web(host, &format!("echo hello >/tmp/index.html; {server}"))?;
    let is_ready = || in_web(host, "wget -q -O - http://127.0.0.1/").ok();
    wait_until("the web server is ready", LIMIT, is_ready).map(drop)
}

fn forward(member: &Host, words: &[&str]) -> Result<String> {
    member.lxc(&[&["network", "forward"], words].concat())
}

/// Requests the page from outside, through this member.
fn get(outside: &Host, member: &Host, port: u16) -> Result<String> {
    outside.sh(&format!("ip route replace {LISTEN} via {}", member.address))?;
    outside.sh(&format!("curl -sS --max-time 2 http://{LISTEN}:{port}/"))
}
