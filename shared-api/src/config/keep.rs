//! Keep rules such as `daily=7,monthly=12`, which thin out scheduled snapshots and backups as `restic forget` does.

use std::collections::BTreeMap;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::check::{Checked, ensure};

/// The names of the rules.
const PERIODS: [(&str, Period); 6] = [
    ("last", Period::Each),
    ("hourly", Period::Hour),
    ("daily", Period::Day),
    ("weekly", Period::Week),
    ("monthly", Period::Month),
    ("yearly", Period::Year),
];

/// A set of rules. `daily=7` keeps the newest copy of each of the last seven days that have one, so a pause of the schedule
/// deletes nothing. A copy stays if any rule keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules(BTreeMap<Period, usize>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Period {
    /// Each copy is a separate period.
    Each,
    Hour,
    Day,
    /// A week begins on Monday.
    Week,
    Month,
    Year,
}

impl Rules {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns rules that also keep the copies which `minimum` keeps. An empty minimum keeps none.
    #[must_use]
    pub fn at_least(mut self, minimum: &Self) -> Self {
        if self.is_empty() {
            return self;
        }

        for (period, count) in &minimum.0 {
            let own = self.0.entry(*period).or_default();
            *own = (*own).max(*count);
        }
        self
    }

    /// Returns for each of these times, which can have any order, whether its copy stays. Empty rules keep all copies, and
    /// all rules keep the newest.
    pub fn keeps(&self, times: &[Timestamp], zone: &TimeZone) -> Vec<bool> {
        self.choose(times, zone, <[usize]>::last)
    }

    /// Like [`Self::keeps`], but keeps the oldest copy of each period, so that further copies displace none.
    pub fn keeps_oldest(&self, times: &[Timestamp], zone: &TimeZone) -> Vec<bool> {
        self.choose(times, zone, <[usize]>::first)
    }

    /// Returns whether a rule counts single copies instead of periods.
    pub fn counts_copies(&self) -> bool {
        self.0.contains_key(&Period::Each)
    }

    fn choose(
        &self,
        times: &[Timestamp],
        zone: &TimeZone,
        of_period: fn(&[usize]) -> Option<&usize>,
    ) -> Vec<bool> {
        let mut kept = vec![self.is_empty(); times.len()];
        let mut order = Vec::from_iter(0..times.len());
        order.sort_by_key(|index| times[*index]);

        for (period, count) in &self.0 {
            let label = |index: &usize| period.label(times[*index], zone);
            let periods = order.chunk_by(|a, b| label(a).is_some() && label(a) == label(b));
            for index in periods.rev().take(*count).filter_map(of_period) {
                kept[*index] = true;
            }
        }
        kept
    }
}

impl Period {
    /// Returns numbers that only the times of one period have in common. A single copy has none.
    fn label(self, time: Timestamp, zone: &TimeZone) -> Option<(i16, [i8; 3])> {
        let time = zone.to_datetime(time);
        match self {
            Self::Each => None,
            Self::Hour => Some((time.year(), [time.month(), time.day(), time.hour()])),
            Self::Day => Some((time.year(), [time.month(), time.day(), 0])),
            Self::Week => {
                let week = time.date().iso_week_date();
                Some((week.year(), [week.week(), 0, 0]))
            }
            Self::Month => Some((time.year(), [time.month(), 0, 0])),
            Self::Year => Some((time.year(), [0; 3])),
        }
    }
}

impl FromStr for Rules {
    type Err = String;

    /// Parses rules that are separated by commas. An empty text has no rules.
    fn from_str(value: &str) -> Result<Self, String> {
        let mut rules = BTreeMap::new();
        if value.is_empty() {
            return Ok(Self(rules));
        }
        for rule in value.split(',') {
            let (name, count) = rule
                .split_once('=')
                .ok_or("Keep rules must be of the form: last=3,daily=7,monthly=12")?;
            let name = name.trim();
            let count = count.trim();
            let (_, period) =
                PERIODS.iter().find(|(known, _)| *known == name).ok_or_else(|| {
                    let known = PERIODS.map(|(name, _)| name).join(" ");
                    format!("Unknown keep rule \"{name}\" (not one of [{known}])")
                })?;
            let count = count
                .parse()
                .map_err(|_| format!("Invalid number \"{count}\" in keep rule \"{name}\""))?;
            let is_first = rules.insert(*period, count).is_none();
            ensure(is_first, || format!("Keep rule \"{name}\" is given twice"))?;
        }
        ensure(rules.values().any(|count| *count > 0), || {
            "At least one keep rule must be above 0".to_owned()
        })?;
        Ok(Self(rules))
    }
}

pub(super) fn check(value: &str) -> Checked {
    value.parse::<Rules>().map(drop)
}

#[cfg(test)]
#[path = "keep_tests.rs"]
mod tests;
