//! Firewalls of other programs. `tests/run install-firewalls` repeats this with Docker, ufw and firewalld themselves.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::{
    api::Api,
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    tasks::run_task,
    wait::wait_until,
};

use crate::commands::unanswered;
use crate::instances;

/// The policy and the chain that Docker adds, with the module `br_netfilter`.
const DOCKER: &str = "for tool in iptables-VARIANT ip6tables-VARIANT; do
    $tool -N DOCKER-USER; $tool -A FORWARD -j DOCKER-USER; $tool -P FORWARD DROP
done
for key in /proc/sys/net/bridge/bridge-nf-call-ip*; do echo 1 >$key; done";

/// A firewall that only admits the API, and the responses to the host.
const NFTABLES: &str = "nft 'table inet own {
    chain in { type filter hook input priority 0; policy drop
        ct state vmap { established : accept, invalid : drop }; iif lo accept; tcp dport { 22, 8443 } accept; }
    chain on { type filter hook forward priority 0; policy drop; }
}'";

#[test]
fn the_command_for_docker_connects_instances() -> Result<()> {
    let rack = Rack::new("firewall-docker", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];
    rack.serve_images()?;
    host.lxc(&["network", "set", "lxdbr0", "ipv6.address=fd42::1/64"])?;
    host.sh("ip route add default via 10.0.0.250")?;
    host.sh("lxc launch demo:busybox a && lxc launch demo:busybox b")?;
    instances::address(host, "a")?;
    let other = instances::address(host, "b")?;
    for variant in ["nft", "legacy"] {
        host.sh(&DOCKER.replace("VARIANT", variant))?;
        let (problem, commands) = advice(host)?;
        let text =
            "Docker blocks outgoing traffic and traffic between instances in the network lxdbr0";
        ensure!(problem.contains(text), "{problem}");
        ensure!(commands.contains(&format!("ip6tables-{variant} -I DOCKER-USER")), "{commands}");
        unanswered(ping(host, "a", &other))?;
        apply(host, &commands)?;
        for target in [&*other, "10.0.0.250", "-6 b.lxd"] {
            wait_until(target, LIMIT, || ping(host, "a", target).ok())?;
        }
    }
    rack.finish()
}

#[test]
fn the_commands_for_nftables_open_dhcp_and_the_tunnel() -> Result<()> {
    let rack = Rack::new("firewall-nftables", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[1];
    rack.serve_images()?;
    host.sh(NFTABLES)?;
    host.sh(
        "lxc launch demo:busybox a --target node1 && lxc launch demo:busybox b --target node2",
    )?;
    let (problems, commands) = advice(host)?;
    for text in [
        "on node2: The nftables table \"inet own\" blocks DHCP",
        "blocks port 4789/udp",
        "no packets from node1 reach node2",
    ] {
        ensure!(problems.contains(text), "{problems}");
    }
    apply(host, &commands)?;
    let other = instances::address(host, "b")?;
    wait_until("an instance reaches the other member", LIMIT, || ping(host, "a", &other).ok())?;
    rack.finish()
}

#[test]
fn init_reports_closed_ports_also_after_a_failed_join() -> Result<()> {
    let rack = Rack::new("firewall-init", Flavour::Ours, 2)?;
    let first = &rack.hosts[0];
    let second = &rack.hosts[1];
    let _daemons = [Daemon::start_ready(first)?, Daemon::start_ready(second)?];
    let init = |host: &Host, preseed: &str| {
        let output = host.capture(host.command("lxd")?.args(["init", "--preseed"]), preseed)?;
        anyhow::Ok((output.status.success(), String::from_utf8(output.stderr)?))
    };
    let fix = |host: &Host, notices: &str| {
        let mut commands = notices.lines().filter_map(|line| line.split_once("Run as root: "));
        commands.try_for_each(|(_, commands)| host.sh(commands).map(drop))
    };
    first.sh("iptables-legacy -P INPUT DROP && iptables-legacy -A INPUT -i lo -j ACCEPT")?;
    let (_, notices) = init(first, &cluster::bootstrap_preseed("node1", &first.endpoint()))?;
    for text in ["port 8443/tcp and port 4789/udp between", "DHCP and DNS in the network lxdbr0"] {
        ensure!(notices.contains(&format!("Warning: iptables-legacy blocks {text}")), "{notices}");
    }
    fix(first, &notices)?;
    first.sh("iptables-legacy -A INPUT -m state --state ESTABLISHED -j ACCEPT")?;

    second.sh("iptables-nft -A INPUT -p tcp --dport 8443 -j REJECT --reject-with tcp-reset")?;
    let preseed = cluster::join_preseed(&second.endpoint(), &cluster::token(first, "node2")?);
    let (has_joined, notices) = init(second, &preseed)?;
    ensure!(!has_joined && notices.contains("iptables-nft blocks port 8443/tcp"), "{notices}");
    fix(second, &notices)?;
    let (has_joined, notices) = init(second, &preseed)?;
    ensure!(has_joined && !notices.contains("Warning"), "{notices}");
    rack.finish()
}

/// Waits until `lxc cluster doctor` has commands for this host. Returns all problems, and these commands.
pub(crate) fn advice(host: &Host) -> Result<(String, String)> {
    let prefix = format!("On {}: ", host.name);
    let findings = wait_until("doctor reports a problem", LIMIT, || {
        run_task(host, "warnings").ok()?;
        let report = host.sh("! lxc cluster doctor --format json").ok()?;

        // The doctor finds lost packets at once, but only some runs of the task check the firewalls.
        serde_json::from_str::<Vec<Value>>(&report).ok().filter(|_| report.contains(&prefix))
    })?;
    let mut problems = Vec::new();
    let mut commands = Vec::new();
    for finding in findings.iter().filter(|finding| finding["code"] != "backup-missing") {
        let problem = finding["problem"].as_str().unwrap_or_default();
        problems.push(problem);
        // Lost test packets do not reveal which firewall drops them.
        if problem.contains("no packets from") {
            continue;
        }

        let solution = finding["solution"].as_str().unwrap_or_default();
        let own = solution.strip_prefix(&prefix);
        commands.push(own.with_context(|| finding.to_string())?);
    }
    Ok((problems.join("\n"), commands.join(" && ")))
}

/// Runs commands, and checks that they resolve all important warnings.
pub(crate) fn apply(host: &Host, commands: &str) -> Result<()> {
    host.sh(commands)?;
    run_task(host, "warnings")?;
    let warnings = Api::of(host).get("/1.0/warnings?recursion=1")?;
    let is_open =
        |warning: &Value| warning["severity"] == "high" && warning["status"] != "resolved";
    ensure!(!warnings.as_array().context("a list")?.iter().any(is_open), "{warnings}");
    Ok(())
}

fn ping(host: &Host, instance: &str, target: &str) -> Result<String> {
    host.sh(&format!("lxc exec {instance} -- ping -c 1 -W 1 {target}"))
}
