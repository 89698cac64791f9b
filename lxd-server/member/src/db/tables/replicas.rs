//! Replicas of instances on other members, their holders (`replicas`).

use super::json;
use super::volumes::Name;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{InstanceId, MemberId, PointId, Segment, SnapshotId, VolumeId};
use jiff::Timestamp;
use replicated_sqlite::{Select, SqliteRow};
use serde::{Deserialize, Serialize};
use shared_api::config::pool::DRIVERS;
use shared_api::config::{Devices, Map};
use shared_api::instances::identity::BASE_IMAGE;
use sqlx::{AssertSqlSafe, Row};
use std::collections::HashMap;

const SELECT: &str = "SELECT instance_id, node_id, contents, taken, pending, error FROM replicas";

/// The replica of an instance on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    pub instance: InstanceId,
    /// The node id of the holder.
    pub node: MemberId,
    pub contents: Option<PointContents>,
    /// The latest time at which the instance had the data. Without it, the contents are only the base of the next round.
    pub taken: Option<Timestamp>,
    /// The only round or takeover that may change the contents.
    pub pending: Option<PointId>,
    /// The error of the latest round, or empty. The commit of a round replaces it.
    pub error: String,
}

/// The volumes of an instance at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointContents {
    pub point: PointId,
    /// The root volume comes first.
    pub volumes: Vec<Replicated>,
    /// The devices with which custom volumes were attached. Points of earlier releases lack them.
    #[serde(default)]
    pub disks: Devices,
    /// The first segment with the writes of a machine since the point. They are part of the contents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<Segment>,
    /// Whether the contents have every write that the guest has seen acknowledged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_sync: bool,
    /// The keys that describe the image of the root volume. Points of earlier releases lack them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Map>,
    /// Whether a rebuild or a restore has replaced one of the volumes since the point.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replaced: bool,
}

impl PointContents {
    /// Returns the keys of the image at the point, if an instance with this configuration has another one by now.
    pub fn former_image(&self, config: &Map) -> Option<&Map> {
        self.image.as_ref().filter(|keys| keys.get(BASE_IMAGE) != config.get(BASE_IMAGE))
    }

    /// Returns the copy of a volume, in whichever pool it is.
    pub fn copy_of(&self, id: VolumeId) -> Option<&Replicated> {
        self.volumes.iter().find(|held| held.id == id)
    }

    /// Returns the copy of a volume, if it is in the present pool of that volume.
    pub fn find(&self, volume: &Replicated) -> Option<&Replicated> {
        self.volumes.iter().find(|held| (held.id, &held.pool) == (volume.id, &volume.pool))
    }
}

/// A volume that belongs to a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicated {
    pub id: VolumeId,
    pub pool: String,
    pub name: Name,
    /// The limit in bytes.
    pub size: Option<u64>,
    /// The length in bytes of the disk in a block volume, whose `size` only applies to new file systems.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub length: Option<u64>,
    /// The oldest comes first.
    pub snapshots: Vec<SnapshotId>,
}

impl Replicated {
    /// Returns this volume in the pool of its copy, and with the snapshots of that copy.
    pub fn as_in(&self, copy: &Self) -> Self {
        Self { pool: copy.pool.clone(), snapshots: copy.snapshots.clone(), ..self.clone() }
    }
}

impl Replica {
    /// Returns a replica without data.
    pub fn new(instance: InstanceId, node: MemberId) -> Self {
        Self { instance, node, contents: None, taken: None, pending: None, error: String::new() }
    }

    /// Returns the contents, if an instance can start from them.
    pub fn complete(&self) -> Option<&PointContents> {
        self.taken.and(self.contents.as_ref())
    }

    /// Returns whether the replica has every write that the guest has seen acknowledged.
    pub fn is_in_sync(&self) -> bool {
        self.complete().is_some_and(|held| held.is_in_sync)
    }

    /// Returns the volumes of which the replica has a complete copy.
    pub fn volume_ids(&self) -> Vec<VolumeId> {
        self.complete().iter().flat_map(|held| &held.volumes).map(|volume| volume.id).collect()
    }

