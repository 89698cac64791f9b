//! Our figures beside those of another build.

use super::{Figure, Table};
use crate::report::Source;

pub(super) fn table(figures: &[Figure<'_>], tolerance: f64) -> Table<5> {
    let mut table = Table::new(["Measurement", "Old", "New", "Change", "Regression"]);
    for figure in figures.iter().copied() {
        table.add([
            figure.name(),
            figure.cell(Source::Old),
            figure.cell(Source::Ours),
            change(figure).unwrap_or_default(),
            if is_worse(figure, tolerance) { "**yes**" } else { "" }.to_owned(),
        ]);
    }
    table
}

/// Describes each figure that has become worse, with its id for `--only`.
pub(super) fn regressions(figures: &[Figure<'_>], tolerance: f64) -> Vec<String> {
    let describe = |figure: Figure<'_>| {
        let old = figure.cell(Source::Old);
        let new = figure.cell(Source::Ours);
        format!("{} (`{}`): from {old} to {new}", figure.name(), figure.line.row.id(figure.size))
    };
    figures.iter().copied().filter(|figure| is_worse(*figure, tolerance)).map(describe).collect()
}

fn is_worse(figure: Figure<'_>, tolerance: f64) -> bool {
    let both = figure.samples(Source::Ours).zip(figure.samples(Source::Old));
    both.is_some_and(|(new, old)| new.is_worse_than(old, figure.line.unit.better(), tolerance))
}

fn change(figure: Figure<'_>) -> Option<String> {
    let old = figure.median(Source::Old).filter(|old| *old > 0.0)?;
    Some(format!("{:+.0} %", 100.0 * (figure.median(Source::Ours)? / old - 1.0)))
}
