//! A value for each instance, which is only computed again if the rows of that instance change.
//!
//! Each user keeps just the part of the instances that it needs. All expanded instances of a large cluster would take more
//! memory than the rest of the daemon.

use base::id::{InstanceId, MemberId};
use futures::FutureExt;
use lxd_member::db::tables::changed_instances::{self, Affected, Device};
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::{Database, Revision, Tx};
use lxd_member::error::Result;
use replicated_sqlite::Changed;
use std::collections::{BTreeMap, BTreeSet};

/// The values of instances. An instance need not have one.
pub type Values<T> = BTreeMap<InstanceId, T>;

/// The function that computes the values of some instances, which are in any state. It also receives this member's node id.
///
/// It may read any table. Of the instances, volumes, members and profiles, a value may only depend on those of its instance.
pub(crate) type Derive<T> = fn(&mut Tx<'_>, Vec<Instance>, MemberId) -> Result<Values<T>>;

/// The instances that a view covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    All,
    /// The instances of this member.
    Own,
}

/// The values of the selected instances in this member's replica of the database.
pub struct InstanceView<T> {
    selection: Selection,
    derive: Derive<T>,
    /// The tables that all updates have read, at the beginning of the last one.
    revision: Option<Revision>,
    values: Values<T>,
    devices: Vec<Device>,
}

/// An instance whose value an update has added, replaced or removed.
pub struct Difference<T> {
    pub id: InstanceId,
    pub former: Option<T>,
}

/// The present state of the instances that a change has affected.
struct Update<T> {
    affected: Affected,
    values: Values<T>,
    devices: Vec<Device>,
}

impl<T: PartialEq + Send + Sync + 'static> InstanceView<T> {
    /// Creates a view that is empty until its first update.
    pub fn new(selection: Selection, derive: Derive<T>) -> Self {
        Self { selection, derive, revision: None, values: Values::new(), devices: Vec::new() }
    }

    pub fn values(&self) -> &Values<T> {
        &self.values
    }

    /// Brings the values up to date. A failed or cancelled update changes nothing, so the next one makes up for it.
    pub async fn update(&mut self, db: &Database) -> Result<Vec<Difference<T>>> {
        // The new revision precedes the list of changes. A change in between is read twice, and none is missed.
        let (update, revision) = db.track(self.read_changes(db).boxed()).await;
        let update = update?;

        self.revision = Some(revision);
        Ok(update.map(|update| self.apply(update)).unwrap_or_default())
    }

    /// Returns `None` if none of the view's tables has changed.
    async fn read_changes(&self, db: &Database) -> Result<Option<Update<T>>> {
        let changed =
            self.revision.as_ref().map_or(Changed::Everything, |seen| db.changed_since(seen));
        if matches!(&changed, Changed::Tables(tables) if tables.is_empty()) {
            return Ok(None);
        }

        let node = db.member_id();
        db.read_local(|tx| self.read(tx, &changed, node)).await.map(Some)
    }

    fn read(&self, tx: &mut Tx<'_>, changed: &Changed, node: MemberId) -> Result<Update<T>> {
        let affected = changed_instances::affected(tx, changed, &self.devices)?;
        let owner = (self.selection == Selection::Own).then_some(node);
        let rows = match (&affected, owner) {
            (Affected::Only(ids), _) => instances::by_ids(tx, ids, owner)?,
            (Affected::All, Some(owner)) => instances::on_member(tx, owner)?,
            (Affected::All, None) => instances::in_cluster(tx)?,
        };

        let ids = BTreeSet::from_iter(rows.iter().map(|row| row.id));
        let devices = changed_instances::devices(tx, &ids)?;
        let values = (self.derive)(tx, rows, node)?;
        Ok(Update { affected, values, devices })
    }

    fn apply(&mut self, update: Update<T>) -> Vec<Difference<T>> {
        let Update { affected, mut values, devices } = update;
        self.devices.retain(|device| !affected.contains(device.instance));
        self.devices.extend(devices);

        let ids = match affected {
            Affected::All => self.values.keys().chain(values.keys()).copied().collect(),
            Affected::Only(ids) => ids,
        };
        let mut differences = Vec::new();
        for id in ids {
            let former = match values.remove(&id) {
                Some(value) => self.values.insert(id, value),
                None => self.values.remove(&id),
            };
            if former.as_ref() != self.values.get(&id) {
                differences.push(Difference { id, former });
            }
        }
        differences
    }
}

#[cfg(test)]
mod tests;
