//! The rows of the benchmark: names, units and targets.

use serde::Serialize;

use self::When::{Always, Busy, Long};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Row {
    ColdApi,
    ColdReady,
    RestartApi,
    RestartReady,
    RestartOnline,
    Bootstrap,
    Token,
    JoinSecond,
    JoinThird,
    JoinPassword,
    Remove,
    List,
    GetLeader,
    GetOther,
    TlsLeader,
    TlsOther,
    Tls,
    Create1,
    Create16,
    Update1,
    Update16,
    Failover,
    FailoverErrors,
    Cut,
    CutErrors,
    Stop,
    StopErrors,
    InstanceLaunch,
    InstanceAddress,
    InstanceInit,
    InstanceCopy,
    InstanceStart,
    InstanceExec,
    InstanceExec50,
    InstanceStop,
    InstanceForce,
    InstanceSnapshot,
    InstanceDelete,
    InstanceImport,
    InstanceLaunch50,
    InstanceList,
    InstanceFast,
    InstanceMonitor,
    InstanceDaemon,
    PoolCreate,
    PoolDelete,
    NetworkCreate,
    NetworkDelete,
    VolumeCopy,
    MeshTransfer,
    MeshLatency,
    FanTransfer,
    OvnCreate,
    OvnDelete,
    OvnAddress,
    MemoryIdle,
    IdleCpu,
    IdleNetwork,
    SizeLxd,
    SizeLxc,
    WrittenMemory,
    WrittenDisk,
    ProfilesCreate,
    ProfilesList,
    ProfilesMembers,
    ProfilesJoin,
    DaemonsJoin,
    DaemonsList,
    DaemonsCreate,
    DaemonsIdleCpu,
    DaemonsFailover,
    PoolsList,
    NetworksList,
    NetworksStart,
    NetworksStartCpu,
    NetworksStartMemory,
    VolumesList,
    SpreadList,
    SpreadListCut,
    CoreForm,
    Core1,
    Core16,
    CoreFailover,
    ProtectedOutage,
    ProtectedIdle,
    ProtectedRoundUnchanged,
    ProtectedSendUnchanged,
    ProtectedRsyncUnchanged,
    ProtectedRoundChanged,
    ProtectedSendChanged,
    ProtectedRsyncChanged,
    ProtectedRoundBytes,
    ProtectedSendBytes,
    ProtectedRsyncBytes,
    ProtectedBtrfsWriteAlone,
    ProtectedBtrfsWriteLongest,
    ProtectedBtrfsWriteP99,
    ProtectedDirWriteAlone,
    ProtectedDirWriteLongest,
    ProtectedDirWriteP99,
    OffsiteFirst,
    OffsiteResticFirst,
    OffsiteRatio,
    OffsiteChanged,
    OffsiteResticChanged,
    OffsiteBytes,
    OffsiteResticBytes,
    OffsiteFile,
    OffsiteMemory,
    BusyLeaders,
    BusyP50,
    BusyP99,
}

impl Row {
    /// Returns the name in the JSON and on the command line.
    pub(crate) fn id(self) -> String {
        let id = serde_json::to_value(self).ok();
        id.as_ref().and_then(serde_json::Value::as_str).unwrap_or_default().to_owned()
    }
}

/// The condition under which a row is measured, unless rows are named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    Always,
    /// Rows that take seconds per round.
    Long,
    /// Rows that take minutes and are measured once after the rounds.
    Growth,
    Busy,
}

/// The description of a row, which may have a value per size.
pub(crate) struct Line {
    pub(crate) row: Row,
    pub(crate) when: When,
    pub(crate) unit: &'static str,
    pub(crate) name: &'static str,
    sizes: Sizes,
}

