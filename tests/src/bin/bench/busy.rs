//! Stability of the leader while all cores are busy.

use std::{
    process::Child,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use reqwest::Method;
use tests::{
    api::{Api, block_on},
    cluster::{self, Cluster},
    flavour::Flavour,
    host::Host,
    program,
    rack::Rack,
};

use crate::{load, report::Report, rows::Row};

const PROCESSES_PER_CORE: usize = 2;
const LEADERS: &str = "lxd_database_leaders_total ";

/// Keeps all cores busy for this time while a client writes to the leader.
pub(crate) fn run(flavour: Flavour, seconds: u64, report: &mut Report) -> Result<()> {
    if !report.includes(&[Row::BusyLeaders, Row::BusyP50, Row::BusyP99]) {
        return Ok(());
    }
    let rack = Rack::new("bench-busy", flavour, 3)?;
    let cluster = Cluster::form(&rack)?;
    let leader = cluster::leader(&rack, &rack.hosts[0])?;
    let api = Api::of(&rack.hosts[leader]);
    block_on(load::write(&api, Method::POST, "busy".to_owned()))?;
    let before = rack.hosts.iter().map(leaders).collect::<Result<Vec<_>>>()?;
    let mut processes = BusyProcesses::start(seconds)?;
    let begin = Instant::now();
    let limit = Duration::from_secs(seconds);
    let mut times = Vec::new();
    while begin.elapsed() < limit {
        let begin = Instant::now();
        block_on(load::write(&api, Method::PUT, "busy".to_owned()))?;
        times.push(begin.elapsed().as_secs_f64() * 1000.0);
    }
    processes.end()?;
    times.sort_by(f64::total_cmp);
    for (row, percent) in [(Row::BusyP50, 50), (Row::BusyP99, 99)] {
        let index = (times.len() * percent / 100).min(times.len().saturating_sub(1));
        report.add(flavour, row, *times.get(index).context("no write succeeded")?);
    }
    let after = rack.hosts.iter().map(leaders).collect::<Result<Vec<_>>>()?;
    let changes = before.iter().zip(&after).map(|(before, after)| after - before);
    report.add(flavour, Row::BusyLeaders, changes.fold(0.0, f64::max));
    drop(cluster);
    rack.finish()
}

/// Returns the number of leaders since the daemon of the host was started.
fn leaders(host: &Host) -> Result<f64> {
    let text = Api::of(host).text("/1.0/metrics")?;
    let line = text.lines().find_map(|line| line.strip_prefix(LEADERS));
    line.context("find the number of leaders")?.parse().context("parse the number of leaders")
}

/// Processes that only consume CPU time. They end soon after the measurement, even if the benchmark is killed.
struct BusyProcesses(Vec<Child>);

impl BusyProcesses {
    fn start(seconds: u64) -> Result<Self> {
        let count =
            PROCESSES_PER_CORE * thread::available_parallelism().context("count cores")?.get();
        let limit = (seconds + 10).to_string();
        let start = |_| {
            let mut command = program::command("/usr/bin/timeout");
            command.args([&limit, "/bin/sh", "-c", "while :; do :; done"]);
            command.spawn().context("start a busy process")
        };
        (0..count).map(start).collect::<Result<_>>().map(Self)
    }

    fn end(&mut self) -> Result<()> {
        for mut child in self.0.drain(..) {
            // timeout(1) forwards SIGTERM to its child.
            nix::sys::signal::kill(
                tests::namespace::pid(child.id()),
                nix::sys::signal::Signal::SIGTERM,
            )?;
            child.wait().context("wait for a busy process")?;
        }
        Ok(())
    }
}
