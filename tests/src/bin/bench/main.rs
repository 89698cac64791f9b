//! The benchmark: compares our daemon and client with Debian's, or with another build, on simulated hosts.

mod applications;
mod boundary;
mod busy;
mod churn;
mod daemons;
mod daily;
mod data;
mod failover;
mod floating;
mod growth;
mod ingress;
mod instances;
mod load;
mod machines;
mod mesh;
mod meter;
mod objects;
mod offsite;
mod output;
mod ovn;
mod parts;
mod replicas;
mod replication;
mod report;
mod round;
mod rows;
mod scale;
mod setup;
mod sites;
mod spread;
mod ssh;
mod start;
mod tls;
mod tree;

use std::{path::PathBuf, process::ExitCode};

use anyhow::{Context, Result};
use clap::Parser;
use tests::flavour::Flavour;

use output::summary;
use parts::Part;
use report::{Record, Report};
use rows::When;
use setup::Setup;

/// Exit status if a row is worse than with the build of `--against`.
const REGRESSION: u8 = 1;
/// Exit status if a measurement has failed, as for invalid arguments.
const FAILURE: u8 = 2;

/// Measure our daemon and client, and Debian's if they are installed
///
/// The exit status is 1 after a regression, and otherwise 2 if a measurement has failed.
#[derive(Parser)]
struct Arguments {
    /// Number of rounds, each with a new cluster; the tables show medians
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Skip the rows that take seconds, except for launches, `lxc exec`, and the memory and CPU time of the daemon
    #[arg(long)]
    quick: bool,
    /// Add the rows that take minutes: much data, many objects and members, replicas, backups and machines
    #[arg(long)]
    growth: bool,
    /// Add rows for a cluster on busy cores, measured for this time
    #[arg(long, value_name = "SECONDS")]
    busy: Option<u64>,
    /// Measure only rows whose name contains one of these comma-separated parts; an unknown part lists
    /// all names
    #[arg(long, value_name = "PARTS")]
    only: Option<String>,
    /// Measure or print only the rows of the manual, with a chart and without targets
    #[arg(long, conflicts_with_all = ["quick", "growth", "busy", "only", "against"])]
    summary: bool,
    /// Measure only this implementation
    #[arg(long, value_parser = ["ours", "debian"], conflicts_with = "against")]
    flavour: Option<String>,
    /// Compare with the `lxd` and `lxc` in this folder instead of LXD, and measure all rows in each round
    #[arg(long, value_name = "FOLDER")]
    against: Option<PathBuf>,
    /// Accept rows that are worse than the other build by this much, beyond the spread of the samples
    #[arg(long, value_name = "PERCENT", default_value_t = 10)]
    tolerance: u32,
    /// Check the benchmark itself with about a twentieth of the data
    #[arg(long)]
    trial: bool,
    /// Also write all measured values to this file as JSON, after each part
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Print the tables of a file that `--json` has written, instead of measuring
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    print: Option<PathBuf>,
}

#[allow(clippy::print_stderr, reason = "the error ends the program")]
fn main() -> ExitCode {
    run(&Arguments::parse()).unwrap_or_else(|error| {
        eprintln!("Error: {error:#}");
        FAILURE.into()
    })
}

#[allow(clippy::print_stdout, reason = "the output is the result of this program")]
fn run(arguments: &Arguments) -> Result<ExitCode> {
    let record = match &arguments.print {
        Some(path) => Record::read(path)?,
        None => measure(arguments)?,
    };

    let tolerance = f64::from(arguments.tolerance) / 100.0;
    let text = match arguments.summary {
        true => summary::markdown(&record),
        false => output::markdown(&record, tolerance),
    };
    println!("{}", text.trim_end());

    if output::has_regression(&record, tolerance) {
        return Ok(REGRESSION.into());
    }
    Ok(if record.has_failed() { FAILURE.into() } else { ExitCode::SUCCESS })
}

#[allow(clippy::print_stderr, reason = "shows the progress of a benchmark that takes minutes")]
fn measure(arguments: &Arguments) -> Result<Record> {
    let mut flavours = flavours(arguments)?;
    let is_comparison = arguments.against.is_some();
    let record = Record::new(Setup::detect(), arguments.trial, is_comparison);
    let mut report = select(arguments, record)?;
    let save = |report: &Report| arguments.json.iter().try_for_each(|to| report.record.write(to));
    save(&report)?;
    for round in 1..=arguments.rounds {
        eprintln!("round {round} of {}", arguments.rounds);
        // A comparison needs several samples of every row for their spread.
        let has_all_parts = is_comparison || round == arguments.rounds;
        let once: &[Part] = if has_all_parts { parts::ONCE } else { &[] };
        for part in parts::ROUND.iter().chain(once) {
            for flavour in &flavours {
                part.run(*flavour, &mut report);
                save(&report)?;
            }
        }
        if has_all_parts {
            // The daemons import each other's exports, so this part measures all of them.
            parts::run("data", Flavour::Ours, &mut report, |_, report| {
                data::run(&flavours, report)
            });
            save(&report)?;
        }
        // The order alternates, because the speed of a machine drifts.
        flavours.reverse();
    }
    if let Some(seconds) = arguments.busy {
        for flavour in flavours.into_iter().filter(|flavour| *flavour != Flavour::Debian) {
            let busy = |flavour, report: &mut Report| busy::run(flavour, seconds, report);
            parts::run("busy cores", flavour, &mut report, busy);
            save(&report)?;
        }
    }
    Ok(report.record)
}

/// Returns a report with the rows that the arguments select.
fn select(arguments: &Arguments, record: Record) -> Result<Report> {
    if arguments.summary {
        return Ok(Report::exactly(record, summary::includes));
    }

    Report::of(record, arguments.only.as_deref(), |when| match when {
        When::Always => true,
        When::Long => !arguments.quick,
        When::Growth => arguments.growth,
        When::Busy => arguments.busy.is_some(),
        When::Named => false,
    })
}

/// Returns the implementations to measure, and checks that their programs exist.
fn flavours(arguments: &Arguments) -> Result<Vec<Flavour>> {
    let flavours = match (&arguments.against, arguments.flavour.as_deref()) {
        (Some(folder), _) => {
            let folder =
                folder.canonicalize().with_context(|| format!("find {}", folder.display()))?;
            vec![Flavour::Other(Box::leak(folder.into_boxed_path())), Flavour::Ours]
        }
        (None, Some("debian")) => vec![Flavour::Debian],
        (None, None) if Flavour::Debian.program("lxd").is_ok() => {
            vec![Flavour::Debian, Flavour::Ours]
        }
        (None, _) => vec![Flavour::Ours],
    };
    for flavour in &flavours {
        flavour.program("lxd")?;
        flavour.program("lxc")?;
    }
    Ok(flavours)
}
