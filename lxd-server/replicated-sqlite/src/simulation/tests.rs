//! Runs of many seeds, each in its own process. A failure prints the command that repeats it.

use crate::simulation::entropy;
use crate::simulation::trace::Trace;
use crate::simulation::world::World;
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::{Command, Stdio};

/// Number of seeds that the tests run. `tests/run seeds` runs new ones.
const FIXED: u64 = 228;
/// Number of tests that share them.
const SHARES: u64 = 4;
/// The test that runs a simulation when SIMULATION_SEED is set.
const ONE: &str = "simulation::tests::a_seed_replays_exactly";

#[test]
fn fixed_seeds_first_quarter() {
    share(0);
}

#[test]
fn fixed_seeds_second_quarter() {
    share(1);
}

#[test]
fn fixed_seeds_third_quarter() {
    share(2);
}

#[test]
fn fixed_seeds_fourth_quarter() {
    share(3);
}

#[test]
fn a_seed_replays_exactly() {
    if let Some(seed) = entropy::seed() {
        simulate(seed, World::run);
        return;
    }
    for seed in [1, 2, 3] {
        let first = child(ONE, seed).unwrap();
        let again = child(ONE, seed).unwrap();
        assert_eq!(first, again, "seed {seed}");
    }
}

#[test]
fn a_member_restarts_with_a_state_ahead_of_its_log_and_snapshot() {
    child(ONE, 228_363_805_689).unwrap();
}

#[test]
fn a_snapshot_whose_stream_dies_silently_is_sent_again() {
    if let Some(seed) = entropy::seed() {
        simulate(seed, World::lose_snapshot);
        return;
    }
    child("simulation::tests::a_snapshot_whose_stream_dies_silently_is_sent_again", 1).unwrap();
}

#[test]
fn a_member_that_starts_late_gets_entries_as_soon_as_it_is_connected() {
    if let Some(seed) = entropy::seed() {
        simulate(seed, World::late_member);
        return;
    }
    let this =
        "simulation::tests::a_member_that_starts_late_gets_entries_as_soon_as_it_is_connected";
    child(this, 1).unwrap();
}

#[test]
fn a_snapshot_whose_stream_is_the_first_and_dies_silently_is_sent_again() {
    if let Some(seed) = entropy::seed() {
        simulate(seed, World::lose_first_stream);
        return;
    }
    let this =
        "simulation::tests::a_snapshot_whose_stream_is_the_first_and_dies_silently_is_sent_again";
    // The seed decides which stream is connected first.
    for seed in 1..=12 {
        child(this, seed).unwrap();
    }
}

#[test]
fn members_far_apart_keep_their_leader_and_are_served() {
    if let Some(seed) = entropy::seed() {
        simulate(seed, World::idle_with_high_latency);
        return;
    }
    child("simulation::tests::members_far_apart_keep_their_leader_and_are_served", 1).unwrap();
}

#[test]
fn starved_members_keep_a_leader() {
    scenario("simulation::tests::starved_members_keep_a_leader", World::starved_processes);
}

#[test]
fn members_with_slow_messages_keep_a_leader() {
    scenario("simulation::tests::members_with_slow_messages_keep_a_leader", World::slow_messages);
}

#[test]
fn members_with_slow_disks_keep_a_leader() {
    scenario("simulation::tests::members_with_slow_disks_keep_a_leader", World::slow_disks);
}

#[test]
fn a_slow_first_start_does_not_fail() {
    scenario("simulation::tests::a_slow_first_start_does_not_fail", World::slow_first_start);
}

/// Runs the scenario of a test in a separate process.
pub(super) fn scenario(test: &str, scenario: fn(&mut World) -> Result<(), String>) {
    match entropy::seed() {
        Some(seed) => simulate(seed, scenario),
        None => drop(child(test, 1).unwrap()),
    }
}

fn variable(name: &str) -> Option<u64> {
    #[expect(clippy::disallowed_methods, reason = "tests have no arguments of their own")]
    std::env::var(name).ok()?.parse().ok()
}

