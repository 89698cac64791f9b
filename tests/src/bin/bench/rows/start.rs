//! Rows for the start and the restart of a daemon.

use super::{
    Line, Row,
    Unit::Ms,
    When::{Always, Long},
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::ColdApi, Always, Ms, "cold start until the API answers").lxd(5.0),
    line(Row::ColdReady, Always, Ms, "cold start until `waitready` returns").lxd(3.7),
    line(Row::RestartApi, Always, Ms, "restart of a member until the API answers").lxd(11.0),
    line(Row::RestartReady, Always, Ms, "restart of a member until `waitready` returns").lxd(11.0),
    line(Row::RestartOnline, Long, Ms, "restart of an `OFFLINE` member until it is `ONLINE`")
        .lxd(13.0),
];
