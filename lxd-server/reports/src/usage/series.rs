//! A day of samples in a fixed amount of memory. A series that grows too long is averaged over longer periods.

use shared_api::usage::{Usage, UsageSample};
use std::mem;

const DAY: i64 = 24 * 3600;
/// The lengths of periods in seconds. Each divides the next.
const INTERVALS: [u32; 4] = [60, 180, 360, 720];
/// The number of periods above which the next interval is used.
const PERIODS_MAX: usize = 120;

/// The samples of a host or an instance.
#[derive(Default)]
pub(super) struct Series {
    /// The place of the interval in [`INTERVALS`].
    level: usize,
    periods: Vec<Period>,
}

/// The samples within one interval.
struct Period {
    average: UsageSample,
    count: u32,
}

impl Series {
    /// Adds the latest sample.
    pub(super) fn add(&mut self, sample: UsageSample) {
        self.push(Period { average: sample, count: 1 });

        if self.periods.len() > PERIODS_MAX && self.level + 1 < INTERVALS.len() {
            self.level += 1;
            for period in mem::take(&mut self.periods) {
                self.push(period);
            }
        }
    }

    /// Removes the samples that are older than a day, or in the future because the clock was set back.
    pub(super) fn expire(&mut self, now: i64) {
        self.periods.retain(|period| (now - DAY..=now).contains(&period.average.time));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.periods.is_empty()
    }

    pub(super) fn usage(&self) -> Usage {
        let samples = self.periods.iter().map(|period| period.average).collect();
        Usage { interval: INTERVALS[self.level], samples }
    }

    fn push(&mut self, new: Period) {
        let interval = i64::from(INTERVALS[self.level]);
        match self.periods.last_mut() {
            Some(last) if last.average.time / interval == new.average.time / interval => {
                last.merge(&new);
            }
            _ => self.periods.push(new),
        }
    }
}

impl Period {
    fn merge(&mut self, later: &Self) {
        let count = self.count + later.count;
        let cpu = |period: &Self| period.average.cpu * f64::from(period.count);
        let mean = |value: fn(&UsageSample) -> u64| {
            let total = |period: &Self| value(&period.average).saturating_mul(period.count.into());
            total(self).saturating_add(total(later)) / u64::from(count)
        };

        let average = UsageSample {
            time: later.average.time,
            cpu: (cpu(self) + cpu(later)) / f64::from(count),
            memory: mean(|sample| sample.memory),
            received: mean(|sample| sample.received),
            sent: mean(|sample| sample.sent),
        };
        *self = Self { average, count };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the series of an instance that is busy in every third minute.
    fn after_minutes(minutes: i64) -> Series {
        let mut series = Series::default();
        for time in (0..minutes * 60).step_by(60) {
            let load = if time % 180 == 0 { 6u8 } else { 0 };
            series.expire(time);
            series.add(UsageSample {
                time,
                cpu: load.into(),
                sent: load.into(),
                memory: 7,
                received: u64::MAX,
            });
        }
        series
    }

    #[test]
    fn a_long_series_is_averaged() {
        assert_eq!(after_minutes(120).usage().interval, 60);

        let usage = after_minutes(180).usage();
        assert_eq!((usage.interval, usage.samples.len()), (180, 60));
        for sample in usage.samples {
            assert_eq!((sample.cpu, sample.sent, sample.memory), (2.0, 2, 7));
        }
    }

    #[test]
    fn a_day_takes_six_kibibytes() {
        let series = after_minutes(3 * 24 * 60);
        assert_eq!(series.usage().samples[0].time, 2 * DAY - 60);
        assert!(series.periods.capacity() * size_of::<Period>() <= 6 * 1024);
    }

    #[test]
    fn samples_of_the_future_and_of_yesterday_expire() {
        let mut series = after_minutes(10);
        series.expire(90);
        assert_eq!(series.usage().samples.len(), 2);

        series.expire(DAY + 90);
        assert!(series.is_empty());
    }
}