/// Runs the only simulation of this process.
pub(super) fn simulate(seed: u64, scenario: impl FnOnce(&mut World) -> Result<(), String>) {
    let trace = Trace::new(variable("SIMULATION_TRACE").unwrap_or(0));
    let dir = tempfile::Builder::new().prefix("simulation-").tempdir_in(base()).unwrap();
    // The members' directories are relative, so that no path depends on the process.
    std::env::set_current_dir(dir.path()).unwrap();
    let panics = trace.clone();
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        panics.violation(&panic.to_string());
        usual(panic);
    }));
    let _logged = tracing::subscriber::set_default(trace.clone());
    let mut world = World::new(seed, trace.clone());
    let verdict = scenario(&mut world).and_then(|()| trace.verdict());
    let report = world.report();
    println!("\nreport digest={} {report}", trace.digest());
    std::env::set_current_dir("/").unwrap();
    if let Err(reason) = verdict {
        panic!("seed {seed}: {reason}");
    }
}

/// Returns a file system in memory, if there is one, because a simulated disk needs no real one.
fn base() -> std::path::PathBuf {
    let memory = std::path::PathBuf::from("/dev/shm");
    if memory.is_dir() { memory } else { std::env::temp_dir() }
}

/// Runs a seed in its own process and returns its report.
pub(super) fn child(test: &str, seed: u64) -> Result<String, String> {
    #[expect(clippy::disallowed_methods, reason = "this program itself, for another seed")]
    let mut command = Command::new(std::env::current_exe().map_err(|error| error.to_string())?);
    command.args(["--exact", test, "--nocapture", "--test-threads=1"]);
    command.env("SIMULATION_SEED", seed.to_string()).stdin(Stdio::null());
    let output = command.output().map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let report = text.lines().find_map(|line| line.strip_prefix("report "));
    match report {
        Some(report) if output.status.success() => Ok(report.to_owned()),
        _ => Err(format!(
            "{}{}\nSeed {seed} failed. To repeat it with a trace:\n\
             SIMULATION_TRACE=1 SIMULATION_SEED={seed} cargo test -p replicated-sqlite --lib {test} -- --exact --nocapture\n",
            text,
            String::from_utf8_lossy(&output.stderr),
        )),
    }
}

/// Runs a share of the seeds.
fn share(number: u64) {
    run(&format!("share {number}"), ONE, seeds(FIXED).filter(|seed| seed % SHARES == number));
}

/// Returns the first `fixed` seeds, unless SEEDS sets another number or START another first one.
pub(super) fn seeds(fixed: u64) -> Range<u64> {
    let start = variable("START").unwrap_or(0);
    start..start + variable("SEEDS").unwrap_or(fixed)
}

/// Runs the simulations of a test one after the other. Prints and returns the total of their events.
pub(super) fn run(
    name: &str,
    test: &str,
    seeds: impl Iterator<Item = u64>,
) -> BTreeMap<String, u64> {
    let mut totals: BTreeMap<String, u64> = BTreeMap::new();
    let mut failures = Vec::new();
    for seed in seeds {
        match child(test, seed) {
            Ok(report) => add(&mut totals, &report),
            Err(reason) => {
                eprintln!("{reason}");
                failures.push(seed);
            }
        }
        *totals.entry("seeds".to_owned()).or_default() += 1;
        if totals["seeds"].is_multiple_of(100) {
            eprintln!("{name}: {} seeds, failed: {failures:?}", totals["seeds"]);
        }
    }
    eprintln!("{name}: {totals:?}");
    assert!(failures.is_empty(), "seeds that failed: {failures:?}");
    totals
}

fn add(totals: &mut BTreeMap<String, u64>, report: &str) {
    for word in report.split(' ') {
        if let Some((what, count)) = word.split_once('=')
            && let Ok(count) = count.parse::<u64>()
        {
            *totals.entry(what.to_owned()).or_default() += count;
        }
    }
}
