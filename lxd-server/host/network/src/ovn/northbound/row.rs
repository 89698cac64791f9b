//! Rows that the northbound database should have.

use std::collections::BTreeMap;
use std::fmt::Display;

use uuid::{Builder, Uuid};

use super::table::{LABELS, Table};
use super::value::Value;

/// The values of a row, by the names of their columns.
pub(super) type Columns = BTreeMap<&'static str, Value>;

/// The address of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) table: Table,
    pub(super) uuid: Uuid,
}

impl Id {
    /// Derives the UUID from a key, so that all members find the row, and none can create it twice.
    pub(super) fn of(table: Table, key: &str) -> Self {
        let mut bytes = [0; 16];
        let mut hasher = blake3::Hasher::new();
        hasher.update(format!("{} {key}", table.name()).as_bytes());
        hasher.finalize_xof().fill(&mut bytes);
        Self { table, uuid: Builder::from_random_bytes(bytes).into_uuid() }
    }
}

/// A column of a row that lists other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct List {
    pub(super) parent: Id,
    pub(super) column: &'static str,
}

/// A wanted row.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Row {
    pub(super) id: Id,
    pub(super) columns: Columns,
    /// The columns that refer to another row.
    pub(super) references: Vec<(&'static str, Id)>,
    /// The lists that contain this row.
    pub(super) lists: Vec<List>,
}

impl Row {
    /// Creates a row that is identified by a key, which is not stored.
    pub(super) fn keyed(table: Table, key: &str) -> Self {
        let (columns, references, lists) = Default::default();
        Self { id: Id::of(table, key), columns, references, lists }
    }

    /// Creates a row that is identified by its name.
    pub(super) fn named(table: Table, name: &str) -> Self {
        Self::keyed(table, name).text("name", name)
    }

    /// Creates a row that is identified by its parent and its values. A changed rule is therefore a new row, which is
    /// added before the former one is removed.
    pub(super) fn rule(table: Table, list: List, columns: Columns) -> Self {
        let values =
            columns.iter().map(|(name, value)| format!("{name}={}", value.arguments().concat()));
        let key = format!("{} {}", list.parent.uuid, Vec::from_iter(values).join(" "));
        Self { columns, lists: vec![list], ..Self::keyed(table, &key) }
    }

    pub(super) fn set(mut self, column: &'static str, value: Value) -> Self {
        self.columns.insert(column, value);
        self
    }

    pub(super) fn text(self, column: &'static str, text: impl Display) -> Self {
        self.set(column, Value::text(text))
    }

    /// Adds an entry to `external_ids`.
    pub(super) fn label(mut self, key: &str, text: &str) -> Self {
        let labels = self.columns.entry(LABELS).or_default();
        *labels = labels.with(&Value::map([(key, text)]));
        self
    }

    /// Refers to another row, if there is one.
    pub(super) fn refer(mut self, column: &'static str, to: Option<Id>) -> Self {
        self.references.extend(to.map(|id| (column, id)));
        self
    }

    /// Makes the row a member of a list.
    pub(super) fn within(mut self, list: List) -> Self {
        self.lists.push(list);
        self
    }
}
