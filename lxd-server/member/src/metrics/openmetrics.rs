//! The text format OpenMetrics 1.0: metric families with their samples, in the order in which they are added.
//!
//! The crate `prometheus-client` is not used. The counters belong to the database and the API, and an adapter to its
//! collectors would be as long as this writer.

use std::fmt::{Display, Write};

use replicated_sqlite::Distribution;

/// The name and the value of a label.
pub type Label<'a> = (&'a str, &'a str);

/// A metrics text under construction.
#[derive(Debug, Default)]
pub struct Text(String);

/// A metric family: samples with a common name, type and help text. A family without samples is left out.
#[derive(Debug)]
pub struct Family<'a> {
    text: &'a mut String,
    kind: &'static str,
    name: &'a str,
    help: &'a str,
    has_samples: bool,
}

impl Text {
    /// Starts a counter, a value that only grows. `name` lacks the suffix `_total`, which its samples get.
    pub fn counter<'a>(&'a mut self, name: &'a str, help: &'a str) -> Family<'a> {
        self.family("counter", name, help)
    }

    /// Starts a gauge, a value that goes up and down.
    pub fn gauge<'a>(&'a mut self, name: &'a str, help: &'a str) -> Family<'a> {
        self.family("gauge", name, help)
    }

    /// Starts a histogram of durations. `name` ends in `_seconds`.
    pub fn histogram<'a>(&'a mut self, name: &'a str, help: &'a str) -> Family<'a> {
        self.family("histogram", name, help)
    }

    /// Returns the complete text.
    pub fn finish(mut self) -> String {
        self.0.push_str("# EOF\n");
        self.0
    }

    fn family<'a>(&'a mut self, kind: &'static str, name: &'a str, help: &'a str) -> Family<'a> {
        Family { text: &mut self.0, kind, name, help, has_samples: false }
    }
}

impl Family<'_> {
    /// Adds a sample to a counter or a gauge.
    pub fn sample(&mut self, labels: &[Label<'_>], value: impl Display) -> &mut Self {
        let suffix = if self.kind == "counter" { "_total" } else { "" };
        self.line(suffix, labels, None, value);
        self
    }

    /// Adds the buckets, sum and count of a histogram.
    pub fn times(&mut self, labels: &[Label<'_>], times: &Distribution) -> &mut Self {
        let mut count = 0;
        let bounds = Distribution::BOUNDS.map(|micros| seconds(micros).to_string());
        for (bound, more) in bounds.iter().map(String::as_str).chain(["+Inf"]).zip(times.counts) {
            count += more;
            self.line("_bucket", labels, Some(bound), count);
        }
        self.line("_sum", labels, None, times.total.as_secs_f64());
        self.line("_count", labels, None, count);
        self
    }

    fn line(
        &mut self,
        suffix: &str,
        labels: &[Label<'_>],
        bound: Option<&str>,
        value: impl Display,
    ) {
        let Self { text, kind, name, help, has_samples } = self;
        if !std::mem::replace(has_samples, true) {
            let _ = write!(text, "# TYPE {name} {kind}\n# HELP {name} {}\n", escaped(help));
        }
        let labels = labels.iter().copied().chain(bound.map(|bound| ("le", bound)));
        let labels: Vec<_> =
            labels.map(|(label, value)| format!("{label}=\"{}\"", escaped(value))).collect();
        let labels = match labels.is_empty() {
            true => String::new(),
            false => format!("{{{}}}", labels.join(",")),
        };
        let _ = writeln!(text, "{name}{suffix}{labels} {value}");
    }
}

/// Formats a bound in seconds in the canonical form of OpenMetrics ("1.0", not "1").
fn seconds(micros: u64) -> impl Display {
    let whole = micros / 1_000_000;
    let rest = format!("{:06}", micros % 1_000_000);
    let rest = rest.trim_end_matches('0');
    format!("{whole}.{}", if rest.is_empty() { "0" } else { rest })
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn text_follows_openmetrics() {
        let mut text = Text::default();
        text.gauge("a_nobody", "Not there.");
        text.counter("a_things", "Things,\n\"all\".").sample(&[("kind", "a\\b")], 3);
        text.gauge("a_level", "Level.").sample(&[], 0.5).sample(&[("of", "x")], 1);
        let mut counts = [0; Distribution::BOUNDS.len() + 1];
        (counts[0], counts[13], counts[16]) = (2, 1, 1);
        let times = Distribution { counts, total: Duration::from_millis(11_500) };
        text.histogram("a_wait_seconds", "Waits.").times(&[("at", "y")], &times);
        let text = text.finish();
        let (plain, buckets) = text.split_once("# TYPE a_wait_seconds histogram\n").unwrap();
        let expected = "# TYPE a_things counter\n# HELP a_things Things,\\n\\\"all\\\".\n\
            a_things_total{kind=\"a\\\\b\"} 3\n\
            # TYPE a_level gauge\n# HELP a_level Level.\na_level 0.5\na_level{of=\"x\"} 1\n";
        assert_eq!(plain, expected);
        for line in [
            "# HELP a_wait_seconds Waits.\n",
            "\na_wait_seconds_bucket{at=\"y\",le=\"0.00005\"} 2\n",
            "\na_wait_seconds_bucket{at=\"y\",le=\"0.5\"} 2\n",
            "\na_wait_seconds_bucket{at=\"y\",le=\"1.0\"} 3\n",
            "\na_wait_seconds_bucket{at=\"y\",le=\"10.0\"} 3\n",
            "\na_wait_seconds_bucket{at=\"y\",le=\"+Inf\"} 4\n",
            "\na_wait_seconds_sum{at=\"y\"} 11.5\na_wait_seconds_count{at=\"y\"} 4\n# EOF\n",
        ] {
            assert!(buckets.contains(line), "{line:?} in {buckets}");
        }
    }
}
