//! A round of the benchmark, which forms a cluster of three members, uses it and stops its leader in several ways.

use std::{
    fs,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use reqwest::Method;
use serde_json::json;
use tests::{
    api::Api,
    cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    program,
    rack::Rack,
    wait::wait_until_with_interval,
};

use crate::{
    load,
    meter::{self, mebibytes, memory},
    report::Report,
    rows::Row,
    tls,
};

pub(crate) const PAUSE: Duration = Duration::from_micros(500);
/// Number of runs of each short command in a round.
const TIMES: u32 = 10;
/// Number of samples of a new cluster, a restart and a rate of writes in a round.
const REPEATS: u32 = 3;
/// The rows of a cluster that is being formed.
const FORMING: &[Row] = &[
    Row::ColdApi,
    Row::ColdReady,
    Row::Bootstrap,
    Row::JoinSecond,
    Row::JoinThird,
    Row::MemoryIdle,
];
/// The rows of a cluster that exists.
const USING: &[Row] = &[
    Row::IdleCpu,
    Row::IdleNetwork,
    Row::Token,
    Row::List,
    Row::GetLeader,
    Row::GetOther,
    Row::Tls,
    Row::TlsLeader,
    Row::TlsOther,
    Row::RestartApi,
    Row::RestartReady,
    Row::RestartOnline,
    Row::Create1,
    Row::Create16,
    Row::Update1,
    Row::Update16,
    Row::Cut,
    Row::CutErrors,
    Row::Stop,
    Row::StopErrors,
    Row::Failover,
    Row::FailoverErrors,
];

/// Measures one round.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if report.includes(FORMING) {
        for _ in 1..report.scaled(REPEATS) {
            form(flavour, report)?.0.finish()?;
        }
    } else if !report.includes(USING) {
        return Ok(());
    }
    let (rack, mut daemons) = form(flavour, report)?;
    if report.includes(&[Row::IdleCpu, Row::IdleNetwork]) {
        idle(&rack, &daemons, report)?;
    }
    if report.includes(&[Row::Token, Row::List]) {
        commands(&rack.hosts[0], report)?;
    }
    if report.includes(&[Row::GetLeader, Row::GetOther, Row::Tls]) {
        requests(&rack, report)?;
    }
    if report.includes(&[Row::TlsLeader, Row::TlsOther]) {
        connections(&rack, report)?;
    }
    if report.includes(&[Row::RestartApi, Row::RestartReady]) {
        for _ in 0..report.scaled(REPEATS) {
            daemons.pop().context("three were started")?.stop()?;
            daemons.push(start(&rack.hosts[2], [Row::RestartApi, Row::RestartReady], report)?);
            cluster::wait_online(&rack.hosts[0], 3)?;
        }
    }
    writes(&rack, report)?;
    if report.includes(&[Row::RestartOnline]) {
        offline(&rack, &mut daemons, report)?;
    }
    if report.includes(&[Row::Cut, Row::CutErrors]) {
        cut(&rack, report)?;
    }
    if report.includes(&[Row::Stop, Row::StopErrors]) {
        stop(&rack, &mut daemons, report)?;
    }
    if report.includes(&[Row::Failover, Row::FailoverErrors]) {
        failover(&rack, daemons, report)?;
    }
    rack.finish()
}

/// Measures a join by trust password, which is verified with a slow hash, and the removal of the member.
pub(crate) fn by_password(flavour: Flavour, report: &mut Report) -> Result<()> {
    if !report.includes(&[Row::JoinPassword, Row::Remove]) {
        return Ok(());
    }
    (0..report.scaled(REPEATS)).try_for_each(|_| join_and_remove(flavour, report))
}

fn join_and_remove(flavour: Flavour, report: &mut Report) -> Result<()> {
    let mut rack = Rack::new(&format!("bench-password-{}", flavour.name()), flavour, 2)?;
    rack.expect_error("");
    let [first, second] = &rack.hosts[..] else { bail!("two hosts are used") };
    let _daemons = (Daemon::start_ready(first)?, Daemon::start_ready(second)?);
    cluster::bootstrap(first)?;
    let certificate = Api::of(first).get("/1.0")?["environment"]["certificate"].clone();
    let join = json!({"cluster": {
        "enabled": true,
        "server_name": second.name,
        "server_address": second.endpoint(),
        "cluster_address": first.endpoint(),
        "cluster_certificate": certificate,
        "cluster_password": "sekret",
        "member_config": [cluster::source()],
    }});
    init(second, &join.to_string(), Row::JoinPassword, report)?;
    cluster::wait_online(first, 2)?;
    let mut remove = first.client(flavour, &["cluster", "remove", &second.name])?;
    report.add(flavour, Row::Remove, time_command(first, &mut remove, "")?);
    rack.finish()
}

