//! Random sequences of commands on instances with replicas, while their cluster loses hosts and disks.
//!
//! After each step, the command has succeeded, all files are where the model has them, and each instance whose status
//! exits with 0 has its data on a second member. A loss takes long, so the sequences of a *group* of seeds share a cluster
//! and its outages. Each sequence has separate projects.

#![allow(clippy::print_stdout, reason = "a long run reports its failures as they occur")]

mod checks;
mod losses;
mod machines;
mod model;
mod moments;
mod outage;
mod pools;
mod scene;
mod sequence;
mod steps;

use std::{collections::BTreeMap, thread};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use tests::{history::random::Random, timers::keep_real_timers};

use model::Guest;
use outage::Outage;
use scene::Scene;
use sequence::Sequence;

/// Seeds with the same quotient form a group. A seed therefore meets the same outages when it runs alone.
const GROUP_SIZE: u64 = 10;

/// A function that forms the cluster of a group with its first seed, and runs the sequences on it.
type Course = fn(Guest, u64, &mut [Sequence]) -> Result<()>;

#[test]
fn instances_survive_losses_whenever_their_status_says_so() -> Result<()> {
    run(Guest::Container, run_outages)
}

#[test]
fn machines_survive_losses_whenever_their_status_says_so() -> Result<()> {
    run(Guest::Machine, run_outages)
}

#[test]
fn overlapping_steps_copy_the_files_of_one_moment() -> Result<()> {
    run(Guest::Container, run_pairs)
}

fn run(guest: Guest, course: Course) -> Result<()> {
    // The steps keep the cores so busy that shorter leases would end.
    keep_real_timers();

    let first = setting("MODEL_SEED", 0)?;
    let seeds = Vec::from_iter(first..first + setting("MODEL_SEQUENCES", 3)?);
    let clusters = setting("MODEL_CLUSTERS", 1)?;

    let groups = Mutex::new(seeds.chunk_by(|seed, next| seed / GROUP_SIZE == next / GROUP_SIZE));
    let next_group = || groups.lock().next();
    let summary = Mutex::new(Summary::default());
    thread::scope(|scope| {
        for _ in 0..clusters {
            scope.spawn(|| {
                while let Some(seeds) = next_group() {
                    let sequences = run_group(guest, course, seeds);
                    summary.lock().add(&sequences);
                }
            });
        }
    });

    let Summary { passed, failed, counts } = summary.into_inner();
    for (name, count) in counts {
        println!("{count:6} {name}");
    }
    ensure!(passed == seeds.len(), "{passed} sequences have passed, but not {failed:?}");
    Ok(())
}

/// The results of the sequences that have ended.
#[derive(Debug, Default)]
struct Summary {
    passed: usize,
    failed: Vec<u64>,
    /// The number of steps and checks of each kind.
    counts: BTreeMap<String, usize>,
}

impl Summary {
    fn add(&mut self, sequences: &[Sequence]) {
        for sequence in sequences {
            for name in &sequence.counted {
                *self.counts.entry(name.clone()).or_default() += 1;
            }

            if sequence.has_failed {
                self.failed.push(sequence.model.seed);
            } else {
                self.passed += 1;
            }
        }
        println!("{} sequences have passed, and {} have failed", self.passed, self.failed.len());
    }
}

/// Runs the sequences of one group. An error of their cluster fails all of them.
fn run_group(guest: Guest, course: Course, seeds: &[u64]) -> Vec<Sequence> {
    let mut sequences = Vec::from_iter(seeds.iter().map(|seed| Sequence::new(guest, *seed)));
    if let Err(error) = course(guest, seeds[0], &mut sequences) {
        for sequence in sequences.iter_mut().filter(|sequence| !sequence.has_failed) {
            sequence.fail(&error);
        }
    }
    sequences
}

fn run_outages(guest: Guest, seed: u64, sequences: &mut [Sequence]) -> Result<()> {
    let outages = Outage::plan(&mut Random(seed / GROUP_SIZE));
    let mut scene = Scene::form(guest, seed, outages[0].member)?;
    advance(&scene, sequences, Sequence::begin);

    let count: usize = setting("MODEL_OUTAGES", 4)?.try_into()?;
    for outage in outages.into_iter().take(count) {
        scene.victim = outage.member;
        for _ in 1..setting("MODEL_STEPS", 3)? {
            advance(&scene, sequences, Sequence::step_with_groups);
        }
        advance(&scene, sequences, Sequence::wait_protected);

        // The outage does not wait for the rounds after this step.
        advance(&scene, sequences, Sequence::step_with_groups);
        advance(&scene, sequences, Sequence::record_promises);
        scene.begin(outage).with_context(|| format!("begin the {outage}"))?;
        advance(&scene, sequences, |sequence, scene| sequence.follow_outage(scene, outage));

        advance(&scene, sequences, Sequence::step_with_groups);
        scene.end(outage).with_context(|| format!("end the {outage}"))?;
        advance(&scene, sequences, |sequence, scene| sequence.follow_repair(scene, outage));
    }

    finish(scene, sequences)
}

/// Runs one sequence after the other, because each writer keeps a core busy.
fn run_pairs(guest: Guest, seed: u64, sequences: &mut [Sequence]) -> Result<()> {
    let scene = Scene::form(guest, seed, 0)?;
    for sequence in sequences.chunks_mut(1) {
        advance(&scene, sequence, Sequence::begin);

        for _ in 0..setting("MODEL_STEPS", 6)? {
            advance(&scene, sequence, Sequence::overlap);
            advance(&scene, sequence, Sequence::overlap);
            advance(&scene, sequence, Sequence::step);
        }
    }

    finish(scene, sequences)
}

fn finish(scene: Scene, sequences: &[Sequence]) -> Result<()> {
    // A cluster that is only dropped keeps its logs.
    if sequences.iter().any(|sequence| sequence.has_failed) {
        return scene.site.rack.check_logs();
    }
    scene.site.rack.finish()
}

/// Lets all sequences that have not failed do the same work at once.
fn advance(
    scene: &Scene,
    sequences: &mut [Sequence],
    work: impl Fn(&mut Sequence, &Scene) -> Result<()> + Sync,
) {
    let work = &work;
    thread::scope(|scope| {
        for sequence in sequences.iter_mut().filter(|sequence| !sequence.has_failed) {
            scope.spawn(move || {
                if let Err(error) = work(sequence, scene) {
                    sequence.fail(&error);
                    sequence.abandon(scene);
                }
            });
        }
    });
}

fn setting(name: &str, default: u64) -> Result<u64> {
    #[allow(clippy::disallowed_methods, reason = "a switch for authors of tests")]
    let value = std::env::var(name);
    value.map_or(Ok(default), |value| value.parse()).with_context(|| format!("parse {name}"))
}
