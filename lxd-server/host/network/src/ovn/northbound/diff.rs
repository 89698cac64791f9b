//! The changes that turn the present rows into the wanted ones.
//!
//! Their order keeps traffic filtered if only the first ones are applied: rules are added before ports and removed after
//! them, and a rule exists whenever those that it overrides do.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::contents::Tables;
use super::row::{Columns, Id, List, Row};
use super::table::{LABELS, Table};
use super::value::Value;

/// A change of one row.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    /// A command that creates a row or changes its columns.
    Write(Vec<String>),
    Add(List, Uuid),
    Remove(List, Uuid),
    Destroy(Id),
}

/// Changes that belong in the same transaction, such as a new port and its groups.
pub(super) type Step = Vec<Change>;

/// Returns the steps to the `wanted` rows. Other rows are deleted if they have the `mark` or the name of a wanted row.
pub(super) fn steps(present: &Tables, wanted: &[Row], mark: &Value) -> Vec<Step> {
    let wanted: BTreeMap<Id, &Row> = wanted.iter().map(|row| (row.id, row)).collect();
    let mut diff = Diff::new(present, &wanted, mark);
    let mut rows = Vec::from_iter(wanted.into_values());
    rows.sort_by_key(|row| (row.id.table, Reverse(priority(&row.columns))));
    let mut steps: Vec<Step> = rows.into_iter().flat_map(|row| diff.write(row)).collect();
    steps.extend(diff.removals().into_iter().map(|change| vec![change]));
    steps.retain(|step| !step.is_empty());
    steps
}

/// Returns a command for an existing row.
pub(super) fn command(
    verb: &str,
    id: Id,
    arguments: impl IntoIterator<Item = String>,
) -> Vec<String> {
    let start = [verb.to_owned(), id.table.name().to_owned(), id.uuid.to_string()];
    start.into_iter().chain(arguments).collect()
}

/// Returns the command that creates a row with these assignments.
pub(super) fn create(id: Id, assignments: Vec<String>) -> Vec<String> {
    let start = [format!("--id={}", id.uuid), "create".to_owned(), id.table.name().to_owned()];
    start.into_iter().chain(assignments).collect()
}

struct Diff<'a> {
    present: &'a Tables,
    mark: &'a Value,
    /// The present rows that replace wanted ones with the same names, by the ids of the latter.
    adopted: BTreeMap<Id, Id>,
    /// The present rows that belong to the cluster, but are not wanted.
    obsolete: BTreeSet<Id>,
    /// The lists that contain a row at present. [`Self::write`] takes out the wanted rows.
    lists: BTreeMap<Uuid, BTreeSet<List>>,
    /// The changes that remove addresses from sets. Rules need them until their ports are deleted.
    expired: Vec<Change>,
}

impl<'a> Diff<'a> {
    fn new(present: &'a Tables, wanted: &BTreeMap<Id, &Row>, mark: &'a Value) -> Self {
        let named = wanted.values().filter_map(|row| Some((name(row.id, &row.columns)?, row.id)));
        let named = BTreeMap::from_iter(named);
        let mut adopted = BTreeMap::new();
        let mut obsolete = BTreeSet::new();
        let mut own = BTreeSet::from_iter(wanted.keys().map(|id| id.uuid));
        for (&id, columns) in present.rows.iter().filter(|(id, _)| !wanted.contains_key(id)) {
            match name(id, columns).and_then(|name| named.get(&name)) {
                Some(same) if !present.rows.contains_key(same) && !adopted.contains_key(same) => {
                    adopted.insert(*same, id);
                }
                None if !columns.get(LABELS).is_some_and(|labels| labels.contains(mark)) => {
                    continue;
                }
                _ => {
                    obsolete.insert(id);
                }
            }
            own.insert(id.uuid);
        }
        Self { present, mark, adopted, obsolete, lists: lists(present, &own), expired: Vec::new() }
    }

    fn resolve(&self, id: Id) -> Id {
        self.adopted.get(&id).copied().unwrap_or(id)
    }

    /// Returns the step that creates or corrects a row, followed by those that complete its large columns.
    fn write(&mut self, row: &Row) -> Vec<Step> {
        let id = self.resolve(row.id);
        let mut columns = row.columns.clone();
        let labels = columns.entry(LABELS).or_default();
        *labels = labels.with(self.mark);
        for (column, to) in &row.references {
            columns.insert(column, Value::uuids([self.resolve(*to).uuid]));
        }
        let stored = self.present.rows.get(&id);
        if id.table == Table::AddressSet
            && let Some(old) = stored.and_then(|columns| columns.get("addresses"))
        {
            let new = columns.entry("addresses").or_default();
            self.expired.extend(edits("remove", id, "addresses", &old.without(new)));
            *new = new.with(old);
        }
        let mut steps = write_columns(id, stored, &columns);
        let resolve = |list: &List| List { parent: self.resolve(list.parent), ..*list };
        let wanted = BTreeSet::from_iter(row.lists.iter().map(resolve));
        let present = self.lists.remove(&id.uuid).unwrap_or_default();
        steps[0].extend(wanted.difference(&present).map(|list| Change::Add(*list, id.uuid)));
        steps[0].extend(present.difference(&wanted).map(|list| Change::Remove(*list, id.uuid)));
        steps
    }

