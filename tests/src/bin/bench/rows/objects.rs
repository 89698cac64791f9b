//! Rows for storage pools, volumes and networks.

use super::{
    Line, Row,
    Unit::{Ms, Percent},
    VOLUMES,
    When::{Growth, Long},
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::PoolCreate, Long, Ms, "`lxc storage create`, 4 calls").lxd(3.2),
    line(Row::PoolDelete, Long, Ms, "`lxc storage delete`").lxd(2.3),
    line(Row::NetworkCreate, Long, Ms, "`lxc network create`, 4 calls").lxd(6.3),
    line(Row::NetworkDelete, Long, Ms, "`lxc network delete`").lxd(5.0),
    line(Row::VolumeCopy, Long, Ms, "`lxc storage volume copy` of 100 MiB").lxd(1.7),
    line(Row::VolumesList, Growth, Ms, "`lxc storage volume list` with {} volumes")
        .sizes(&[VOLUMES]),
    line(
        Row::MeshTransfer,
        Long,
        Percent,
        "sending 2 GB between instances on two members, compared with their hosts",
    )
    .limit(140.0),
    line(Row::MeshLatency, Long, Percent, "duration of a ping, compared with their hosts")
        .limit(200.0),
    line(Row::FanTransfer, Long, Percent, "sending 2 GB over a Fan, compared with a bridge")
        .limit(110.0),
    line(Row::OvnCreate, Long, Ms, "`lxc network create --type=ovn`").lxd(2.0),
    line(Row::OvnDelete, Long, Ms, "`lxc network delete` of an OVN network").lxd(2.0),
    line(Row::OvnAddress, Long, Ms, "`lxc launch` on OVN until the container has its address")
        .lxd(2.0),
];
