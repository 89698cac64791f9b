//! Rows for database replicas in a single process.

use super::{
    Line, Row,
    Unit::{Ms, PerSecond},
    When::Growth,
    line,
};

const MEMBERS: &[u32] = &[3, 5, 20, 50];

pub(super) const LINES: &[Line] = &[
    line(Row::CoreForm, Growth, Ms, "forming a group of {} members").sizes(MEMBERS),
    line(Row::Core1, Growth, PerSecond, "writes with {} members, 1 client at the leader")
        .sizes(MEMBERS),
    line(Row::Core16, Growth, PerSecond, "writes with {} members, 16 clients at the leader")
        .sizes(MEMBERS),
    line(Row::CoreFailover, Growth, Ms, "leader of {} members stops, until the next write")
        .sizes(MEMBERS),
];
