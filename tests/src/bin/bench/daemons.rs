//! A cluster with many daemons on this machine.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use reqwest::Method;
use tests::{api::Api, cluster, daemon::Daemon, flavour::Flavour, host::Host, rack::Rack};

use crate::{
    growth::join,
    load, meter,
    report::Report,
    round::time_command,
    rows::{DAEMONS, Row},
};

const ROWS: &[Row] = &[
    Row::DaemonsJoin,
    Row::DaemonsList,
    Row::DaemonsCreate,
    Row::DaemonsIdleCpu,
    Row::DaemonsFailover,
];
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
const LISTS: u32 = 10;
const CLIENTS: u32 = 16;
/// Number of members in a trial, of which one does not vote.
const TRIAL_MEMBERS: u32 = 4;

/// Joins all members concurrently and measures the cluster. Failures are shown in the table.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(ROWS) {
        return Ok(());
    }
    let members = u8::try_from(if report.is_trial() { TRIAL_MEMBERS } else { DAEMONS })?;
    let mut rack = Rack::new(&format!("bench-daemons-{}", flavour.name()), flavour, members)?;
    rack.expect_error("");
    if let Err(error) = measure(&rack, flavour, report) {
        // LXD's members join one by one.
        let rows = if flavour == Flavour::Debian { &ROWS[1..] } else { ROWS };
        report.fail(flavour, rows, DAEMONS, &error);
    }
    rack.finish()
}

fn measure(rack: &Rack, flavour: Flavour, report: &mut Report) -> Result<()> {
    let daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>();
    let mut daemons = daemons?;
    cluster::bootstrap(&rack.hosts[0])?;
    join_all(rack, flavour, report)?;
    cluster::wait_online(&rack.hosts[0], rack.hosts.len())?;
    if report.includes(&[Row::DaemonsIdleCpu]) {
        let idle = meter::idle_leader(rack, &daemons, report)?;
        report.add_at(flavour, Row::DaemonsIdleCpu, DAEMONS, Some(idle.cpu));
    }
    let creates = report.includes(&[Row::DaemonsCreate]);
    let mut add = |row, value| report.add_at(flavour, row, DAEMONS, Some(value));
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let host = &rack.hosts[leader];
    for _ in 0..LISTS {
        let mut list = host.client(flavour, &["cluster", "list"])?;
        add(Row::DaemonsList, time_command(host, &mut list, "")?);
    }
    if creates {
        add(Row::DaemonsCreate, load::rate(&Api::of(host), CLIENTS, &Method::POST, 0)?);
    }
    let writer = Api::of(&rack.hosts[(leader + 1) % rack.hosts.len()]);
    let victim = daemons.remove(leader);
    add(Row::DaemonsFailover, load::gap(&writer, "failover", || victim.kill())?.ms);
    Ok(())
}

/// Joins all members concurrently, and then retries the failed ones one by one. With LXD, all members join one by one,
/// because a member whose join has failed cannot join again.
fn join_all(rack: &Rack, flavour: Flavour, report: &mut Report) -> Result<()> {
    let (first, others) = rack.hosts.split_first().context("there are many hosts")?;
    if flavour == Flavour::Debian {
        return others.iter().try_for_each(|host| join_one(first, host));
    }
    let begin = Instant::now();
    let joined: Vec<_> = thread::scope(|scope| {
        let join = |host| scope.spawn(move || join(first, host, JOIN_TIMEOUT));
        let joining: Vec<_> = others.iter().map(join).collect();
        joining.into_iter().map(|thread| thread.join().expect("no panic in a join")).collect()
    });
    let took = begin.elapsed().as_secs_f64() * 1000.0;
    let failed = others.iter().zip(&joined).filter(|(_, joined)| !matches!(joined, Ok(Some(_))));
    let failed: Vec<_> = failed.map(|(host, _)| host).collect();
    report.add_at(flavour, Row::DaemonsJoin, DAEMONS, failed.is_empty().then_some(took));
    for host in failed {
        // The token may have been used.
        let _ = first.lxc(&["cluster", "revoke-token", &host.name]);
        join_one(first, host)?;
    }
    Ok(())
}

fn join_one(first: &Host, host: &Host) -> Result<()> {
    join(first, host, JOIN_TIMEOUT)?.with_context(|| format!("{} cannot join", host.name)).map(drop)
}