    /// Returns the changes that remove unwanted members from the lists, and then the obsolete rows.
    fn removals(self) -> Vec<Change> {
        let mut members = Vec::from_iter(&self.lists);
        members.sort_by_cached_key(|(uuid, _)| {
            self.present.rows.get(&Id { table: Table::Acl, uuid: **uuid }).map(priority)
        });
        let mut changes = self.releases();
        for (uuid, lists) in members {
            // A port leaves its switch before it leaves the groups with its rules.
            let remaining = lists.iter().filter(|list| !self.obsolete.contains(&list.parent));
            changes.extend(remaining.map(|list| Change::Remove(*list, *uuid)));
        }
        changes.extend(self.expired);
        let roots = self.obsolete.iter().filter(|id| id.table.is_root());
        changes.extend(roots.map(|id| Change::Destroy(*id)));
        changes
    }

    /// Returns the changes that take the chassis groups from unwanted ports. The database would reject the deletion of
    /// such a group, because it checks references before it deletes the ports.
    fn releases(&self) -> Vec<Change> {
        let column = "ha_chassis_group";
        let unwanted = self.present.rows.iter().filter(|(id, _)| self.lists.contains_key(&id.uuid));
        let users = unwanted.filter(|(_, columns)| {
            columns.get(column).is_some_and(|group| *group != Value::default())
        });
        users.map(|(id, _)| Change::Write(command("clear", *id, [column.to_owned()]))).collect()
    }
}

/// Returns the lists of the cluster's `own` rows by member, and the foreign lists into which such a row was moved.
fn lists(present: &Tables, own: &BTreeSet<Uuid>) -> BTreeMap<Uuid, BTreeSet<List>> {
    let mut lists = BTreeMap::<Uuid, BTreeSet<List>>::new();
    for (&parent, columns) in &present.rows {
        for &column in parent.table.member_columns() {
            for member in columns.get(column).into_iter().flat_map(Value::as_uuids) {
                // Foreign port groups may contain any port.
                let is_moved = parent.table != Table::PortGroup && own.contains(&member);
                if is_moved || own.contains(&parent.uuid) {
                    lists.entry(member).or_default().insert(List { parent, column });
                }
            }
        }
    }
    lists
}

/// Returns at least one step, which may be empty.
fn write_columns(id: Id, present: Option<&Columns>, wanted: &Columns) -> Vec<Step> {
    let empty = Value::default();
    let mut assignments = Vec::new();
    let mut cleared = Vec::new();
    let mut later = Vec::new();
    for column in id.table.columns() {
        let old = present.and_then(|columns| columns.get(column)).unwrap_or(&empty);
        let new = wanted.get(column).unwrap_or(&empty);
        if old == new {
            continue;
        }
        match new.arguments().as_slice() {
            [] => cleared.push(column.to_owned()),
            [value] => assignments.push(format!("{column}={value}")),
            _ => {
                for (verb, value) in [("remove", old.without(new)), ("add", new.without(old))] {
                    later
                        .extend(edits(verb, id, column, &value).into_iter().map(|edit| vec![edit]));
                }
            }
        }
    }
    let mut first = Vec::new();
    if present.is_none() {
        first.push(Change::Write(create(id, assignments)));
    } else if !assignments.is_empty() {
        first.push(Change::Write(command("set", id, assignments)));
    }
    if !cleared.is_empty() {
        first.push(Change::Write(command("clear", id, cleared)));
    }
    [first].into_iter().chain(later).collect()
}

/// Returns the changes that `add` elements to a column or `remove` them.
fn edits(verb: &str, id: Id, column: &str, elements: &Value) -> Vec<Change> {
    let edit = |part| Change::Write(command(verb, id, [column.to_owned(), part]));
    elements.arguments().into_iter().map(edit).collect()
}

fn name(id: Id, columns: &Columns) -> Option<(Table, &Value)> {
    Some((id.table, columns.get("name").filter(|_| id.table.is_named())?))
}

fn priority(columns: &Columns) -> Option<u16> {
    columns.get("priority")?.as_number()
}
