//! Rows for the loss of the leader.

use super::{
    DAEMONS, Line, Row,
    Unit::{Count, Ms},
    When::{Growth, Long},
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::Failover, Long, Ms, "leader killed, until the next write at another member")
        .limit(200.0),
    line(Row::DaemonsFailover, Growth, Ms, "leader of {} members killed, until the next write")
        .sizes(&[DAEMONS]),
    line(Row::Cut, Long, Ms, "leader's network link cut, until the next write").limit(1500.0),
    line(Row::Stop, Long, Ms, "leader stopped normally, longest gap between writes").lxd(8.3),
    line(Row::FailoverErrors, Long, Count, "errors seen by the writing client, leader killed")
        .limit(0.0),
    line(Row::CutErrors, Long, Count, "errors seen by the writing client, link cut").limit(0.0),
    line(Row::StopErrors, Long, Count, "errors seen by the writing client, leader stopped")
        .limit(0.0),
];
