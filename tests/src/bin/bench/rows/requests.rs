//! Rows for reads and writes of the API.

use super::{
    DAEMONS, Line, Row,
    Unit::{Ms, PerSecond},
    When::{Always, Growth, Long},
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::List, Always, Ms, "`lxc cluster list`, whole process").lxd(5.0),
    line(Row::DaemonsList, Growth, Ms, "`lxc cluster list` with {} members").sizes(&[DAEMONS]),
    line(Row::GetLeader, Always, Ms, "list of members at the leader, local socket, median")
        .lxd(18.0),
    line(Row::GetOther, Always, Ms, "list of members at another member").lxd(12.0),
    line(Row::TlsLeader, Long, PerSecond, "list of members at the leader, 64 HTTPS connections")
        .lxd(34.0),
    line(Row::TlsOther, Long, PerSecond, "list of members at another member, 64 HTTPS connections")
        .lxd(29.0),
    line(Row::Tls, Always, Ms, "new TLS connection and `GET /1.0`").lxd(1.3),
    line(Row::ProfilesList, Growth, Ms, "list of {} profiles").sizes(&[1000]).lxd(930.0),
    line(Row::ProfilesList, Growth, Ms, "list of {} profiles").sizes(&[5000]).growth(5.0),
    line(Row::ProfilesList, Growth, Ms, "list of {} profiles").sizes(&[20_000]).growth(20.0),
    line(Row::Create1, Long, PerSecond, "creating profiles at the leader, 1 client").lxd(5.0),
    line(Row::Create16, Long, PerSecond, "creating profiles at the leader, 16 clients").lxd(20.0),
    line(Row::Update1, Long, PerSecond, "updating profiles at the leader, 1 client").lxd(28.0),
    line(Row::Update16, Long, PerSecond, "updating profiles at the leader, 16 clients").lxd(110.0),
];
