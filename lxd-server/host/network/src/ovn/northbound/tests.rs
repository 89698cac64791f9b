//! Tests of the order and the size of transactions. `tests/host_kernel/northbound` has those with a database.

use std::collections::BTreeSet;

use super::contents::Tables;
use super::diff::{Change, steps};
use super::row::{Id, List, Row};
use super::table::{LABELS, Table};
use super::transaction::plan;
use super::value::Value;
use crate::ovn::Topology;

fn owner(cluster: &str) -> Topology {
    Topology { cluster: cluster.to_owned(), ..Topology::default() }
}

fn mark() -> Value {
    Value::map([("lxd_cluster", "ours")])
}

fn list(table: Table, name: &str, column: &'static str) -> List {
    List { parent: Id::of(table, name), column }
}

fn rule(priority: u16) -> Row {
    let columns = [("priority", Value::number(priority))];
    Row::rule(Table::Acl, list(Table::PortGroup, "group", "acls"), columns.into())
}

fn port(name: &str) -> Row {
    Row::named(Table::SwitchPort, name).within(list(Table::Switch, "switch", "ports")).within(list(
        Table::PortGroup,
        "group",
        "ports",
    ))
}

fn parents() -> Vec<Row> {
    vec![Row::named(Table::Switch, "switch"), Row::named(Table::PortGroup, "group")]
}

/// Returns a database that has these rows.
fn stored(rows: &[Row]) -> Tables {
    let mut contents = Tables::default();
    for row in rows {
        contents.rows.entry(row.id).or_insert(row.columns.clone()).insert(LABELS, mark());
    }
    for (row, list) in rows.iter().flat_map(|row| row.lists.iter().map(move |list| (row, list))) {
        let members = contents.rows.get_mut(&list.parent).unwrap().entry(list.column).or_default();
        *members = members.with(&Value::uuids([row.id.uuid]));
    }
    contents
}

#[test]
fn rules_are_added_before_ports_and_removed_after_them() {
    let members = [port("a"), rule(300), rule(500)];
    let [port, allow, drop] = members.each_ref().map(|row| row.id.uuid);
    let all = [parents(), members.into()].concat();
    let changed = |step: &Vec<Change>| {
        let members = step.iter().filter_map(|change| match change {
            Change::Add(_, member) | Change::Remove(_, member) => Some(*member),
            _ => None,
        });
        Vec::from_iter(members)
    };
    let added = steps(&stored(&parents()), &all, &mark());
    assert_eq!(
        Vec::from_iter(added.iter().map(changed)),
        [vec![drop], vec![allow], vec![port, port]]
    );
    let removed = steps(&stored(&all), &parents(), &mark());
    assert_eq!(Vec::from_iter(removed.iter().flat_map(changed)), [port, port, allow, drop]);
    assert_eq!(removed[0], [Change::Remove(list(Table::Switch, "switch", "ports"), port)]);
    assert!(steps(&stored(&all), &all, &mark()).is_empty());
}

#[test]
fn addresses_leave_their_sets_after_their_ports() {
    let set = |addresses: &[&str]| {
        Row::named(Table::AddressSet, "set").set("addresses", Value::texts(addresses))
    };
    let present = stored(&[parents(), vec![set(&["a", "b"]), port("a")]].concat());
    let changes = steps(&present, &[parents(), vec![set(&["b"])]].concat(), &mark()).concat();
    let is_removal = |words: &[String]| words[0] == "remove" && words[4] == "\"a\"";
    assert!(
        matches!(&changes[..], [Change::Remove(..), Change::Remove(..), Change::Write(words)] if is_removal(words))
    );
}

#[test]
fn rows_of_other_clusters_are_not_deleted() {
    let present = stored(&[parents(), vec![port("a")]].concat());
    assert!(plan(&present, &[], &owner("theirs")).is_empty());
    assert_eq!(plan(&present, &[], &owner("ours")).len(), 1);
}

#[test]
fn large_differences_fit_the_limits_of_arguments() {
    let ports = (0..5000).map(|number| port(&format!("port-{number}")));
    let set = Row::named(Table::AddressSet, "set").set("addresses", Value::texts(0..200_000));
    let rows = Vec::from_iter(parents().into_iter().chain(ports).chain([set]));
    let transactions = plan(&Tables::default(), &rows, &owner("ours"));
    let stamps = BTreeSet::from_iter(transactions.iter().map(|transaction| transaction.stamp));
    assert!(stamps.len() > 2 && stamps.len() == transactions.len());
    for transaction in transactions {
        let sizes = || transaction.arguments.iter().map(String::len);
        assert!(sizes().max() < Some(128 << 10) && sizes().sum::<usize>() < 1 << 20);
    }
}
