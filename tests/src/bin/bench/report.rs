//! The selected rows, and the record of their measured values.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use tests::{figures::Samples, flavour::Flavour};

use crate::{
    rows::{self, Line, Row, When},
    setup::Setup,
};

/// A trial uses this fraction of the data.
const TRIAL_DIVISOR: u32 = 20;

/// A run in progress.
#[derive(Debug)]
pub(crate) struct Report {
    selected: BTreeSet<(Row, u32)>,
    pub(crate) record: Record,
}

/// The results of a run, as in its JSON file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) setup: Setup,
    pub(crate) is_trial: bool,
    pub(crate) is_comparison: bool,
    /// The samples by the id of their row, in the row's unit.
    values: BTreeMap<Source, BTreeMap<String, Samples>>,
    /// The errors of the parts that have failed.
    pub(crate) failures: Vec<String>,
}

/// The program that a value describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Source {
    Debian,
    Ours,
    /// The build of `--against`.
    Old,
    Plain,
}

impl Report {
    /// Selects the rows to measure: those with one of the comma-separated parts of `only` in their name, or all that
    /// `is_enabled` accepts.
    pub(crate) fn of(
        record: Record,
        only: Option<&str>,
        is_enabled: impl Fn(When) -> bool,
    ) -> Result<Self> {
        let has = |(line, size): (&Line, u32), part: &str| {
            // Ids take precedence, because a word such as `data` occurs in unrelated names.
            match rows::all().any(|(line, size)| line.row.id(size).contains(part)) {
                true => line.row.id(size).contains(part),
                false => line.name(size).contains(part),
            }
        };
        for part in only.iter().flat_map(|parts| parts.split(',')) {
            ensure!(
                rows::all().any(|row| has(row, part)),
                "unknown row {part:?}; the rows are {}",
                rows::all().map(|(line, size)| line.row.id(size)).collect::<Vec<_>>().join(" ")
            );
        }
        let selected = rows::all().filter(|row| match only {
            // The rows with busy cores need a duration.
            Some(parts) if row.0.when != When::Busy || is_enabled(When::Busy) => {
                parts.split(',').any(|part| has(*row, part))
            }
            _ => is_enabled(row.0.when),
        });
        Ok(Self { selected: selected.map(|(line, size)| (line.row, size)).collect(), record })
    }

    /// Selects the rows and sizes that `is_selected` accepts, however long they take.
    pub(crate) fn exactly(record: Record, is_selected: impl Fn(Row, u32) -> bool) -> Self {
        let all = rows::all().map(|(line, size)| (line.row, size));
        Self { selected: all.filter(|(row, size)| is_selected(*row, *size)).collect(), record }
    }

    /// Returns whether one of these rows is selected, for any size.
    pub(crate) fn includes(&self, rows: &[Row]) -> bool {
        self.selected.iter().any(|(row, _)| rows.contains(row))
    }

    /// Returns the sizes for which one of these rows is selected, in ascending order.
    pub(crate) fn sizes(&self, rows: &[Row]) -> Vec<u32> {
        let sizes = self.selected.iter().filter(|(row, _)| rows.contains(row));
        let sizes: BTreeSet<_> = sizes.map(|(_, size)| *size).collect();
        sizes.into_iter().collect()
    }

    /// Returns whether the run only checks the benchmark itself.
    pub(crate) fn is_trial(&self) -> bool {
        self.record.is_trial
    }

    /// Returns `amount`, or in a trial a twentieth of it, rounded up.
    pub(crate) fn scaled(&self, amount: u32) -> u32 {
        if self.is_trial() { amount.div_ceil(TRIAL_DIVISOR) } else { amount }
    }

    /// Records a value if its row is selected.
    pub(crate) fn add(&mut self, flavour: Flavour, row: Row, value: f64) {
        self.add_at(flavour, row, 0, Some(value));
    }

    /// Records the value for a size if its row is selected. `None` stands for a failure.
    pub(crate) fn add_at(&mut self, flavour: Flavour, row: Row, size: u32, value: Option<f64>) {
        self.push(flavour.into(), row, size, value);
    }

    /// Records a value of the row's plain tool. The size is 0 for a row without sizes.
    pub(crate) fn add_plain(&mut self, row: Row, size: u32, value: f64) {
        self.push(Source::Plain, row, size, Some(value));
    }

    /// Records a failure for all rows that have no value for this size, and prints its cause. A failure of LXD is a
    /// result, whereas one of our programs fails the run.
    #[allow(clippy::print_stderr, reason = "the table does not show causes")]
    pub(crate) fn fail(
        &mut self,
        flavour: Flavour,
        rows: &[Row],
        size: u32,
        cause: &anyhow::Error,
    ) {
        let ids: Vec<_> = rows.iter().map(|row| row.id(size)).collect();
        let failure = format!("{}, {}: {cause:#}", ids.join(" "), flavour.name());
        eprintln!("{failure}");
        if flavour != Flavour::Debian {
            self.record.failures.push(failure);
        }
        for row in rows {
            if self.record.samples(flavour.into(), *row, size).is_none() {
                self.add_at(flavour, *row, size, None);
            }
        }
    }

    fn push(&mut self, source: Source, row: Row, size: u32, value: Option<f64>) {
        if self.selected.contains(&(row, size)) {
            let rows = self.record.values.entry(source).or_default();
            rows.entry(row.id(size)).or_default().0.push(value);
        }
    }
}

impl Record {
    pub(crate) fn new(setup: Setup, is_trial: bool, is_comparison: bool) -> Self {
        Self { setup, is_trial, is_comparison, ..Self::default() }
    }

    pub(crate) fn read(path: &Path) -> Result<Self> {
        let json = fs::read(path).with_context(|| format!("read {}", path.display()))?;
        serde_json::from_slice(&json).with_context(|| format!("parse {}", path.display()))
    }

    /// Replaces the file in one step, so that an interrupted run leaves a complete one.
    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        let json = serde_json::to_vec_pretty(self).context("encode the values")?;
        let partial = path.with_extension("partial");
        fs::write(&partial, json)
            .and_then(|()| fs::rename(&partial, path))
            .with_context(|| format!("write {}", path.display()))
    }

    pub(crate) fn samples(&self, source: Source, row: Row, size: u32) -> Option<&Samples> {
        self.values.get(&source)?.get(&row.id(size))
    }

    /// Returns whether a part, or an attempt of our daemon, has failed.
    pub(crate) fn has_failed(&self) -> bool {
        let mut ours = self.values.get(&Source::Ours).into_iter().flat_map(BTreeMap::values);
        !self.failures.is_empty() || ours.any(Samples::has_failure)
    }
}

impl From<Flavour> for Source {
    fn from(flavour: Flavour) -> Self {
        match flavour {
            Flavour::Debian => Self::Debian,
            Flavour::Ours => Self::Ours,
            Flavour::Released(_) | Flavour::Other(_) => Self::Old,
        }
    }
}
