//! Rows for memory, disk space and the cost of an idle cluster.

use super::{
    DAEMONS, Line, Row,
    Unit::{KilobytesPerSecond, Mebibytes, Percent},
    When::{Always, Growth, Long},
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::MemoryIdle, Always, Mebibytes, "memory of a member after joining (PSS)").limit(15.0),
    line(Row::WrittenMemory, Growth, Mebibytes, "memory of the leader after 8,100 writes (PSS)")
        .limit(30.0),
    line(Row::ChurnMemory, Growth, Mebibytes, "anonymous memory after 300 short-lived containers")
        .limit(50.0),
    line(Row::WrittenDisk, Growth, Mebibytes, "database directory after 8,100 writes").limit(20.0),
    line(Row::IdleCpu, Always, Percent, "idle leader: CPU time").lxd(2.0),
    line(Row::DaemonsIdleCpu, Growth, Percent, "idle leader of {} members: CPU time")
        .sizes(&[DAEMONS]),
    line(
        Row::IdleNetwork,
        Long,
        KilobytesPerSecond,
        "idle leader: network traffic, both directions",
    )
    .limit(10.0),
    line(Row::SizeLxd, Always, Mebibytes, "size of `lxd`").limit(20.0),
    line(Row::SizeLxc, Always, Mebibytes, "size of `lxc`").limit(6.0),
];
