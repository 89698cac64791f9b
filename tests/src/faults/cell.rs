//! A cell of the fault matrix: a cluster under load, faults, and the result.

use std::{
    fmt::Write,
    fs, thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use serde::Serialize;

use super::{
    Fault, Stage, growth,
    verdict::{self, Expected},
};
use crate::{
    cluster,
    history::{Event, Outcome},
    load::{self, Load},
};

/// Number of answers that each member must send before the faults begin, and again after they have ended.
const ANSWERS: usize = 100;

/// Faults that are injected together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    pub name: &'static str,
    pub faults: Vec<Fault>,
}

/// The length of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// The faults last for their [`Fault::duration`], under the full load.
    Full,
    /// A few clients send requests, and the faults end when each member of the majority has answered enough of
    /// them. Such a run adapts to the speed of the machine.
    UntilServed,
}

/// The result of a cell.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    pub name: String,
    pub members: u8,
    /// Requests sent by the load.
    pub operations: usize,
    /// Requests that may or may not have taken effect.
    pub unknown: usize,
    /// Requests rejected without effect, because a majority or the daemon was not available.
    pub rejected: usize,
    /// Errors that clients of majority members received.
    pub errors: usize,
    /// The longest period without an answer of a majority member. `None` if no member belongs to a majority.
    pub gap_ms: Option<u128>,
    /// Time from the end of the faults until every member lists all members as ONLINE.
    pub recovery_ms: u128,
    /// Violated guarantees.
    pub violations: Vec<String>,
}

impl Cell {
    /// Runs the cell with a cluster of this size.
    ///
    /// # Errors
    /// Setup and injection failed, or the cluster did not recover.
    pub fn run(&self, members: u8, length: Length) -> Result<Row> {
        let name = format!("{}-{members}", self.name.replace([' ', ',', '%'], "-"));
        let mut stage = Stage::form(&name, members, &self.faults)?;
        let before = growth::measure(&stage)?;
        let load = match length {
            Length::Full => Load::start(&stage.rack),
            Length::UntilServed => Load::with_clients(&stage.rack, 8),
        };
        let all_members = (0..stage.count()).collect();
        load.wait_for(&all_members, ANSWERS, Duration::ZERO)?;
        stage.find_leader()?;
        let impact = stage.impact(&self.faults);
        let majority = impact.majority(stage.count());
        let started = load.time();
        self.inject_faults(&mut stage, length, || load.wait_for(&majority, ANSWERS, load.time()))?;
        let ended = load.time();
        stage.wait_recovered()?;
        let recovered = load.time();
        load.wait_for(&all_members, ANSWERS, recovered)?;
        let after = growth::measure(&stage)?;
        let end = load.time();
        let events = load.stop()?;
        let expected = Expected { majority, down: impact.down, started, recovered };
        let mut violations = verdict::violations(&events, &expected);
        violations.extend(growth::violations(&before, &after));
        if let Err(error) = cluster::check_tables(&stage.rack) {
            violations.push(format!("{error:#}"));
        }
        let gaps = expected.majority.iter();
        let gap = gaps.map(|member| load::longest_gap(&events, *member, started, end)).max();
        let row = Row {
            name: self.name.to_owned(),
            members,
            operations: events.len(),
            unknown: count(&events, |outcome| matches!(outcome, Outcome::Unknown(_))),
            rejected: count(&events, |outcome| matches!(outcome, Outcome::NotApplied(_))),
            errors: verdict::errors(&events, &expected).len(),
            gap_ms: gap.map(|gap| gap.as_millis()),
            recovery_ms: (recovered - ended).as_millis(),
            violations,
        };
        finish(stage, row, &events)
    }

    /// Injects the faults, lets them last, and ends them in the same order.
    fn inject_faults(
        &self,
        stage: &mut Stage,
        length: Length,
        wait_served: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let begin = Instant::now();
        for fault in &self.faults {
            stage.begin(*fault).with_context(|| format!("begin {fault:?}"))?;
        }
        let duration = self.faults.iter().map(|fault| fault.duration()).max().unwrap_or_default();
        match length {
            Length::Full => thread::sleep(duration.saturating_sub(begin.elapsed())),
            Length::UntilServed => wait_served()?,
        }
        for fault in &self.faults {
            stage.end(*fault).with_context(|| format!("end {fault:?}"))?;
        }
        Ok(())
    }
}

fn count(events: &[Event], kind: impl Fn(&Outcome) -> bool) -> usize {
    events.iter().filter(|event| kind(&event.outcome)).count()
}

/// Removes the files of the run if all guarantees hold. Otherwise keeps them and stores the history with them.
fn finish(stage: Stage, mut row: Row, events: &[Event]) -> Result<Row> {
    if !row.violations.is_empty() {
        let mut text = String::new();
        for event in events {
            let _ = writeln!(text, "{event}");
        }
        fs::write(stage.rack.folder.join("history"), text).context("write the history")?;
        return Ok(row);
    }
    if let Err(error) = stage.rack.finish() {
        row.violations.push(format!("{error:#}"));
    }
    Ok(row)
}
