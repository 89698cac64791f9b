//! The table of actions that jobs record, in which they are looked up after a crash.

use lxd_backups::DiscardRestored;
use lxd_control::cluster::server_config::RestoreAddresses;
use lxd_control::cluster::{AbandonJoin, ActivateMember, LeaveCluster, RemoveReplica};
use lxd_control::protection::{ActivatedReplica, ClonedVolumes};
use lxd_member::jobs::{Action, finish, undo};
use lxd_resources::everywhere::{Delete, EndCreation};
use lxd_resources::networks::rename::RenameNetwork;
use lxd_resources::networks::{Networks, RestoreNetwork};
use lxd_resources::pools::Pools;
use lxd_workloads::data::claims::DiscardData;
use lxd_workloads::data::pause::Unpause;
use lxd_workloads::data::replacement::Replacement;
use lxd_workloads::data::snapshots::{DeleteSnapshot, RemoveSnapshot, RenameSnapshot};
use lxd_workloads::instances::exports::from_backup::{DeleteTested, ReplaceInstance};
use lxd_workloads::instances::trial::DeleteEnclosure;
use lxd_workloads::instances::{
    ArrivingData, DiscardCopy, InstanceData, MovingData, RecoveredReplica, ReleaseInstance,
    RenameInstance, RestoreGroup, RestoreSnapshot, StartMoved, UsedReplica,
};
use lxd_workloads::replicas::stranded::AdoptedCopy;
use lxd_workloads::sites::ReplaceCopies;
use lxd_workloads::volumes::{
    EndMove, GrowVolume, ReleaseVolume, RenameVolume, ResizeVolume, VolumeData,
};

/// All undo actions, and all actions that complete jobs.
pub const ACTIONS: &[Action] = &[
    undo::<AbandonJoin>(),
    undo::<ActivatedReplica>(),
    undo::<AdoptedCopy>(),
    undo::<ArrivingData>(),
    undo::<ClonedVolumes>(),
    undo::<Delete<Networks>>(),
    undo::<Delete<Pools>>(),
    undo::<DeleteEnclosure>(),
    undo::<DeleteTested>(),
    undo::<DiscardCopy>(),
    undo::<DiscardData>(),
    undo::<DiscardRestored>(),
    undo::<EndCreation<Networks>>(),
    undo::<EndCreation<Pools>>(),
    undo::<EndMove>(),
    undo::<InstanceData>(),
    undo::<MovingData>(),
    undo::<RecoveredReplica>(),
    undo::<ReleaseInstance>(),
    undo::<ReleaseVolume>(),
    undo::<RemoveReplica>(),
    undo::<RemoveSnapshot>(),
    undo::<RenameNetwork>(),
    undo::<GrowVolume>(),
    undo::<ResizeVolume>(),
    undo::<RestoreAddresses>(),
    undo::<RestoreNetwork>(),
    undo::<StartMoved>(),
    undo::<Unpause>(),
    undo::<UsedReplica>(),
    undo::<VolumeData>(),
    finish::<ActivateMember>(),
    finish::<DeleteSnapshot>(),
    finish::<InstanceData>(),
    finish::<LeaveCluster>(),
    finish::<lxd_workloads::instances::RebuildInstance>(),
    finish::<RenameInstance>(),
    finish::<RenameSnapshot>(),
    finish::<RenameVolume>(),
    finish::<ReplaceCopies>(),
    finish::<ReplaceInstance>(),
    finish::<Replacement>(),
    finish::<RestoreGroup>(),
    finish::<RestoreSnapshot>(),
    finish::<VolumeData>(),
];