    /// Returns the point that the holder has, and the one that may be on its way.
    pub fn points(&self) -> impl Iterator<Item = PointId> {
        self.contents.iter().map(|held| held.point).chain(self.pending)
    }
}

/// Returns whether a profile, a policy or an instance of the member `node` asks for replicas, any instance is still
/// protected, or a pool needs none.
pub fn are_used(tx: &mut Tx<'_>, node: MemberId) -> Result<bool> {
    let remote = DRIVERS.iter().filter(|driver| driver.capabilities.clones_across_members);
    let remote = Vec::from_iter(remote.map(|driver| driver.name)).join("', '");
    let query = format!(
        "SELECT EXISTS (SELECT 1 FROM replicas) OR EXISTS (SELECT 1 FROM instances_reports)
        OR EXISTS (SELECT 1 FROM storage_pools WHERE driver IN ('{remote}'))
        OR EXISTS (SELECT 1 FROM instances CROSS JOIN instances_config ON instance_id = id
            WHERE node_id = ? AND key = 'replicas.count')
        OR EXISTS (SELECT 1 FROM profiles_config WHERE key = 'replicas.count')
        OR EXISTS (SELECT 1 FROM protection_policies WHERE instr(config, 'replicas.count'))"
    );
    let query = sqlx::query_scalar(AssertSqlSafe(query)).bind(node);
    tx.fetch_one(query).context("look for replicas")
}

/// Returns the replicas of all instances.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Replica>> {
    all(tx, sqlx::query(SELECT))
}

/// Returns the number of replicas of each member that holds any, by node id.
pub fn counts(tx: &mut Tx<'_>) -> Result<HashMap<MemberId, usize>> {
    let query = sqlx::query_as("SELECT node_id, count(*) FROM replicas GROUP BY node_id");
    let rows: Vec<(MemberId, i64)> = tx.fetch_all(query).context("count the replicas")?;
    let entry = |(id, count): (MemberId, i64)| Ok((id, count.try_into().context("read a count")?));
    rows.into_iter().map(entry).collect()
}

/// Returns the replicas of an instance.
pub fn of_instance(tx: &mut Tx<'_>, id: InstanceId) -> Result<Vec<Replica>> {
    all(tx, sqlx::query(AssertSqlSafe(format!("{SELECT} WHERE instance_id = ?"))).bind(id))
}

/// Returns the replica of an instance on a member.
pub fn get(tx: &mut Tx<'_>, id: InstanceId, holder: MemberId) -> Result<Option<Replica>> {
    Ok(of_instance(tx, id)?.into_iter().find(|replica| replica.node == holder))
}

/// Returns the node ids of the members that have a complete replica of an instance.
pub fn holders(tx: &mut Tx<'_>, id: InstanceId) -> Result<Vec<MemberId>> {
    let all = of_instance(tx, id)?.into_iter();
    Ok(all.filter(|replica| replica.complete().is_some()).map(|replica| replica.node).collect())
}

/// Stores a new or changed replica.
pub fn store(tx: &mut Tx<'_>, replica: &Replica) -> Result<()> {
    let insert = "INSERT INTO replicas (instance_id, node_id, contents, taken, pending, error)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6)
        ON CONFLICT DO UPDATE SET contents = ?3, taken = ?4, pending = ?5, error = ?6";
    let insert = sqlx::query(insert)
        .bind(replica.instance)
        .bind(replica.node)
        .bind(serde_json::to_string(&replica.contents).context("write a replica")?)
        .bind(replica.taken.map(|time| time.to_string()).unwrap_or_default())
        .bind(replica.pending.map_or(0, PointId::get))
        .bind(&replica.error);
    tx.execute(insert).context("store the replica").map(drop)
}

/// Ends a round or takeover, if it is still pending.
pub fn cancel(tx: &mut Tx<'_>, id: InstanceId, holder: MemberId, attempt: PointId) -> Result<()> {
    match get(tx, id, holder)?.filter(|replica| replica.pending == Some(attempt)) {
        Some(replica) => store(tx, &Replica { pending: None, ..replica }),
        None => Ok(()),
    }
}

