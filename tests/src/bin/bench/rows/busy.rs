//! Rows for a cluster whose cores are busy.

use super::{
    Line, Row,
    Unit::{Count, Ms},
    When::Busy,
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::BusyLeaders, Busy, Count, "changes of the leader").limit(0.0),
    line(Row::BusyP50, Busy, Ms, "update of a profile, median"),
    line(Row::BusyP99, Busy, Ms, "update of a profile, 99th percentile"),
];
