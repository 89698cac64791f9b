//! Use cases ask for capabilities, so a new storage driver or type of network does not change them.

use crate::files::{File, is_use_case};

/// The files with the tables of storage drivers and network types, whose rows contain `name: "…"`.
const TABLES: [&str; 2] = ["shared-api/src/config/pool.rs", "shared-api/src/config/network.rs"];
/// Names that also mean a directory or a bridge of the kernel. They are only rejected in strings.
const AMBIGUOUS: [&str; 2] = ["dir", "bridge"];
/// Names that also mean a service which all members share, and to which use cases write. They are rejected as whole
/// strings, with which code would compare the type of a network.
const SERVICES: [&str; 1] = ["ovn"];

/// Rejects the names of storage drivers and network types in use cases and handlers.
pub(crate) fn drivers(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    let mut names = Vec::new();
    for path in TABLES {
        let lines = files.iter().filter(|file| file.path == path).flat_map(File::product);
        let rows = lines.filter_map(|(_, text)| text.split_once(" name: \"")?.1.split('"').next());
        let rows = Vec::from_iter(rows);
        if rows.is_empty() {
            violations.push(format!("{path}: the table of drivers is missing"));
        }
        names.extend(rows);
    }
    let is_checked = |file: &&File| {
        !file.is_test() && (is_use_case(&file.path) || file.path.starts_with("lxd-server/src/api/"))
    };
    for file in files.iter().filter(is_checked) {
        for (line, text) in file.product() {
            if let Some(name) = names.iter().find(|name| mentions(text, name)) {
                violations.push(format!("{}:{line}: ask for a capability of {name}", file.path));
            }
        }
    }
    violations
}

fn mentions(line: &str, name: &str) -> bool {
    let has_word = |text: &str| {
        let mut words = text.split(|char: char| !char.is_ascii_alphanumeric());
        words.any(|word| word == name)
    };
    if SERVICES.contains(&name) {
        return line.contains(&format!("\"{name}\""));
    }
    match AMBIGUOUS.contains(&name) {
        true => line.split('"').skip(1).step_by(2).any(has_word),
        false => has_word(&line.to_lowercase()),
    }
}

#[test]
fn names_of_drivers_are_rejected_in_use_cases() {
    let file = |path: &str, text: &str| File { path: path.to_owned(), text: text.to_owned() };
    let count = |path, text| {
        let pools = file(TABLES[0], "Driver { name: \"zfs\", keys: ZFS },\n");
        let networks =
            file(TABLES[1], "NetworkType {\n    name: \"bridge\",\n    name: \"ovn\",\n");
        drivers(&[pools, networks, file(path, text)]).len()
    };
    let app = "lxd-server/workloads/src/x.rs";
    assert_eq!(count(app, "if pool.driver == \"zfs\" {\n"), 1);
    assert_eq!(count(app, "use shared_api::config::pool::ZFS_DRIVER;\n"), 1);
    assert_eq!(count(app, "config.get(\"bridge.mode\")\n"), 1);
    assert_eq!(count(app, "if network.kind == \"ovn\" {\n"), 1);
    assert_eq!(count(app, "ovn::apply(ctx).await?;\n"), 0);
    assert_eq!(count(app, "let name = nic::bridge(device); // \"zfs\"\n"), 0);
    assert_eq!(count("lxd-server/host/data/src/storage/driver.rs", "\"zfs\" => {}\n"), 0);
    assert_eq!(drivers(&[]).len(), TABLES.len());
}