/// Measures the sizes of the programs.
pub(crate) fn sizes(flavour: Flavour, report: &mut Report) -> Result<()> {
    for (row, name) in [(Row::SizeLxd, "lxd"), (Row::SizeLxc, "lxc")] {
        let path = flavour.program(name)?;
        let size =
            fs::metadata(&path).with_context(|| format!("read the size of {}", path.display()))?;
        report.add(flavour, row, mebibytes(size.len()));
    }
    Ok(())
}

fn start(host: &Host, rows: [Row; 2], report: &mut Report) -> Result<Daemon> {
    let begin = Instant::now();
    let mut daemon = Daemon::start(host)?;
    let api = Api::of(host);
    wait_until_with_interval("the API answers", LIMIT, PAUSE, || api.get("/1.0").ok())?;
    report.add(host.flavour, rows[0], milliseconds(begin));
    host.lxd(&["waitready", "--timeout", "60"], "")?;
    report.add(host.flavour, rows[1], milliseconds(begin));
    daemon.wait_ready(host)?;
    Ok(daemon)
}

fn form(flavour: Flavour, report: &mut Report) -> Result<(Rack, Vec<Daemon>)> {
    let mut rack = Rack::new(&format!("bench-{}", flavour.name()), flavour, 3)?;
    rack.expect_error("");
    let mut daemons = Vec::new();
    for host in &rack.hosts {
        daemons.push(start(host, [Row::ColdApi, Row::ColdReady], report)?);
    }
    let [first, second, third] = &rack.hosts[..] else { bail!("three hosts are used") };
    let preseed = cluster::bootstrap_preseed(&first.name, &first.endpoint());
    init(first, &preseed, Row::Bootstrap, report)?;
    for (host, row) in [(second, Row::JoinSecond), (third, Row::JoinThird)] {
        let token = cluster::token(first, &host.name)?;
        init(host, &cluster::join_preseed(&host.endpoint(), &token), row, report)?;
    }
    cluster::wait_online(first, 3)?;
    for daemon in &daemons {
        report.add(flavour, Row::MemoryIdle, memory(daemon.id())?);
    }
    Ok((rack, daemons))
}

fn init(host: &Host, preseed: &str, row: Row, report: &mut Report) -> Result<()> {
    let mut command = host.command(host.flavour.program("lxd")?)?;
    command.args(["init", "--preseed"]);
    report.add(host.flavour, row, time_command(host, &mut command, preseed)?);
    Ok(())
}

fn commands(host: &Host, report: &mut Report) -> Result<()> {
    for number in 0..TIMES {
        let name = format!("guest{number}");
        let mut add = host.client(host.flavour, &["cluster", "add", &name])?;
        report.add(host.flavour, Row::Token, time_command(host, &mut add, "")?);
        let mut list = host.client(host.flavour, &["cluster", "list"])?;
        report.add(host.flavour, Row::List, time_command(host, &mut list, "")?);
        host.lxc(&["cluster", "revoke-token", &name])?;
    }
    Ok(())
}

fn requests(rack: &Rack, report: &mut Report) -> Result<()> {
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let other = &rack.hosts[(leader + 1) % 3];
    let leader = &rack.hosts[leader];
    for (host, row) in [(leader, Row::GetLeader), (other, Row::GetOther)] {
        for value in load::gets(&Api::of(host))? {
            report.add(host.flavour, row, value);
        }
    }
    for value in load::handshakes(other)? {
        report.add(other.flavour, Row::Tls, value);
    }
    Ok(())
}

fn idle(rack: &Rack, daemons: &[Daemon], report: &mut Report) -> Result<()> {
    let idle = meter::idle_leader(rack, daemons, report)?;
    report.add(rack.hosts[0].flavour, Row::IdleCpu, idle.cpu);
    report.add(rack.hosts[0].flavour, Row::IdleNetwork, idle.network);
    Ok(())
}