/// Records that the replica on one holder, or those on all, may lack further writes. Their rounds can no longer be
/// committed, because these would claim the opposite. A first round makes no such claim, and continues.
pub fn make_stale(tx: &mut Tx<'_>, id: InstanceId, holder: Option<MemberId>) -> Result<()> {
    for old in of_instance(tx, id)? {
        if holder.is_none_or(|holder| holder == old.node)
            && let Some(held) = old.complete()
        {
            let contents = Some(PointContents { is_in_sync: false, ..held.clone() });
            store(tx, &Replica { contents, pending: None, ..old })?;
        }
    }
    Ok(())
}

/// Records that the host has replaced the data of a volume, so that its replicas are stale and get a round at once. A round
/// in progress may have the former data, and can no longer be committed.
pub fn outdate(tx: &mut Tx<'_>, volume: VolumeId) -> Result<()> {
    super::sites::outdate(tx, volume)?;

    for old in with_volume(tx, volume)? {
        if let Some(held) = old.complete().filter(|held| held.copy_of(volume).is_some()) {
            let contents =
                Some(PointContents { is_in_sync: false, is_replaced: true, ..held.clone() });
            store(tx, &Replica { contents, pending: None, ..old })?;
        }
    }
    Ok(())
}

/// Deletes the row of a replica. A missing row is ignored.
pub fn delete(tx: &mut Tx<'_>, id: InstanceId, holder: MemberId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM replicas WHERE instance_id = ? AND node_id = ?");
    tx.execute(delete.bind(id).bind(holder)).context("delete the replica").map(drop)
}

/// Gives the copies of a volume its new id.
pub(super) fn follow(tx: &mut Tx<'_>, old: VolumeId, new: VolumeId) -> Result<()> {
    for mut replica in with_volume(tx, old)? {
        let copies = replica.contents.iter_mut().flat_map(|held| &mut held.volumes);
        copies.filter(|copy| copy.id == old).for_each(|copy| copy.id = new);
        store(tx, &Replica { pending: None, ..replica })?;
    }
    Ok(())
}

/// Prepares the replicas for a new owner of their instance, before its row changes. Rounds in progress can no longer be
/// committed. The former owner takes the place of the new one as a holder, with their common point as the base.
pub(super) fn reverse(tx: &mut Tx<'_>, id: InstanceId, owner: MemberId) -> Result<()> {
    make_stale(tx, id, None)?;
    let cancel = sqlx::query("UPDATE replicas SET pending = 0 WHERE instance_id = ?").bind(id);
    tx.execute(cancel).context("cancel the rounds")?;
    let update = "UPDATE replicas SET node_id = (SELECT node_id FROM instances WHERE id = ?1), taken = '', error = ''
        WHERE instance_id = ?1 AND node_id = ?2";
    let update = sqlx::query(update).bind(id).bind(owner);
    tx.execute(update).context("reverse the replica").map(drop)
}

/// Returns at least the replicas that have a copy of a volume.
fn with_volume(tx: &mut Tx<'_>, id: VolumeId) -> Result<Vec<Replica>> {
    let query = sqlx::query(AssertSqlSafe(format!("{SELECT} WHERE instr(contents, ?)")));
    all(tx, query.bind(id.to_string()))
}

fn all<'q>(tx: &mut Tx<'_>, query: impl Select<'q, Output = SqliteRow>) -> Result<Vec<Replica>> {
    tx.fetch_all(query).context("read the replicas")?.iter().map(replica).collect()
}

fn replica(row: &SqliteRow) -> Result<Replica> {
    Ok(Replica {
        instance: row.get(0),
        node: row.get(1),
        contents: json(row, 2)?,
        taken: row.get::<&str, _>(3).parse().ok(),
        pending: Some(row.get::<PointId, _>(4)).filter(|id| id.get() != 0),
        error: row.get(5),
    })
}
