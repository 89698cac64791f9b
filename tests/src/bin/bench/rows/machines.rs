//! Rows for emulated virtual machines.

use super::{
    Line, Row,
    Unit::{Mebibytes, Seconds},
    When::Growth,
    line,
};

/// The sizes of disks with the same data.
const GIBIBYTES: &[u32] = &[1, 100];

pub(super) const LINES: &[Line] = &[
    line(Row::MachineBoot, Growth, Seconds, "`lxc start` until `lxc exec` answers, BIOS")
        .plain("plain QEMU")
        .within(1.15),
    line(Row::MachineMemory, Growth, Mebibytes, "memory of the monitor and the supervisor (PSS)")
        .limit(10.0),
    line(Row::MachineImport, Growth, Seconds, "`lxc import` of 300 MiB in compressed qcow2, btrfs")
        .plain("`qemu-img convert`")
        .within(1.2),
    copy(Row::MachineCopyDir, "300 MiB on a disk of {} GiB: `lxc copy`, `dir`"),
    copy(Row::MachineCopyMember, "300 MiB on a disk of {} GiB: copy to another member, `dir`"),
];

/// Returns a row whose time follows the data of a disk, not its size.
const fn copy(row: Row, name: &'static str) -> Line {
    line(row, Growth, Seconds, name).sizes(GIBIBYTES).growth(1.5)
}