fn connections(rack: &Rack, report: &mut Report) -> Result<()> {
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let client = tls::Client::trusted(&rack.hosts[leader])?;
    for (index, row) in [(leader, Row::TlsLeader), ((leader + 1) % 3, Row::TlsOther)] {
        let host = &rack.hosts[index];
        report.add(host.flavour, row, client.rate(host)?);
    }
    Ok(())
}

fn writes(rack: &Rack, report: &mut Report) -> Result<()> {
    let host = &rack.hosts[cluster::leader(rack, &rack.hosts[0])?];
    let rows = [(1, Row::Create1, Row::Update1), (16, Row::Create16, Row::Update16)];
    for (clients, create, update) in rows {
        if !report.includes(&[create, update]) {
            continue;
        }
        // The updates change profiles that the first sample has created.
        for (row, method) in [(create, Method::POST), (update, Method::PUT)] {
            for sample in 0..report.scaled(REPEATS) {
                report.add(
                    host.flavour,
                    row,
                    load::rate(&Api::of(host), clients, &method, sample)?,
                );
            }
        }
    }
    Ok(())
}

/// Measures how long a member that was OFFLINE needs to be ONLINE again.
fn offline(rack: &Rack, daemons: &mut Vec<Daemon>, report: &mut Report) -> Result<()> {
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let observer = &rack.hosts[leader];
    let stopped = (leader + 1) % 3;
    let threshold = json!({"config": {"cluster.offline_threshold": "11"}});
    Api::of(observer).patch("/1.0", &threshold)?;
    daemons.remove(stopped).kill()?;
    let is = |status: &'static str| {
        move || {
            let members = cluster::members(observer).ok()?;
            let name = rack.hosts[stopped].name.as_str();
            let member = members.iter().find(|member| member["server_name"] == name)?;
            (member["status"] == status).then_some(())
        }
    };
    wait_until_with_interval("a stopped member is OFFLINE", LIMIT, PAUSE, is("Offline"))?;
    let begin = Instant::now();
    daemons.insert(stopped, Daemon::start(&rack.hosts[stopped])?);
    wait_until_with_interval("it is ONLINE again", LIMIT, PAUSE, is("Online"))?;
    report.add(observer.flavour, Row::RestartOnline, milliseconds(begin));
    daemons[stopped].wait_ready(&rack.hosts[stopped])
}

fn cut(rack: &Rack, report: &mut Report) -> Result<()> {
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let writer = &rack.hosts[(leader + 1) % 3];
    let gap = load::gap(&Api::of(writer), "cut", || rack.isolate(leader))?;
    report.add(writer.flavour, Row::Cut, gap.ms);
    report.add(writer.flavour, Row::CutErrors, f64::from(gap.errors));
    rack.restore_links()?;
    // The isolated member must have reconnected, too.
    rack.hosts.iter().try_for_each(|host| cluster::wait_online(host, 3))
}

fn stop(rack: &Rack, daemons: &mut Vec<Daemon>, report: &mut Report) -> Result<()> {
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let writer = &rack.hosts[(leader + 1) % 3];
    let leaving = daemons.remove(leader);
    let gap = load::longest_gap(&Api::of(writer), "stop", || leaving.stop().map(drop))?;
    report.add(writer.flavour, Row::Stop, gap.ms);
    report.add(writer.flavour, Row::StopErrors, f64::from(gap.errors));
    daemons.insert(leader, Daemon::start_ready(&rack.hosts[leader])?);
    cluster::wait_online(writer, 3)
}

fn failover(rack: &Rack, mut daemons: Vec<Daemon>, report: &mut Report) -> Result<()> {
    let leader = cluster::leader(rack, &rack.hosts[0])?;
    let writer = &rack.hosts[(leader + 1) % 3];
    let victim = daemons.remove(leader);
    let gap = load::gap(&Api::of(writer), "failover", || victim.kill())?;
    report.add(writer.flavour, Row::Failover, gap.ms);
    report.add(writer.flavour, Row::FailoverErrors, f64::from(gap.errors));
    Ok(())
}

/// Returns the duration of a program in ms.
pub(crate) fn time_command(host: &Host, command: &mut Command, input: &str) -> Result<f64> {
    host.namespace().enter(|| {
        let begin = Instant::now();
        program::stdout(command, input)?;
        Ok(milliseconds(begin))
    })
}

pub(crate) fn milliseconds(begin: Instant) -> f64 {
    begin.elapsed().as_secs_f64() * 1000.0
}
