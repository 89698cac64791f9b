//! Compares the storage and network keys in the documentation of LXD 5.0 with our tables and the manual.

use shared_api::config::{Map, network, pool, volume, zone};

/// Each line has a type of object and one of its keys.
const KEYS: &str = include_str!("lxd_keys.txt");
const DIFFERENCES: &str = include_str!("../../../man/guide/differences-from-lxd.md");

#[test]
fn keys_of_lxd_are_accepted_or_listed_as_unsupported() {
    let mut problems = Vec::new();
    for line in KEYS.lines() {
        let (kind, key) = line.split_once(' ').expect("a line has two words");
        // Only unknown keys cannot be empty.
        problems.extend(error(kind, key, "").map(|error| format!("{kind}: {error}")));
        let is_rejected = error(kind, key, "1")
            .is_some_and(|error| error.ends_with("Not supported by this server"));
        if is_rejected != is_listed(kind, key) {
            problems.push(format!("{line}: the manual differs (rejected: {is_rejected})"));
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

fn error(kind: &str, key: &str, value: &str) -> Option<String> {
    let config = &Map::from([(key.to_owned(), value.to_owned())]);
    let checked = match kind {
        _ if network::LXD_TYPES.contains(&kind) => network::validate("net", kind, config),
        "volume" => volume::validate("data", config),
        "zone" => zone::validate(config),
        driver => pool::validate(driver, config),
    };
    checked.err().map(|error| error.to_string())
}

fn is_listed(kind: &str, key: &str) -> bool {
    let section =
        DIFFERENCES.split("\n## ").find(|section| section.starts_with("Unsupported storage"));
    let mut rows =
        section.expect("the section exists").lines().filter_map(|row| row.split_once(" | "));
    let names = [format!("`{kind}`"), format!(" {kind}s")];
    rows.any(|(kinds, keys)| {
        names.iter().any(|name| kinds.contains(name)) && keys.contains(&format!("`{key}`"))
    })
}
