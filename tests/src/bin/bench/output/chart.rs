//! A Mermaid chart of our figures in relation to those of LXD.

use super::{Figure, targets};
use crate::report::Source;

/// LXD's value on the axis.
const LXD_PERCENT: f64 = 100.0;
/// The axis ends at a multiple of this value.
const STEP_PERCENT: f64 = 10.0;

pub(super) struct Bar {
    label: &'static str,
    /// Our cost as a share of LXD's.
    percent: f64,
}

impl Bar {
    /// Returns the bar of a figure, if both daemons have a value.
    pub(super) fn of(label: &'static str, figure: Figure<'_>) -> Option<Self> {
        let gain = targets::gain(figure, figure.median(Source::Debian))?;
        Some(Self { label, percent: LXD_PERCENT / gain })
    }
}

/// Returns the chart below a heading. A line marks the value of LXD.
pub(super) fn section(bars: &[Bar]) -> String {
    let heading = "## Compared with LXD";
    if bars.is_empty() {
        return format!("{heading}\n\nNo row has values of both daemons.\n\n");
    }

    let series = |value: fn(&Bar) -> String| bars.iter().map(value).collect::<Vec<_>>().join(", ");
    let labels = series(|bar| format!("\"{}\"", bar.label));
    let ours = series(|bar| format!("{:.1}", bar.percent));
    let lxd = series(|_| LXD_PERCENT.to_string());

    let longest = bars.iter().map(|bar| bar.percent).fold(LXD_PERCENT, f64::max);
    let end = (longest / STEP_PERCENT).ceil() * STEP_PERCENT;

    format!(
        r#"{heading}

```mermaid
xychart-beta horizontal
    x-axis [{labels}]
    y-axis "Time or size in percent of LXD (shorter is better)" 0 --> {end}
    bar [{ours}]
    line [{lxd}]
```

"#
    )
}
