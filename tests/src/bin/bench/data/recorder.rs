//! Repeats the measurements of one daemon and of the plain tools, and adds their values to the report.

use anyhow::Result;
use tests::flavour::Flavour;

use crate::{report::Report, rows::Row};

/// The number of samples of short measurements.
const SAMPLES: usize = 3;
/// The duration in seconds from which one sample suffices.
const LONG: f64 = 5.0;

pub(super) struct Recorder<'a> {
    pub(super) report: &'a mut Report,
    pub(super) flavour: Flavour,
    /// Whether the plain tools run in the clusters of this daemon. They only run in those of one.
    pub(super) has_plain_tools: bool,
}

impl Recorder<'_> {
    pub(super) fn add(&mut self, row: Row, value: f64) {
        self.report.add(self.flavour, row, value);
    }

    /// Measures the seconds of the daemon, if the row is selected.
    pub(super) fn daemon(
        &mut self,
        row: Row,
        mut measure: impl FnMut() -> Result<f64>,
    ) -> Result<()> {
        self.repeat(&[row], |recorder| measure().inspect(|seconds| recorder.add(row, *seconds)))
    }

    /// Measures the seconds of the plain tool of some rows, if one of them is selected.
    pub(super) fn plain(
        &mut self,
        rows: &[Row],
        mut measure: impl FnMut() -> Result<f64>,
    ) -> Result<()> {
        if !self.has_plain_tools {
            return Ok(());
        }
        self.repeat(rows, |recorder| {
            let seconds = measure()?;
            rows.iter().for_each(|row| recorder.report.add_plain(*row, 0, seconds));
            Ok(seconds)
        })
    }

    /// Takes the samples of some rows, if one of them is selected. `sample` returns its duration in seconds.
    pub(super) fn repeat(
        &mut self,
        rows: &[Row],
        mut sample: impl FnMut(&mut Self) -> Result<f64>,
    ) -> Result<()> {
        if !self.report.includes(rows) {
            return Ok(());
        }
        let is_short = sample(self)? < LONG;
        if is_short && self.flavour != Flavour::Debian && !self.report.is_trial() {
            (1..SAMPLES).try_for_each(|_| sample(self).map(drop))?;
        }
        Ok(())
    }
}
