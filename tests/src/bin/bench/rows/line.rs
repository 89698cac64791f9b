//! The description of a row: `line(ROW, WHEN, UNIT, NAME)`, optionally with sizes, a plain tool and one target.

use tests::figures::{Better, number};

use super::Row;

/// The description of a row. A row whose sizes have different names or targets has several lines.
#[derive(Clone, Copy)]
pub(crate) struct Line {
    pub(crate) row: Row,
    pub(crate) when: When,
    pub(crate) unit: Unit,
    /// The wording of the manual, in which `{}` stands for the size.
    name: &'static str,
    /// The only size of a row without sizes is 0.
    pub(super) sizes: &'static [u32],
    /// The name of the plain tool that does the same work.
    pub(crate) plain: Option<&'static str>,
    pub(crate) target: Option<Target>,
}

/// The condition under which a row is measured, unless rows are named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    Always,
    /// Rows that take seconds per round.
    Long,
    /// Rows that take minutes and are measured once after the rounds.
    Growth,
    Busy,
    /// Rows that only `--only` selects.
    Named,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Count,
    Ms,
    Seconds,
    PerSecond,
    Percent,
    Mebibytes,
    Megabytes,
    Kilobytes,
    KilobytesPerSecond,
}

#[derive(Clone, Copy)]
pub(crate) enum Target {
    /// At least this many times as good as LXD.
    Lxd(f64),
    /// At most this many times the cost of the plain tool.
    Plain(f64),
    /// Like [`Self::Plain`], plus an allowance in the row's unit.
    PlainPlus { factor: f64, allowance: f64 },
    /// At most this many times the cost at the row's smallest size.
    Growth(f64),
    /// A limit in the row's unit, for quantities that do not depend on the speed of the machine.
    Limit(f64),
}

pub(super) const fn line(row: Row, when: When, unit: Unit, name: &'static str) -> Line {
    Line { row, when, unit, name, sizes: &[0], plain: None, target: None }
}

impl Line {
    pub(crate) fn name(&self, size: u32) -> String {
        self.name.replace("{}", &number(size.into()))
    }

    pub(super) const fn sizes(self, sizes: &'static [u32]) -> Self {
        Self { sizes, ..self }
    }

    pub(super) const fn plain(self, name: &'static str) -> Self {
        Self { plain: Some(name), ..self }
    }

    /// Sets [`Target::Lxd`].
    pub(super) const fn lxd(self, factor: f64) -> Self {
        Self { target: Some(Target::Lxd(factor)), ..self }
    }

    /// Sets [`Target::Plain`].
    pub(super) const fn within(self, factor: f64) -> Self {
        Self { target: Some(Target::Plain(factor)), ..self }
    }

    /// Sets [`Target::PlainPlus`].
    pub(super) const fn within_plus(self, factor: f64, allowance: f64) -> Self {
        Self { target: Some(Target::PlainPlus { factor, allowance }), ..self }
    }

    /// Sets [`Target::Growth`], which does not apply to the smallest size.
    pub(super) const fn growth(self, factor: f64) -> Self {
        Self { target: Some(Target::Growth(factor)), ..self }
    }

    /// Sets [`Target::Limit`].
    pub(super) const fn limit(self, limit: f64) -> Self {
        Self { target: Some(Target::Limit(limit)), ..self }
    }
}

impl Unit {
    pub(crate) fn better(self) -> Better {
        if self == Self::PerSecond { Better::Higher } else { Better::Lower }
    }

    /// Formats a value with this unit.
    pub(crate) fn show(self, value: f64) -> String {
        let suffix = match self {
            Self::Count => "",
            Self::Ms => " ms",
            Self::Seconds => " s",
            Self::PerSecond => " per s",
            Self::Percent => " %",
            Self::Mebibytes => " MiB",
            Self::Megabytes => " MB",
            Self::Kilobytes => " kB",
            Self::KilobytesPerSecond => " kB/s",
        };
        number(value) + suffix
    }
}
