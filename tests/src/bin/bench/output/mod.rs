//! The results of a run as Markdown.

mod chart;
mod comparison;
pub(crate) mod summary;
mod table;
mod targets;

use tests::figures::Samples;

use crate::{
    report::{Record, Source},
    rows::{self, Line, SECTIONS},
};
use table::Table;

/// A row at one size, with the record that has its values.
#[derive(Clone, Copy)]
struct Figure<'a> {
    record: &'a Record,
    line: &'static Line,
    size: u32,
}

/// Returns the setup, a table for each section, the missed targets or the regressions, and the failures.
pub(crate) fn markdown(record: &Record, tolerance: f64) -> String {
    let mut text = setup(record);
    for section in SECTIONS {
        let figures = measured(record, section.rows());
        text += &match record.is_comparison {
            true => comparison::table(&figures, tolerance).section(section.title),
            false => targets::table(&figures).section(section.title),
        };
    }

    let figures = measured(record, rows::all());
    text += &match record.is_comparison {
        true => list("Regressions", comparison::regressions(&figures, tolerance)),
        false => list("Missed targets", targets::missed(&figures)),
    };

    text + &failures(record)
}

/// Returns whether our build is worse than the old one in any row.
pub(crate) fn has_regression(record: &Record, tolerance: f64) -> bool {
    !comparison::regressions(&measured(record, rows::all()), tolerance).is_empty()
}

impl<'a> Figure<'a> {
    fn name(self) -> String {
        self.line.name(self.size)
    }

    fn samples(self, source: Source) -> Option<&'a Samples> {
        self.record.samples(source, self.line.row, self.size)
    }

    /// Returns the median, unless the source has failed or is not measured.
    fn median(self, source: Source) -> Option<f64> {
        self.samples(source)?.median(self.line.unit.better())
    }

    /// Returns the median with its unit, or the reason why it is missing.
    fn cell(self, source: Source) -> String {
        match self.median(source) {
            Some(value) => self.line.unit.show(value),
            None if self.samples(source).is_some() => "fails".to_owned(),
            None => "not measured".to_owned(),
        }
    }

    fn failed_attempts(self) -> Option<String> {
        let ours = self.samples(Source::Ours).filter(|ours| ours.has_failure())?;
        let failed = ours.0.iter().filter(|value| value.is_none()).count();
        Some(format!("{}: {failed} of {} attempts", self.name(), ours.0.len()))
    }
}

/// Returns the rows that have a value.
fn measured(record: &Record, rows: impl Iterator<Item = (&'static Line, u32)>) -> Vec<Figure<'_>> {
    let sources = [Source::Debian, Source::Ours, Source::Old, Source::Plain];
    rows.map(|(line, size)| Figure { record, line, size })
        .filter(|figure| sources.iter().any(|source| figure.samples(*source).is_some()))
        .collect()
}

fn setup(record: &Record) -> String {
    let mut table = Table::new(["Property", "Value"]);
    for fact in &record.setup.0 {
        table.add([fact.name.clone(), fact.value.clone()]);
    }

    let mut text = table.section("Setup");
    if record.is_trial {
        text += "This run is a trial with less data than the rows name, so its figures are invalid.\n\n";
    }
    text
}

/// Returns the list of failed parts and attempts, or nothing if all have succeeded.
fn failures(record: &Record) -> String {
    if !record.has_failed() {
        return String::new();
    }

    let first_line = |failure: &String| failure.lines().next().unwrap_or_default().to_owned();
    let parts = record.failures.iter().map(first_line);
    let attempts = measured(record, rows::all()).into_iter().filter_map(Figure::failed_attempts);
    list("Failed measurements", parts.chain(attempts).collect())
}

fn list(title: &str, items: Vec<String>) -> String {
    let lines: String = items.into_iter().map(|item| format!("- {item}\n")).collect();
    format!("## {title}\n\n{}\n", if lines.is_empty() { "None.\n" } else { &lines })
}
