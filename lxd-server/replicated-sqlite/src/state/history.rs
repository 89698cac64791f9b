//! The recent changes of the state, which let readers repeat only the work that a change concerns.
//!
//! Changes are added after their commit, and before their entries count as applied. So a read sees all changes up to a
//! cursor that was taken before it, and a write is in the history when it returns.

use crate::sqlite::changeset;
use crate::types::{Applied, Command, Entry};
use openraft::EntryPayload;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

/// Largest number of keys that the history keeps for a table.
const KEYS_MAX: usize = 1024;

/// A position in the changes of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    history: u64,
    index: u64,
}

/// The changes after a [`Cursor`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Changed {
    /// A snapshot or a schema step was applied, or the cursor belongs to another replica.
    Everything,
    /// The changed rows by the names of their tables, including the effects of cascades and triggers.
    Tables(BTreeMap<String, Rows>),
}

/// The inserted, updated and deleted rows of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rows {
    /// Any row may have changed: the history has a gap, or the keys of the table are not integers.
    All,
    /// The values of the rows in the table's first column that is part of its primary key.
    Keys(BTreeSet<i64>),
}

/// The changes since the state was opened or replaced, or since the last schema step.
pub(crate) struct History {
    end: Cursor,
    /// The index of the last entry that has changed the leader or the members.
    group_changed: u64,
    tables: BTreeMap<String, TableHistory>,
}

#[derive(Default)]
struct TableHistory {
    /// The index of the last entry that has changed the table.
    changed: u64,
    /// The index of the last entry whose keys are incomplete.
    gap: u64,
    /// The oldest comes first.
    rows: VecDeque<ChangedRow>,
}

struct ChangedRow {
    index: u64,
    key: i64,
}

impl History {
    /// Starts a history in which everything has changed for all existing cursors.
    pub(crate) fn new() -> Self {
        static STARTED: AtomicU64 = AtomicU64::new(0);

        let end = Cursor { history: STARTED.fetch_add(1, Ordering::Relaxed), index: 0 };
        Self { end, group_changed: 0, tables: BTreeMap::new() }
    }

    pub(crate) fn end(&self) -> Cursor {
        self.end
    }

    /// Adds an entry whose effects are committed.
    pub(crate) fn add(&mut self, entry: &Entry, outcome: &Applied) {
        if matches!(outcome, Applied::Stale) {
            return;
        }

        self.end.index = entry.log_id.index;
        match &entry.payload {
            EntryPayload::Blank | EntryPayload::Membership(_) => {
                self.group_changed = self.end.index;
            }
            EntryPayload::Normal(Command::Change { changeset, .. }) => {
                self.add_changeset(changeset);
            }
            EntryPayload::Normal(Command::Ddl { .. }) => *self = Self::new(),
            EntryPayload::Normal(Command::Check { .. } | Command::Unknown { .. }) => {}
        }
    }

    /// Returns whether the group or one of the selected tables has changed after a cursor.
    pub(crate) fn has_changes(&self, cursor: Cursor, selects: impl Fn(&str) -> bool) -> bool {
        cursor.history != self.end.history
            || self.group_changed > cursor.index
            || self.tables.iter().any(|(name, table)| table.changed > cursor.index && selects(name))
    }

    /// Returns the changes of the selected tables after a cursor.
    pub(crate) fn since(&self, cursor: Cursor, selects: impl Fn(&str) -> bool) -> Changed {
        if cursor.history != self.end.history {
            return Changed::Everything;
        }

        let mut changed = BTreeMap::new();
        for (name, table) in &self.tables {
            if table.changed > cursor.index && selects(name) {
                changed.insert(name.clone(), table.since(cursor.index));
            }
        }
        Changed::Tables(changed)
    }

    fn add_changeset(&mut self, changeset: &[u8]) {
        let index = self.end.index;
        let added = changeset::for_each_key(changeset, |name, key| {
            if let Some(table) = self.tables.get_mut(name) {
                table.add(index, key);
            } else if !name.starts_with('_') {
                // The tables of this crate begin with an underscore.
                self.tables.entry(name.to_owned()).or_default().add(index, key);
            }
        });

        if added.is_err() {
            *self = Self::new();
        }
    }
}

impl TableHistory {
    fn add(&mut self, index: u64, key: Option<i64>) {
        self.changed = index;
        let Some(key) = key else {
            self.gap = index;
            return;
        };
        if self.rows.back().is_some_and(|last| last.index == index && last.key == key) {
            return;
        }

        if self.rows.len() == KEYS_MAX
            && let Some(oldest) = self.rows.pop_front()
        {
            self.gap = self.gap.max(oldest.index);
        }
        self.rows.push_back(ChangedRow { index, key });
    }

    fn since(&self, index: u64) -> Rows {
        if self.gap > index {
            return Rows::All;
        }

        let later = self.rows.iter().rev().take_while(|row| row.index > index);
        Rows::Keys(later.map(|row| row.key).collect())
    }
}
