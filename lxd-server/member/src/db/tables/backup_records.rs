//! The latest results of backups, restore tests, prunes and checks (`backup_records`).

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{MemberId, RunId, TargetId, VolumeId};
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use sqlx::Row;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The condition for the row of a [`Key`].
macro_rules! of_key {
    () => {
        " WHERE backup_target_id = ?1 AND storage_volume_id IS ?2 AND duty = ?3"
    };
}

/// A kind of recurring work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Duty {
    Backup,
    Test,
    Prune,
    Check,
}

/// The work that a record is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub target: TargetId,
    /// The root volume of an instance, or a custom volume. `None` stands for the database in a backup, and for the
    /// repository in a prune or a check.
    pub volume: Option<VolumeId>,
    pub duty: Duty,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The start of the latest success, whether a schedule or a client has caused it.
    pub succeeded: Option<Timestamp>,
    /// The start of the latest success that a schedule has caused.
    pub served: Option<Timestamp>,
    /// The id of the latest backup, with which the next one compares the files. It may have been deleted.
    pub backup: Option<String>,
    /// The latest failure, unless a success has followed it.
    pub failure: Option<Failure>,
    /// The scheduled run that has begun and not recorded its end.
    pub run: Option<Run>,
    pub sizes: Sizes,
    /// Whether the latest backup has a flaw.
    pub is_flawed: bool,
    /// The number of the part of the data that the next scheduled check reads.
    pub turn: u32,
    /// The damage of the repository, in the record of its checks.
    pub damage: Option<Damage>,
}

/// The sizes with which the next backup of an object is compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sizes {
    /// The bytes of each volume, by its directory in the backup.
    pub expected: BTreeMap<PathBuf, u64>,
    /// Whether the latest backup was much smaller.
    pub has_shrunk: bool,
}

/// The known damage of a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Damage {
    /// The paths of the damaged files in the repository.
    pub files: BTreeSet<String>,
    /// The names of the objects in the affected backups, by the ids of the backups.
    pub backups: BTreeMap<String, String>,
    /// The instances and volumes with affected backups.
    pub objects: BTreeSet<VolumeId>,
    /// The turn of a check that reads a damaged file.
    pub turn: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failure {
    pub date: Timestamp,
    pub error: String,
    /// The number of failures in a row.
    pub count: u32,
}

/// One use of a repository by a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The node id of the member.
    pub node: MemberId,
    pub id: RunId,
}

impl Key {
    /// Returns the key of the checks of a target.
    pub fn of_checks(target: TargetId) -> Self {
        Self { target, volume: None, duty: Duty::Check }
    }
}

impl Sizes {
    /// Returns whether the latest backup is known to lack the custom volume `POOL/NAME`.
    pub fn lacks(&self, volume: &str) -> bool {
        !self.expected.is_empty() && !self.expected.contains_key(&volume_tree(volume))
    }
}

impl Duty {
    pub fn name(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Test => "test",
            Self::Prune => "prune",
            Self::Check => "check",
        }
    }
}

/// Returns the directory of the custom volume `POOL/NAME` in a backup.
pub fn volume_tree(key: &str) -> PathBuf {
    format!("volumes/{key}").into()
}

/// Returns the records about the volumes of a member or of all, and those that are about no volume.
pub fn list(tx: &mut Tx<'_>, node: Option<MemberId>) -> Result<BTreeMap<Key, Record>> {
    let query = "SELECT backup_target_id, storage_volume_id, duty, record FROM backup_records
        WHERE storage_volume_id IS NULL
            OR storage_volume_id IN (SELECT id FROM storage_volumes WHERE node_id = ifnull(?, node_id))";
    let query = sqlx::query(query).bind(node);
    let rows = tx.fetch_all(query).context("read the results of backups")?;
    rows.iter().map(entry).collect()
}

/// Returns a record, which is empty before the first run.
pub fn get(tx: &mut Tx<'_>, key: Key) -> Result<Record> {
    let query = sqlx::query(concat!("SELECT record FROM backup_records", of_key!()));
    let query = query.bind(key.target).bind(key.volume).bind(key.duty.name());
    let row = tx.fetch_optional(query).context("read the result of a backup")?;
    row.map_or(Ok(Record::default()), |row| json(&row, 0))
}

/// Replaces a record, unless its target or volume was deleted. `id` is that of the new row.
pub fn store(tx: &mut Tx<'_>, id: i64, key: Key, record: &Record) -> Result<()> {
    let delete = sqlx::query(concat!("DELETE FROM backup_records", of_key!()));
    let delete = delete.bind(key.target).bind(key.volume).bind(key.duty.name());
    tx.execute(delete).context("store the result of a backup")?;
    let insert =
        "INSERT INTO backup_records (id, backup_target_id, storage_volume_id, duty, record)
        SELECT ?1, id, ?3, ?4, ?5 FROM backup_targets
        WHERE id = ?2 AND (?3 IS NULL OR EXISTS (SELECT 1 FROM storage_volumes WHERE id = ?3))";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(key.target)
        .bind(key.volume)
        .bind(key.duty.name())
        .bind(serde_json::to_string(record).context("write the result of a backup")?);
    tx.execute(insert).context("store the result of a backup").map(drop)
}

/// Gives the records of a volume to another one, which has none.
pub(super) fn hand_over(tx: &mut Tx<'_>, from: VolumeId, to: VolumeId) -> Result<()> {
    let update = "UPDATE backup_records SET storage_volume_id = ? WHERE storage_volume_id = ?";
    tx.execute(sqlx::query(update).bind(to).bind(from))
        .context("move the results of backups")
        .map(drop)
}

fn entry(row: &SqliteRow) -> Result<(Key, Record)> {
    let mut duties = [Duty::Backup, Duty::Test, Duty::Prune, Duty::Check].into_iter();
    let duty = duties.find(|duty| duty.name() == row.get::<&str, _>(2));
    let duty = duty.context("read the duty of a backup record")?;
    Ok((Key { target: row.get(0), volume: row.get(1), duty }, json(row, 3)?))
}
