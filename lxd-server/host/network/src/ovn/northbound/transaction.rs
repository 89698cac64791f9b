//! Packs the difference into calls of `ovn-nbctl`, each of which is one transaction.
//!
//! Every transaction replaces the cluster's *stamp*, an empty address set. It fails if the stamp that its writer has read
//! no longer exists. Two writers that have read no stamp collide, because the names of address sets are unique.
//! The stamp also names the copy of the cluster that owns the rows. Without a stamp, the next writer takes them over.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::contents::Tables;
use super::diff::{self, Change, Step, command};
use super::row::{Id, List, Row};
use super::table::{LABELS, Table};
use super::value::{Value, quote};
use crate::ovn::{Error, Topology};

/// The size of the arguments of a transaction, well below the 2 MiB that Linux allows by default.
const BYTES_MAX: usize = 512 << 10;

/// One call of `ovn-nbctl`.
#[derive(Debug)]
pub(super) struct Transaction {
    /// The stamp that the database must have.
    pub(super) stamp: Option<Id>,
    pub(super) arguments: Vec<String>,
}

/// Returns the transactions that write the difference. The stamp is deleted with the last row of the cluster.
pub(super) fn plan(present: &Tables, wanted: &[Row], owner: &Topology) -> Vec<Transaction> {
    let cluster = owner.cluster.as_str();
    let mut stamp = stamp(present, cluster);
    let mut batches =
        batches(diff::steps(present, wanted, &Value::map([("lxd_cluster", cluster)])));
    let needs_stamp = !wanted.is_empty();
    if batches.is_empty() && stamp.is_some() != needs_stamp {
        batches.push(Vec::new());
    }
    let count = batches.len();
    let transaction = |(number, changes): (usize, Vec<Change>)| {
        let is_end = wanted.is_empty() && number + 1 == count;
        let next = (!is_end).then(|| Id { table: Table::AddressSet, uuid: Uuid::new_v4() });
        let stamp = std::mem::replace(&mut stamp, next);
        // `get` makes the database verify the row when it commits.
        let old =
            stamp.map(|id| [command("get", id, ["name".to_owned()]), command("destroy", id, [])]);
        let new = next.map(|id| diff::create(id, stamp_columns(owner)));
        let commands = old.into_iter().flatten().chain(new).chain(commands(changes));
        let arguments = commands.flat_map(|words| ["--".to_owned()].into_iter().chain(words));
        Transaction { stamp, arguments: arguments.collect() }
    };
    batches.into_iter().enumerate().map(transaction).collect()
}

/// Returns the stamp of a cluster, which changes with each of its transactions.
pub(super) fn stamp(present: &Tables, cluster: &str) -> Option<Id> {
    let name = Value::text(stamp_name(cluster));
    let mut sets = present.rows.iter().filter(|(id, _)| id.table == Table::AddressSet);
    sets.find(|(_, columns)| columns.get("name") == Some(&name)).map(|(id, _)| *id)
}

/// Returns an error if another copy of the cluster owns the rows.
pub(super) fn check_owner(present: &Tables, owner: &Topology) -> Result<(), Error> {
    let labels = stamp(present, &owner.cluster).and_then(|id| present.rows[&id].get(LABELS));
    if labels.is_some_and(|labels| *labels != stamp_labels(owner)) {
        return Err(Error::OtherOwner { stamp: stamp_name(&owner.cluster) });
    }
    Ok(())
}

fn stamp_columns(owner: &Topology) -> Vec<String> {
    let mut columns = vec![format!("name={}", quote(stamp_name(&owner.cluster)))];
    columns.extend(stamp_labels(owner).arguments().iter().map(|all| format!("{LABELS}={all}")));
    columns
}

/// Returns the labels of a stamp. An original has none, as in earlier releases.
fn stamp_labels(owner: &Topology) -> Value {
    Value::map(owner.copy.iter().map(|id| ("lxd_copy", id)))
}

fn stamp_name(cluster: &str) -> String {
    format!("lxd_cluster_{}", &blake3::hash(cluster.as_bytes()).to_hex()[..16])
}

fn batches(steps: Vec<Step>) -> Vec<Vec<Change>> {
    let mut batches: Vec<Vec<Change>> = Vec::new();
    let mut total = 0;
    for step in steps {
        let bytes: usize = step.iter().map(size).sum();
        total += bytes;
        match batches.last_mut() {
            Some(last) if total <= BYTES_MAX => last.extend(step),
            _ => {
                batches.push(step);
                total = bytes;
            }
        }
    }
    batches
}

/// Returns an upper limit of the bytes that a change adds to the arguments, including their pointers.
fn size(change: &Change) -> usize {
    match change {
        Change::Write(words) => words.iter().map(|word| word.len() + 9).sum::<usize>() + 11,
        Change::Add(..) | Change::Remove(..) | Change::Destroy(_) => 180,
    }
}

/// Returns the commands of a transaction. Each list is changed at once, because every command copies the whole list.
fn commands(changes: Vec<Change>) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    let mut deletions = Vec::new();
    let mut lists = BTreeMap::<(&str, List), Vec<Uuid>>::new();
    for change in changes {
        match change {
            Change::Write(words) => commands.push(words),
            Change::Add(list, member) => lists.entry(("add", list)).or_default().push(member),
            Change::Remove(list, member) => lists.entry(("remove", list)).or_default().push(member),
            Change::Destroy(id) => deletions.push(command("destroy", id, [])),
        }
    }
    for ((verb, list), members) in lists {
        let arguments =
            [list.column.to_owned()].into_iter().chain(Value::uuids(members).arguments());
        commands.push(command(verb, list.parent, arguments));
    }
    commands.extend(deletions);
    commands
}
