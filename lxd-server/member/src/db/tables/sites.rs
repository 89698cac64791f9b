//! The part that a project plays between two sites (`project_sites`), and the progress of its data (`site_records`).

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{PointId, ProjectId, TemporaryId, VolumeId};
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use shared_api::ingress::Route;
use shared_api::sites::{Drill, LEADER, ReplicatorsPost, STANDBY};
use sqlx::Row;
use std::collections::{BTreeMap, BTreeSet};

/// The replica mode of a project, or its change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    Leader,
    /// The instances stop, and the last round is sent. Each attempt has a new id.
    Demoting(TemporaryId),
    #[default]
    Standby,
    /// No round is accepted any longer. The data returns to this time, if there is one.
    Promoting(Option<Timestamp>),
}

/// The state of a project with a replica mode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    pub phase: Phase,
    /// The number of the latest promotion that this site knows to be valid.
    pub generation: u32,
    /// The generation with which the other site has last claimed to lead.
    pub rival: Option<u32>,
    /// Whether this site has sent all its data before it became a standby, and has received none since.
    pub has_handed_over: bool,
    /// The time of the latest report between the sites.
    pub reported: Option<Timestamp>,
    /// The error of the leader's latest report, or empty.
    pub error: String,
    pub last_drill: Option<Drill>,
}

/// The leader's description of its whole project, which a promotion needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overview {
    pub replicator: Option<ReplicatorsPost>,
    pub routes: Vec<Route>,
    pub names: BTreeSet<Name>,
}

/// The name by which both sites know an instance or a custom volume of a project.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Name {
    Instance(String),
    Volume(String),
}

/// The progress of an instance or a custom volume. All times are from the clock of this site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The time since which the standby should have a copy.
    pub since: Timestamp,
    /// The point whose files a copy has.
    pub point: Option<PointId>,
    /// The length of the disk in that point, if the copy is a block volume.
    pub disk_bytes: Option<u64>,
    /// The time up to which the copy has all data, unless it is incomplete.
    pub current: Option<Timestamp>,
    /// The time at which the present data of a copy has arrived.
    pub changed: Option<Timestamp>,
    /// Whether the instance runs at the leader.
    pub is_running: bool,
    /// Whether the instance starts as soon as this site leads.
    pub must_start: bool,
    /// Whether the leader no longer has the original of a copy.
    pub is_deleted: bool,
    /// Whether a former leader may have data in it that the other site lacks.
    pub has_unsent: bool,
    /// The attempt of a demotion whose last round it was in.
    pub handover: Option<TemporaryId>,
    /// The error of the latest round, or empty.
    pub error: String,
}

impl Phase {
    /// Returns the replica mode in the API.
    pub fn mode(self) -> &'static str {
        match self {
            Self::Leader | Self::Demoting(_) => LEADER,
            Self::Standby | Self::Promoting(_) => STANDBY,
        }
    }
}

impl Site {
    /// Returns whether the other site was promoted while this one still leads.
    pub fn is_superseded(&self) -> bool {
        self.phase.mode() == LEADER && self.rival >= Some(self.generation)
    }
}

/// Returns the states of all projects with a replica mode, by their names.
pub fn list(tx: &mut Tx<'_>) -> Result<BTreeMap<String, Site>> {
    let query = "SELECT name, state FROM project_sites JOIN projects ON projects.id = project_id";
    let rows = tx.fetch_all(sqlx::query(query)).context("read the replica modes")?;
    rows.iter().map(|row| Ok((row.get(0), json(row, 1)?))).collect()
}

/// Returns the state of a project, if it has a replica mode.
pub fn get(tx: &mut Tx<'_>, project: &str) -> Result<Option<Site>> {
    let query = "SELECT state FROM project_sites JOIN projects ON projects.id = project_id
        WHERE name = ?";
    let row = tx.fetch_optional(sqlx::query(query).bind(project));
    row.context("read the replica mode")?.map(|row| json(&row, 0)).transpose()
}

/// Stores the state of a project.
pub fn store(tx: &mut Tx<'_>, project: ProjectId, site: &Site) -> Result<()> {
    let insert = "INSERT INTO project_sites (project_id, state) VALUES (?1, ?2)
        ON CONFLICT DO UPDATE SET state = ?2";
    let state = serde_json::to_string(site).context("write a replica mode")?;
    let insert = sqlx::query(insert).bind(project).bind(state);
    tx.execute(insert).context("store the replica mode").map(drop)
}

