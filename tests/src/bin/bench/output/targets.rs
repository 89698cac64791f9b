//! Our figures beside LXD, the plain tools and the targets.

use std::collections::BTreeSet;

use tests::figures::number;

use super::{Figure, Table};
use crate::{
    report::Source,
    rows::{self, Target},
};

/// The heading of the column of targets.
pub(super) const TARGET: &str = "Target";
/// The heading of the column of verdicts.
pub(super) const MET: &str = "Met";

/// The comparison of a figure with its target.
struct Verdict {
    target: String,
    /// `None` if the figure or its peer is not measured.
    is_met: Option<bool>,
    /// The measured counterpart of the target's factor.
    ratio: Option<f64>,
}

pub(super) fn table(figures: &[Figure<'_>]) -> Table<7> {
    let has_lxd = figures.iter().any(|figure| figure.samples(Source::Debian).is_some());
    let tools: BTreeSet<_> = figures.iter().filter_map(|figure| tool(*figure)).collect();
    let shared = tools.first().copied().filter(|_| tools.len() == 1);
    let mut plain = shared.unwrap_or("compared with").to_owned();
    plain.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
    let mut table =
        Table::new(["Measurement", "LXD", "This daemon", "Factor", &plain, TARGET, MET]);
    for figure in figures.iter().copied() {
        let plain = tool(figure).map(|tool| match shared {
            Some(_) => figure.cell(Source::Plain),
            None => format!("{tool}: {}", figure.cell(Source::Plain)),
        });
        let verdict = verdict(figure);
        table.add([
            figure.name(),
            if has_lxd { figure.cell(Source::Debian) } else { String::new() },
            figure.cell(Source::Ours),
            gain(figure, figure.median(Source::Debian)).map(times).unwrap_or_default(),
            plain.unwrap_or_default(),
            verdict.as_ref().map(|verdict| verdict.target.clone()).unwrap_or_default(),
            verdict.and_then(|verdict| met(figure, &verdict)).unwrap_or_default(),
        ]);
    }
    table
}

/// Describes each figure that misses its target.
pub(super) fn missed(figures: &[Figure<'_>]) -> Vec<String> {
    let describe = |figure: &Figure<'_>| {
        let verdict = verdict(*figure).filter(|verdict| verdict.is_met == Some(false))?;
        let value = verdict.ratio.map_or_else(|| figure.cell(Source::Ours), times);
        Some(format!("{}: {value} (target: {})", figure.name(), verdict.target))
    };
    figures.iter().filter_map(describe).collect()
}

fn verdict(figure: Figure<'_>) -> Option<Verdict> {
    let line = figure.line;
    let ours = figure.median(Source::Ours);
    let judge = |factor: f64, peer: Option<f64>| match ours {
        Some(ours) => peer.map(|peer| line.unit.better().reaches(ours, factor, peer)),
        None => figure.samples(Source::Ours).map(|_| false),
    };
    let at_most = |factor: f64, peer: Option<f64>, name: &str| Verdict {
        target: format!("≤ {factor}× {name}"),
        is_met: judge(factor.recip(), peer),
        ratio: gain(figure, peer).map(f64::recip),
    };
    Some(match line.target? {
        Target::Lxd(factor) => {
            let lxd = figure.median(Source::Debian);
            // Any value is better than a failure of LXD.
            let wins = ours.and(figure.samples(Source::Debian)).map(|_| true);
            let is_met = judge(factor, lxd).or(wins);
            Verdict { target: format!("≥ {factor}× LXD"), is_met, ratio: gain(figure, lxd) }
        }
        Target::Plain(factor) => at_most(factor, figure.median(Source::Plain), line.plain?),
        Target::PlainPlus { factor, allowance } => {
            let plain = figure.median(Source::Plain);
            let Verdict { target, ratio, .. } = at_most(factor, plain, line.plain?);
            let target = format!("{target} + {}", line.unit.show(allowance));
            Verdict {
                target,
                is_met: judge(1.0, plain.map(|plain| factor * plain + allowance)),
                ratio,
            }
        }
        Target::Growth(factor) => {
            let sizes = rows::all().filter(|(other, _)| other.row == line.row);
            let size = sizes.map(|(_, size)| size).min().filter(|size| *size < figure.size)?;
            let name = format!("the value for {}", number(size.into()));
            at_most(factor, Figure { size, ..figure }.median(Source::Ours), &name)
        }
        Target::Limit(limit) => {
            Verdict { target: line.unit.show(limit), is_met: judge(1.0, Some(limit)), ratio: None }
        }
    })
}

/// Returns "yes" or "no", with the measured ratio unless the column of factors shows it.
fn met(figure: Figure<'_>, verdict: &Verdict) -> Option<String> {
    let answer = if verdict.is_met? { "yes" } else { "no" };
    Some(match verdict.ratio.filter(|_| !matches!(figure.line.target, Some(Target::Lxd(_)))) {
        Some(ratio) => format!("{answer} ({})", times(ratio)),
        None => answer.to_owned(),
    })
}

/// Returns the name of the plain tool, if it is measured.
fn tool(figure: Figure<'_>) -> Option<&'static str> {
    figure.samples(Source::Plain).and(figure.line.plain)
}

/// Returns how many times better our value is than that of a peer.
pub(super) fn gain(figure: Figure<'_>, peer: Option<f64>) -> Option<f64> {
    figure.line.unit.better().factor(figure.median(Source::Ours)?, peer?)
}

fn times(factor: f64) -> String {
    number(factor) + "×"
}
