//! The benchmark: compares our daemon and client with Debian's in the same run, on simulated hosts.

mod busy;
mod daemons;
mod failover;
mod growth;
mod instances;
mod load;
mod mesh;
mod meter;
mod objects;
mod offsite;
mod ovn;
mod replicas;
mod replication;
mod report;
mod round;
mod rows;
mod spread;
mod start;
mod tls;
mod tree;

use std::{fs, path::PathBuf, time::Instant};

use anyhow::{Context, Result};
use clap::Parser;
use tests::flavour::Flavour;

use report::Report;
use rows::{Row, When};

/// Measure our daemon and client, and Debian's if they are installed
#[derive(Parser)]
struct Arguments {
    /// Number of rounds, each with a new cluster; the table shows medians
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Skip rows that take seconds: writes and changes of the leader
    #[arg(long)]
    quick: bool,
    /// Add rows for many profiles, members, replicas, writes, protected containers and backups
    #[arg(long)]
    growth: bool,
    /// Add rows for a cluster on busy cores, measured for this time
    #[arg(long, value_name = "SECONDS")]
    busy: Option<u64>,
    /// Measure only rows whose name contains one of these comma-separated parts; an unknown part lists
    /// all names
    #[arg(long, value_name = "PARTS")]
    only: Option<String>,
    /// Measure only this implementation: ours or debian
    #[arg(long)]
    flavour: Option<String>,
    /// Also write all measured values to this file, as JSON
    #[arg(long)]
    json: Option<PathBuf>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let mut report = Report::of(arguments.only.as_deref(), |when| match when {
        When::Always => true,
        When::Long => !arguments.quick,
        When::Growth => arguments.growth,
        When::Busy => arguments.busy.is_some(),
    })?;
    let chosen = |flavour: &Flavour| match &arguments.flavour {
        Some(name) => flavour.name() == name,
        None => flavour.program("lxd").is_ok(),
    };
    let flavours: Vec<_> = [Flavour::Debian, Flavour::Ours].into_iter().filter(chosen).collect();
    let measured = measure(&arguments, &flavours, &mut report);
    // Values that were measured before a failure are reported, too.
    write_report(&arguments, &report)?;
    measured
}

fn measure(arguments: &Arguments, flavours: &[Flavour], report: &mut Report) -> Result<()> {
    let rounds =
        if report.includes_any(&[When::Always, When::Long]) { arguments.rounds } else { 0 };
    for number in 1..=rounds {
        for flavour in flavours {
            part(&format!("round {number} of {rounds}"), *flavour, || {
                round::run(*flavour, report)?;
                round::by_password(*flavour, report)?;
                instances::run(*flavour, report)?;
                objects::run(*flavour, report)?;
                ovn::run(*flavour, report)
            })?;
        }
        if flavours.contains(&Flavour::Ours) {
            part("traffic", Flavour::Ours, || mesh::run(report))?;
        }
    }
    for flavour in flavours {
        round::sizes(*flavour, report)?;
    }
    if report.includes_any(&[When::Growth]) {
        for flavour in flavours {
            part("8,100 writes", *flavour, || growth::written(*flavour, report))?;
            part("profiles", *flavour, || growth::profiles(*flavour, report))?;
            part("many daemons", *flavour, || daemons::run(*flavour, report))?;
            part("many pools and networks", *flavour, || objects::lists(*flavour, report))?;
            part("many instances", *flavour, || spread::run(*flavour, report))?;
        }
        if flavours.contains(&Flavour::Ours) {
            part("start with many networks", Flavour::Ours, || start::networks(report))?;
            part("many replicas", Flavour::Ours, || replicas::run(report))?;
            part("protected containers", Flavour::Ours, || failover::run(report))?;
            part("rounds of replicas", Flavour::Ours, || replication::run(report))?;
            part("off-site backups", Flavour::Ours, || offsite::run(report))?;
        }
        if flavours.contains(&Flavour::Debian) {
            part("exports", Flavour::Debian, || offsite::export(report))?;
        }
    }
    match arguments
        .busy
        .filter(|_| report.includes(&[Row::BusyLeaders, Row::BusyP50, Row::BusyP99]))
    {
        Some(seconds) => part("busy cores", Flavour::Ours, || busy::run(seconds, report)),
        None => Ok(()),
    }
}

/// Measures a part of the benchmark and prints its duration.
#[allow(clippy::print_stderr, reason = "shows the progress of a benchmark that takes minutes")]
fn part(name: &str, flavour: Flavour, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let begin = Instant::now();
    work().with_context(|| format!("measure {}: {name}", flavour.name()))?;
    eprintln!("{name}, {}: {:.0} s", flavour.name(), begin.elapsed().as_secs_f64());
    Ok(())
}

#[allow(clippy::print_stdout, reason = "the output is the result of this program")]
fn write_report(arguments: &Arguments, report: &Report) -> Result<()> {
    println!("{}", report.markdown());
    if let Some(path) = &arguments.json {
        let json = serde_json::to_vec_pretty(report).context("encode the values")?;
        fs::write(path, json).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}
