//! The rows that the northbound database has, parsed from the output of `ovn-nbctl --format=json`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value as Json;

use super::row::{Columns, Id};
use super::table::Table;
use super::value::Value;

/// A snapshot of the northbound database, including the rows of other programs and clusters.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tables {
    pub(super) rows: BTreeMap<Id, Columns>,
}

impl Tables {
    /// Returns the commands whose output [`parse`](Self::parse) reads.
    pub(super) fn query() -> Vec<String> {
        let list = |table: Table| {
            let columns = format!("--columns={}", columns(table).join(","));
            ["--", &columns, "list", table.name()].map(String::from)
        };
        Table::ALL.into_iter().flat_map(list).collect()
    }

    pub(super) fn parse(output: &str) -> Option<Self> {
        let mut rows = BTreeMap::new();
        let mut listings = output.lines();
        for table in Table::ALL {
            let names = columns(table);
            for values in listing(listings.next()?)? {
                let mut columns: Columns = names.iter().copied().zip(values).collect();
                let uuid = columns.remove("_uuid")?.as_uuids().next()?;
                rows.insert(Id { table, uuid }, columns);
            }
        }
        Some(Self { rows })
    }
}

/// Parses the output of one command `list` or `find`.
pub(super) fn listing(line: &str) -> Option<Vec<Vec<Value>>> {
    #[derive(Deserialize)]
    struct Listing {
        data: Vec<Vec<Json>>,
    }
    let listing: Listing = serde_json::from_str(line).ok()?;
    listing.data.iter().map(|row| row.iter().map(Value::parse).collect()).collect()
}

fn columns(table: Table) -> Vec<&'static str> {
    let members = table.member_columns().iter().copied();
    ["_uuid"].into_iter().chain(table.columns()).chain(members).collect()
}
