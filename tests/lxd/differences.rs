//! Compares the names that this program rejects with a table in "Missing features".
//!
//! The first cell of a row lists scopes, such as kinds of objects, and the second one names in backticks. A `*` in a
//! name stands for any text.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const PAGE: &str = "man/guide/differences-from-lxd.md";

/// A name of LXD's interface.
pub(crate) struct Item {
    pub(crate) scope: String,
    pub(crate) name: String,
    pub(crate) is_rejected: bool,
}

impl Item {
    pub(crate) fn new(scope: &str, name: &str, is_rejected: bool) -> Self {
        Self { scope: scope.to_owned(), name: name.to_owned(), is_rejected }
    }
}

/// Returns the lines of a list in this folder, each with the words after its colon.
pub(crate) fn list(file: &str) -> Vec<(String, Vec<String>)> {
    let split = |line: &str| {
        let (subject, words) = line.split_once(':').expect("a line has a colon");
        (subject.to_owned(), words.split_whitespace().map(str::to_owned).collect())
    };
    read(&format!("tests/lxd/{file}")).lines().map(split).collect()
}

/// Fails unless the table below a heading lists exactly the rejected items.
pub(crate) fn check(heading: &str, items: &[Item]) {
    let page = read(PAGE);
    let (_, section) = page.split_once(&format!("# {heading}\n")).expect("the heading exists");
    let section = section.split("\n#").next().unwrap_or_default();
    let changes = changes(section, items).join("\n");
    assert!(changes.is_empty(), "change the table \"{heading}\" in {PAGE}:\n{changes}");
}

/// Describes the changes that make a table exact.
fn changes(table: &str, items: &[Item]) -> Vec<String> {
    let mut changes = Vec::new();
    let mut unlisted: Vec<&Item> = items.iter().filter(|item| item.is_rejected).collect();
    for (cell, names) in table.lines().filter_map(|row| row.strip_prefix("| ")?.split_once(" | ")) {
        let scopes: Vec<&str> = cell.split(", ").map(|scope| scope.trim_matches('`')).collect();
        for pattern in names.split('`').skip(1).step_by(2) {
            let covers =
                |item: &&Item| scopes.contains(&&*item.scope) && matches(pattern, &item.name);
            unlisted.retain(|item| !covers(item));
            let (rejected, accepted): (Vec<&Item>, Vec<&Item>) =
                items.iter().filter(covers).partition(|item| item.is_rejected);
            if rejected.is_empty() || !accepted.is_empty() {
                changes.push(format!("remove  | {cell} | `{pattern}` |"));
                unlisted.extend(rejected);
            }
        }
    }
    let mut rows: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for item in unlisted {
        rows.entry(&item.scope).or_default().push(format!("`{}`", item.name));
    }
    changes.extend(
        rows.iter().map(|(scope, names)| format!("add     | {scope} | {} |", names.join(", "))),
    );
    changes
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == name,
    }
}

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    fs::read_to_string(root.join(path)).expect("the file exists")
}

#[test]
fn missing_and_stale_entries_of_a_table_are_reported() {
    let items = [("a.1", true), ("a.2", false), ("b.1", true), ("c", true), ("d", false)];
    let items = items.map(|(name, is_rejected)| Item::new("Pool", name, is_rejected));
    let expected = [
        "remove  | Zone, Pool | `a.*` |",
        "remove  | Zone, Pool | `d` |",
        "add     | Pool | `c`, `a.1` |",
    ];
    assert_eq!(changes("| Zone, Pool | `a.*`, `b.*`, `d` |", &items), expected);
}
