//! A cell of the fault matrix of failovers, and its result.

use anyhow::{Context, Result};
use serde::Serialize;

use super::{
    Driver,
    scene::{Part, Scene, Step},
    verdict::Outcome,
};
use crate::faults::Role;

/// Steps that disturb the cluster of a protected container. All faults end after the last step.
#[derive(Clone, Debug)]
pub struct Cell {
    pub name: String,
    pub(super) driver: Driver,
    pub(super) owner: Role,
    pub(super) steps: Vec<Step>,
    pub(super) outcome: Outcome,
}

/// The result of a cell.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Row {
    pub name: String,
    /// Records that have reached the recorder.
    pub records: usize,
    pub failovers: usize,
    /// The longest time without a record, in seconds.
    pub outage: f64,
    /// Seconds of records that the instance lacks.
    pub real_loss: f64,
    /// The sum of the losses that the API has stated, in seconds.
    pub stated_loss: u32,
    /// Violated guarantees, or the error that has ended the cell.
    pub violations: Vec<String>,
}

impl Cell {
    /// Runs the cell. After a violation, its files are kept in `target/failed`.
    #[must_use]
    pub fn run(&self) -> Row {
        self.try_run().unwrap_or_else(|error| Row {
            name: self.name.clone(),
            violations: vec![format!("{error:#}")],
            ..Row::default()
        })
    }

    /// Returns whether the cell needs a debug build of the daemon.
    #[must_use]
    pub fn needs_failpoints(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Crash | Step::FailAt(..)))
    }

    fn try_run(&self) -> Result<Row> {
        let words = self.name.split(|char: char| !char.is_ascii_alphanumeric());
        let folder = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
        let has_spare = self.steps.iter().any(|step| matches!(step, Step::FailAt(Part::Spare, _)));
        let mut scene = Scene::prepare(&folder, self.driver, self.owner, 1 + u8::from(has_spare))?;
        for step in &self.steps {
            scene.inject_faults(*step).with_context(|| format!("{step:?}"))?;
        }
        scene.repair().context("the service does not return")?;
        let evidence = scene.evidence()?;
        let mut violations = evidence.violations(self.outcome);
        violations.extend(scene.answers.check().err().map(|error| format!("{error:#}")));
        if violations.is_empty() {
            violations.extend(scene.site.rack.finish().err().map(|error| format!("{error:#}")));
        }
        Ok(Row {
            name: self.name.clone(),
            records: evidence.outside.len(),
            failovers: evidence.failovers.len(),
            outage: evidence.outage().as_secs_f64(),
            real_loss: evidence.real_loss().as_secs_f64(),
            stated_loss: evidence.failovers.iter().map(|failover| failover.loss).sum(),
            violations,
        })
    }
}