enum Sizes {
    /// A single value with its target.
    Target(f64),
    /// Several sizes, each with an optional target.
    Grown(&'static [(u32, Option<f64>)]),
}

impl Line {
    /// Returns sizes and targets; the size is 0 for a single value.
    pub(crate) fn sizes(&self) -> Vec<(u32, Option<f64>)> {
        match self.sizes {
            Sizes::Target(target) => vec![(0, Some(target))],
            Sizes::Grown(sizes) => sizes.to_vec(),
        }
    }
}

const fn at(row: Row, when: When, unit: &'static str, target: f64, name: &'static str) -> Line {
    Line { row, when, unit, name, sizes: Sizes::Target(target) }
}

const fn grown(
    row: Row,
    unit: &'static str,
    sizes: &'static [(u32, Option<f64>)],
    name: &'static str,
) -> Line {
    Line { row, when: When::Growth, unit, name, sizes: Sizes::Grown(sizes) }
}

/// Returns [`FILES`] with a target for the larger number.
const fn files(target: f64) -> [(u32, Option<f64>); 2] {
    [FILES[0], (FILES[1].0, Some(target))]
}

/// Number of writes after which memory and disk are measured.
pub(crate) const WRITES: u32 = 8100;
/// Number of members of the large cluster.
pub(crate) const DAEMONS: u8 = 20;
/// Number of pools, and of networks.
pub(crate) const OBJECTS: u32 = 200;
/// Number of custom volumes.
pub(crate) const VOLUMES: u32 = 10_000;
/// Number of instances that are spread over ten members.
pub(crate) const INSTANCES: u32 = 1000;
/// Numbers of networks at a start.
const NETWORKS: &[(u32, Option<f64>)] = &[(20, None), (OBJECTS, None)];
/// Numbers of profiles.
const PROFILES: &[(u32, Option<f64>)] = &[(1000, None), (5000, None), (20_000, None)];
/// Numbers of replicas in one process.
const CORE: &[(u32, Option<f64>)] = &[(3, None), (5, None), (20, None), (50, None)];
/// Numbers of files in a container with replicas or backups.
const FILES: &[(u32, Option<f64>)] = &[(2000, None), (100_000, None)];
const OF_DAEMONS: &[(u32, Option<f64>)] = &[(DAEMONS as u32, None)];

/// All rows in the order of the tables.
pub(crate) const LINES: &[Line] = &[
    at(Row::ColdApi, Always, "ms", 60.0, "cold start until the API answers"),
    at(Row::ColdReady, Always, "ms", 80.0, "cold start until `waitready` returns"),
    at(Row::RestartApi, Always, "ms", 100.0, "restart of a member until the API answers"),
    at(Row::RestartReady, Always, "ms", 150.0, "restart of a member until `waitready` returns"),
    at(Row::RestartOnline, Long, "ms", 300.0, "restart of an OFFLINE member until it is ONLINE"),
    at(Row::Bootstrap, Always, "ms", 250.0, "`lxd init --preseed`, bootstrap with pool and bridge"),
    at(Row::Token, Always, "ms", 8.0, "`lxc cluster add`"),
    at(Row::JoinSecond, Always, "ms", 300.0, "join by token, second member"),
    at(Row::JoinThird, Always, "ms", 350.0, "join by token, third member"),
    at(Row::JoinPassword, Always, "ms", 300.0, "join by trust password, second member"),
    at(Row::Remove, Always, "ms", 300.0, "`lxc cluster remove` of the second member"),
    at(Row::List, Always, "ms", 5.0, "`lxc cluster list`"),
    at(
        Row::GetLeader,
        Always,
        "ms",
        0.15,
        "GET members?recursion=1 at the leader, unix socket, p50",
    ),
    at(Row::GetOther, Always, "ms", 0.3, "GET members?recursion=1 at a follower, unix socket, p50"),
    at(
        Row::TlsLeader,
        Long,
        "per s",
        15_000.0,
        "GET members?recursion=1 at the leader, 64 HTTPS connections",
    ),
    at(
        Row::TlsOther,
        Long,
        "per s",
        10_000.0,
        "GET members?recursion=1 at a follower, 64 HTTPS connections",
    ),
    at(Row::Tls, Always, "ms", 1.0, "new TLS connection and GET /1.0"),
    at(Row::Create1, Long, "per s", 800.0, "profile create, 1 client at the leader"),
    at(Row::Create16, Long, "per s", 4000.0, "profile create, 16 clients at the leader"),
    at(Row::Update1, Long, "per s", 800.0, "profile update, 1 client at the leader"),
    at(Row::Update16, Long, "per s", 4000.0, "profile update, 16 clients at the leader"),
    at(Row::Failover, Long, "ms", 200.0, "kill -9 of the leader until the next write elsewhere"),
    at(Row::FailoverErrors, Long, "", 0.0, "kill -9 of the leader: errors of that writer"),
    at(Row::Cut, Long, "ms", 1500.0, "leader isolated (no reset) until the next write elsewhere"),
    at(Row::CutErrors, Long, "", 0.0, "leader isolated: errors of that writer"),
    at(Row::Stop, Long, "ms", 100.0, "graceful stop of the leader: longest gap between writes"),
    at(Row::StopErrors, Long, "", 0.0, "graceful stop of the leader: errors of that writer"),
    at(Row::InstanceLaunch, Long, "ms", 90.0, "`lxc launch`"),
    at(Row::InstanceAddress, Long, "ms", 250.0, "`lxc launch` until the container has its address"),
    at(Row::InstanceInit, Long, "ms", 25.0, "`lxc init`"),
    at(Row::InstanceCopy, Long, "ms", 25.0, "`lxc copy` of a stopped container"),
    at(Row::InstanceStart, Long, "ms", 75.0, "`lxc start`"),
    at(Row::InstanceExec, Long, "ms", 15.0, "`lxc exec web true`"),
    at(Row::InstanceExec50, Long, "ms", 350.0, "the same 50 times, 8 at a time"),
    at(Row::InstanceStop, Long, "ms", 75.0, "`lxc stop`"),
    at(Row::InstanceForce, Long, "ms", 65.0, "`lxc stop --force`"),
    at(Row::InstanceSnapshot, Long, "ms", 40.0, "`lxc snapshot`"),
    at(Row::InstanceDelete, Long, "ms", 40.0, "`lxc delete`"),
    at(Row::InstanceImport, Long, "ms", 90.0, "`lxc image import` of 1 MB"),
    at(Row::InstanceLaunch50, Long, "ms", 3000.0, "50 `lxc launch` at once"),
    at(Row::InstanceList, Long, "ms", 15.0, "`lxc list` with 51 running containers"),
    at(Row::InstanceFast, Long, "ms", 8.0, "`lxc list --fast` with 51 running containers"),
    at(Row::InstanceMonitor, Long, "MiB", 0.6, "memory of a container's monitor (PSS)"),
    at(Row::InstanceDaemon, Long, "MiB", 25.0, "memory of the daemon with 51 containers (PSS)"),
    at(Row::PoolCreate, Long, "ms", 100.0, "`lxc storage create` on three members, 4 calls"),
    at(Row::PoolDelete, Long, "ms", 50.0, "`lxc storage delete`"),
    at(Row::NetworkCreate, Long, "ms", 200.0, "`lxc network create` on three members, 4 calls"),
    at(Row::NetworkDelete, Long, "ms", 100.0, "`lxc network delete`"),
    at(Row::VolumeCopy, Long, "ms", 300.0, "`lxc storage volume copy` of 100 MiB"),
    at(
        Row::MeshTransfer,
        Long,
        "%",
        140.0,
        "sending 2 GB between instances on two members, compared with their hosts",
    ),
    at(Row::MeshLatency, Long, "%", 200.0, "the same for the duration of a ping"),
    at(Row::FanTransfer, Long, "%", 110.0, "sending 2 GB over a Fan, compared with a bridge"),
    at(Row::OvnCreate, Long, "ms", 850.0, "`lxc network create --type=ovn` on three members"),
    at(Row::OvnDelete, Long, "ms", 125.0, "`lxc network delete` of an OVN network"),
    at(
        Row::OvnAddress,
        Long,
        "ms",
        285.0,
        "`lxc launch` on OVN until the container has its address",
    ),
    at(Row::MemoryIdle, Always, "MiB", 15.0, "memory of a member (PSS), after joining"),
    at(
        Row::WrittenMemory,
        When::Growth,
        "MiB",
        30.0,
        "memory of the leader (PSS), after 8,100 writes",
    ),
    at(
        Row::WrittenDisk,
        When::Growth,
        "MiB",
        20.0,
        "database directory of the leader, after 8,100 writes",
    ),
    at(Row::IdleCpu, Long, "%", 0.4, "idle: CPU of the leader"),
    at(
        Row::IdleNetwork,
        Long,
        "kB/s",
        10.0,
        "idle: network traffic of the leader, both directions",
    ),
    at(Row::SizeLxd, Always, "MiB", 20.0, "size of `lxd`"),
    at(Row::SizeLxc, Always, "MiB", 6.0, "size of `lxc`"),
    at(Row::BusyLeaders, Busy, "", 0.0, "all cores busy: changes of the leader"),
    at(Row::BusyP50, Busy, "ms", 50.0, "all cores busy: profile update, 1 client, p50"),
    at(Row::BusyP99, Busy, "ms", 500.0, "all cores busy: profile update, 1 client, p99"),
    grown(
        Row::ProfilesCreate,
        "per s",
        PROFILES,
        "profile create, 1 client, by number of profiles",
    ),
    grown(
        Row::ProfilesList,
        "ms",
        &[(1000, Some(5.0)), (5000, Some(25.0)), (20_000, Some(100.0))],
        "GET profiles?recursion=1 by number of profiles",
    ),
    grown(Row::ProfilesMembers, "ms", PROFILES, "GET members?recursion=1 by number of profiles"),
    grown(
        Row::ProfilesJoin,
        "ms",
        &[(1000, Some(400.0)), (5000, None), (20_000, Some(600.0))],
        "join by number of profiles",
    ),
    grown(Row::DaemonsJoin, "ms", OF_DAEMONS, "19 concurrent joins until the last returns"),
    grown(Row::DaemonsList, "ms", OF_DAEMONS, "`lxc cluster list` by number of members"),
    grown(
        Row::DaemonsCreate,
        "per s",
        OF_DAEMONS,
        "profile create, 16 clients, by number of members",
    ),
    grown(Row::DaemonsIdleCpu, "%", OF_DAEMONS, "idle: CPU of the leader by number of members"),
    grown(Row::DaemonsFailover, "ms", OF_DAEMONS, "kill -9 of the leader by number of members"),
    grown(Row::PoolsList, "ms", &[(OBJECTS, None)], "`lxc storage list` by number of pools"),
    grown(Row::NetworksList, "ms", &[(OBJECTS, None)], "`lxc network list` by number of networks"),
    grown(Row::NetworksStart, "ms", NETWORKS, "start until ready, by number of networks"),
    grown(Row::NetworksStartCpu, "ms", NETWORKS, "CPU of the daemon and its programs until then"),
    grown(Row::NetworksStartMemory, "MiB", NETWORKS, "memory of the daemon (PSS) after that start"),
    grown(
        Row::VolumesList,
        "ms",
        &[(VOLUMES, Some(300.0))],
        "`lxc storage volume list` by number of volumes",
    ),
    grown(
        Row::SpreadList,
        "ms",
        &[(INSTANCES, Some(300.0))],
        "`lxc list` on ten members, by number of instances",
    ),
    grown(
        Row::SpreadListCut,
        "ms",
        &[(INSTANCES, Some(500.0))],
        "the same with an unreachable member",
    ),
    grown(Row::CoreForm, "ms", CORE, "replicas in one process: forming the group"),
    grown(Row::Core1, "per s", CORE, "replicas in one process: writes, 1 client at the leader"),
    grown(Row::Core16, "per s", CORE, "replicas in one process: writes, 16 clients at the leader"),
    grown(
        Row::CoreFailover,
        "ms",
        CORE,
        "replicas in one process: stop of the leader until a write",
    ),
    grown(
        Row::ProtectedOutage,
        "s",
        &[(1, Some(20.0)), (50, Some(30.0))],
        "power loss until all containers answer again",
    ),
    grown(
        Row::ProtectedIdle,
        "%",
        &[(5, None), (100, Some(5.0))],
        "idle protected containers: CPU of all members",
    ),
    grown(
        Row::ProtectedRoundUnchanged,
        "ms",
        &files(100.0),
        "round on btrfs by number of files, unchanged",
    ),
    grown(Row::ProtectedSendUnchanged, "ms", FILES, "the same with `btrfs send` and `receive`"),
    grown(Row::ProtectedRsyncUnchanged, "ms", FILES, "the same with rsync"),
    grown(
        Row::ProtectedRoundChanged,
        "ms",
        &files(1500.0),
        "round on btrfs, 1 % of the files changed",
    ),
    grown(Row::ProtectedSendChanged, "ms", FILES, "the same with `btrfs send` and `receive`"),
    grown(Row::ProtectedRsyncChanged, "ms", FILES, "the same with rsync"),
    grown(Row::ProtectedRoundBytes, "MB", &files(12.0), "data of that round"),
    grown(Row::ProtectedSendBytes, "MB", FILES, "the same with `btrfs send`"),
    grown(Row::ProtectedRsyncBytes, "MB", FILES, "the same with rsync"),
    grown(Row::ProtectedBtrfsWriteAlone, "ms", FILES, "longest write on btrfs without replicas"),
    grown(Row::ProtectedBtrfsWriteLongest, "ms", FILES, "the same during rounds"),
    grown(Row::ProtectedBtrfsWriteP99, "ms", FILES, "write during rounds, p99"),
    grown(Row::ProtectedDirWriteAlone, "ms", FILES, "longest write on dir without replicas"),
    grown(Row::ProtectedDirWriteLongest, "ms", FILES, "the same during rounds"),
    grown(Row::ProtectedDirWriteP99, "ms", FILES, "write during rounds, p99"),
    grown(Row::OffsiteFirst, "s", FILES, "first backup by number of files (LXD: `lxc export`)"),
    grown(Row::OffsiteResticFirst, "s", FILES, "the same with plain restic"),
    grown(Row::OffsiteRatio, "%", &files(115.0), "first backup, compared with plain restic"),
    grown(Row::OffsiteChanged, "s", FILES, "backup, 1 % of the files changed"),
    grown(Row::OffsiteResticChanged, "s", FILES, "the same with plain restic"),
    grown(Row::OffsiteBytes, "MB", &files(15.0), "data that this backup stores"),
    grown(Row::OffsiteResticBytes, "MB", FILES, "the same with plain restic"),
    grown(Row::OffsiteFile, "s", &files(3.0), "restore of one file"),
    grown(Row::OffsiteMemory, "MiB", FILES, "peak growth of the daemon's memory (RSS) meanwhile"),
];
