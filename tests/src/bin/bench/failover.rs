//! Protected containers: the outage after a power loss, and the cost while they are idle.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use tests::{
    api::Api,
    failover::{
        Driver, Site,
        protection::{LIMIT, Protection},
    },
    flavour::Flavour,
    host::Host,
    wait::{wait_until, wait_until_with_interval},
};

use crate::{meter::cpu_of_host, report::Report, rows::Row};

const SERVICE: &str = "echo hello >/tmp/index.html; httpd -p 80 -h /tmp";
/// The timeout of a request to a container, and the pause before the next one.
const PROBE: Duration = Duration::from_millis(50);
/// The default of `replicas.interval`, in which each idle container has one round.
const INTERVAL: Duration = Duration::from_secs(60);

pub(crate) fn run(report: &mut Report) -> Result<()> {
    for count in report.sizes(&[Row::ProtectedOutage]) {
        report.add_at(Flavour::Ours, Row::ProtectedOutage, count, Some(outage(count)?));
    }
    for count in report.sizes(&[Row::ProtectedIdle]) {
        report.add_at(Flavour::Ours, Row::ProtectedIdle, count, Some(idle(count)?));
    }
    Ok(())
}

/// Returns the seconds from the power loss of node1 until all its containers answer node2 again.
fn outage(count: u32) -> Result<f64> {
    let mut site = protect("bench-outage", count)?;
    let services = wait_until("all containers have an address", LIMIT, || {
        let list = site.host(0).lxc(&["list", "--format", "csv", "--columns", "4"]).ok()?;
        let service = |line: &str| format!("{}:80", line.split(' ').next()?).parse().ok();
        let services: Vec<SocketAddr> = list.lines().filter_map(service).collect();
        (services.len() == count as usize).then_some(services)
    })?;
    wait_answers(site.host(1), &services)?;
    let begin = Instant::now();
    site.power_off(0)?;
    wait_answers(site.host(1), &services)?;
    let seconds = begin.elapsed().as_secs_f64();
    site.rack.finish()?;
    Ok(seconds)
}

/// Returns the CPU time of all processes of the three hosts during one interval, in percent of one core.
fn idle(count: u32) -> Result<f64> {
    let site = protect("bench-idle", count)?;
    // A container's first rounds still send the files that it has written during its boot.
    wait_until_with_interval("no container has changes", 5 * INTERVAL, INTERVAL / 12, || {
        let metrics = Api::of(site.host(0)).text("/1.0/metrics").ok()?;
        let rounds = metrics.lines().filter(|line| line.starts_with("lxd_replica_round_bytes{"));
        (rounds.filter(|line| line.ends_with(" 0")).count() == count as usize).then_some(())
    })?;
    let cpu = || site.rack.hosts.iter().map(cpu_of_host).sum::<Result<f64>>();
    let (before, begin) = (cpu()?, Instant::now());
    wait_until("the interval ends", 2 * INTERVAL, || (begin.elapsed() >= INTERVAL).then_some(()))?;
    let percent = 100.0 * (cpu()? - before) / begin.elapsed().as_secs_f64();
    site.rack.finish()?;
    Ok(percent)
}

/// Forms a cluster whose first member runs `count` web servers, each with a replica.
fn protect(name: &str, count: u32) -> Result<Site> {
    let site = Site::form(name, 3, Driver::Btrfs)?;
    let owner = site.host(0);
    site.create(0, "web1", SERVICE)?;
    owner.sh(&format!(
        "set -e; seq 2 {count} | xargs -r -P8 -I{{}} lxc copy --quiet web1 web{{}} --target node1
        seq {count} | xargs -P8 -I{{}} lxc start web{{}}; lxc profile set default replicas.count=1"
    ))?;
    wait_until("all containers are guarded", LIMIT, || {
        let guarded = Protection::all(owner).ok()?.iter().filter(|found| found.guarded).count();
        (guarded == count as usize).then_some(())
    })?;
    Ok(site)
}

fn wait_answers(client: &Host, services: &[SocketAddr]) -> Result<()> {
    client.namespace().enter_network(|| {
        services.iter().try_for_each(|service| {
            wait_until_with_interval("a container answers", LIMIT, PROBE, || get(service).ok())
        })
    })
}

fn get(service: &SocketAddr) -> Result<()> {
    let mut stream = TcpStream::connect_timeout(service, PROBE)?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    response.ends_with("hello\n").then_some(()).context("the page is missing")
}