/// Deletes the replica mode of a project, and its records.
pub fn delete(tx: &mut Tx<'_>, project: ProjectId) -> Result<()> {
    let records = "DELETE FROM site_records
        WHERE storage_volume_id IN (SELECT id FROM storage_volumes WHERE project_id = ?)";
    tx.execute(sqlx::query(records).bind(project)).context("delete the records of copies")?;

    let delete = sqlx::query("DELETE FROM project_sites WHERE project_id = ?").bind(project);
    tx.execute(delete).context("delete the replica mode").map(drop)
}

/// Returns the overview that a standby has received.
pub fn overview(tx: &mut Tx<'_>, project: ProjectId) -> Result<Overview> {
    let query = sqlx::query("SELECT overview FROM project_sites WHERE project_id = ?");
    let row = tx.fetch_optional(query.bind(project)).context("read the report of the leader")?;
    row.map_or_else(|| Ok(Overview::default()), |row| json(&row, 0))
}

/// Stores the overview of a project that has a replica mode.
pub fn set_overview(tx: &mut Tx<'_>, project: ProjectId, overview: &Overview) -> Result<()> {
    let text = serde_json::to_string(overview).context("write the report of the leader")?;
    let update = sqlx::query("UPDATE project_sites SET overview = ? WHERE project_id = ?");
    tx.execute(update.bind(text).bind(project)).context("store the report of the leader").map(drop)
}

/// Returns the records of a project. That of an instance has the id of its volume.
pub fn records(tx: &mut Tx<'_>, project: &str) -> Result<BTreeMap<VolumeId, Record>> {
    let query = "SELECT storage_volume_id, site_records.state FROM site_records
            JOIN storage_volumes ON storage_volumes.id = storage_volume_id
            JOIN projects ON projects.id = project_id
        WHERE projects.name = ?";
    let rows = tx.fetch_all(sqlx::query(query).bind(project));
    let entry = |row: &SqliteRow| Ok((row.get(0), json(row, 1)?));
    rows.context("read the records of copies")?.iter().map(entry).collect()
}

/// Returns the record of a volume.
pub fn record(tx: &mut Tx<'_>, volume: VolumeId) -> Result<Option<Record>> {
    let query = sqlx::query("SELECT state FROM site_records WHERE storage_volume_id = ?");
    let row = tx.fetch_optional(query.bind(volume)).context("read the record of a copy")?;
    row.map(|row| json(&row, 0)).transpose()
}

/// Stores the record of a volume, unless the volume was deleted.
pub fn set_record(tx: &mut Tx<'_>, volume: VolumeId, record: &Record) -> Result<()> {
    let insert = "INSERT INTO site_records (storage_volume_id, state)
        SELECT id, ?2 FROM storage_volumes WHERE id = ?1 ON CONFLICT DO UPDATE SET state = ?2";
    let state = serde_json::to_string(record).context("write the record of a copy")?;
    let insert = sqlx::query(insert).bind(volume).bind(state);
    tx.execute(insert).context("store the record of a copy").map(drop)
}

/// Changes the record of a volume, if it has one.
pub fn change_record(
    tx: &mut Tx<'_>,
    volume: VolumeId,
    change: impl FnOnce(&mut Record),
) -> Result<()> {
    let Some(mut record) = record(tx, volume)? else { return Ok(()) };
    change(&mut record);
    set_record(tx, volume, &record)
}

/// Lets the next round compare all files of a copy. The volumes of a unit share their point, so a renamed one needs that.
pub fn forget_point(tx: &mut Tx<'_>, volume: VolumeId) -> Result<()> {
    change_record(tx, volume, |record| record.point = None)
}

/// Records that a volume has got other files. If it is the copy at a standby, it is incomplete until the next round.
pub(super) fn outdate(tx: &mut Tx<'_>, volume: VolumeId) -> Result<()> {
    let Some(found) = super::volumes::by_id(tx, volume)? else { return Ok(()) };
    let is_copy = get(tx, &found.project)?.is_some_and(|site| site.phase == Phase::Standby);

    change_record(tx, volume, |record| {
        record.point = None;
        record.current = record.current.filter(|_| !is_copy);
    })
}

/// Gives the record of a custom volume that has moved to its `copy`.
pub(super) fn follow(tx: &mut Tx<'_>, original: VolumeId, copy: VolumeId) -> Result<()> {
    let Some(former) = record(tx, original)? else { return Ok(()) };
    set_record(tx, copy, &Record { point: None, ..former })?;

    let delete = sqlx::query("DELETE FROM site_records WHERE storage_volume_id = ?").bind(original);
    tx.execute(delete).context("delete the record of a copy").map(drop)
}
