//! Checks that the daemon reads every configuration key, unless its table says that it has no effect.
//!
//! A file reads a key if its string literals contain all parts of the name. `"{family}.{key}"` with `"ipv4"` and
//! `"gateway"` reads `ipv4.gateway`. A constant counts as its name. Tables, comments and tests do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use shared_api::config::{Usage, tables, volume};

/// The folders of the daemon that use configurations.
const DAEMON: [&str; 11] = [
    "backups/src",
    "control/src",
    "host/data/src",
    "host/network/src",
    "host/services/src",
    "host/src",
    "member/src/peers",
    "reports/src",
    "resources/src",
    "src/http",
    "workloads/src",
];
/// The files of shared-api with functions that read keys for the daemon.
const ACCESSORS: [&str; 27] = [
    "autorestart.rs",
    "dependencies.rs",
    "dns_aliases.rs",
    "encryption.rs",
    "fan.rs",
    "floating.rs",
    "hardware.rs",
    "host_paths.rs",
    "idmap.rs",
    "ingress.rs",
    "load_balancer.rs",
    "machine.rs",
    "network.rs",
    "nic.rs",
    "notification.rs",
    "ovn.rs",
    "placement.rs",
    "pool.rs",
    "protect.rs",
    "proxy.rs",
    "replicas.rs",
    "route/mod.rs",
    "scheduled.rs",
    "separation.rs",
    "sites.rs",
    "start_protection.rs",
    "target.rs",
];
/// The files of shared-api with constants for the names of keys.
const CONSTANTS: [&str; 26] = [
    "../instances/identity.rs",
    "sites.rs",
    "acme.rs",
    "hosts.rs",
    "dependencies.rs",
    "dns_aliases.rs",
    "encryption.rs",
    "fan.rs",
    "hardware.rs",
    "idmap.rs",
    "ingress.rs",
    "instance.rs",
    "life_cycle.rs",
    "machine.rs",
    "oidc.rs",
    "placement.rs",
    "pool.rs",
    "project.rs",
    "protect.rs",
    "replicas.rs",
    "route/mod.rs",
    "separation.rs",
    "server.rs",
    "shared_network.rs",
    "target.rs",
    "ovn.rs",
];
/// Keys that the code reads by a pattern: guests receive all keys of cloud-init, Ceph's begin with the driver, and
/// those of CPUs end with the vendor.
const PATTERNS: [(&str, &str); 7] = [
    ("cephfs.cluster_name", "*.cluster_name"),
    ("cephfs.user.name", "*.user.name"),
    ("cloud-init.network-config", "cloud-init.*"),
    ("cloud-init.user-data", "cloud-init.*"),
    ("cloud-init.vendor-data", "cloud-init.*"),
    ("volatile.hardware.cpu.amd", "volatile.hardware.cpu.*"),
    ("volatile.hardware.cpu.intel", "volatile.hardware.cpu.*"),
];
/// Keys whose purpose is to be shown.
const FREE_TEXT: [&str; 2] = ["image.*", "user.*"];

#[test]
fn every_key_is_read_or_marked_as_without_effect() {
    let files = readers();
    let mut unread = Vec::new();
    // The unit test `every_restriction_blocks_something` observes the effects of restrictions.
    for table in tables().into_iter().filter(|table| table.object != "restrictions") {
        for key in table.keys {
            // `volume::add_defaults` copies these keys of pools to new volumes.
            let inherited = key.name.strip_prefix("volume.");
            let inherited =
                inherited.filter(|name| volume::KEYS.iter().any(|key| key.name == *name));
            let pattern = PATTERNS.iter().find(|(name, _)| *name == key.name);
            let name = inherited.or(pattern.map(|(_, pattern)| *pattern)).unwrap_or(key.name);
            let is_exempt =
                matches!(key.usage, Usage::Ignored | Usage::Fixed) || FREE_TEXT.contains(&name);
            if !is_exempt && !files.iter().any(|parts| reads(parts, name)) {
                unread.push(format!("{}: {}", table.object, key.name));
            }
        }
    }
    assert!(unread.is_empty(), "no code reads these keys; mark them with ignored(): {unread:#?}");
}

#[test]
fn keys_that_only_tables_name_are_found() {
    let files = readers();
    for name in ["core.shutdown_timeout", "limits.disk.priority", "security.shifted"] {
        assert!(!files.iter().any(|parts| reads(parts, name)), "{name} counts as read");
    }
}

/// Returns whether a name consists of these parts. `*` stands for a part that the code takes from the key.
fn reads(parts: &BTreeSet<String>, name: &str) -> bool {
    let is_part = |text: &str| text == "*" || parts.contains(text);
    let mut splits = name.match_indices('.').map(|(dot, _)| (&name[..dot], &name[dot + 1..]));
    is_part(name) || splits.any(|(start, rest)| is_part(start) && reads(parts, rest))
}

/// Returns the parts of names in each file that can read keys.
fn readers() -> Vec<BTreeSet<String>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let shared = |name: &str| code(&root.join("../shared-api/src/config").join(name));

    // The path of a constant distinguishes it from its namesakes in other modules.
    let mut keys = BTreeMap::new();
    for file in CONSTANTS {
        for (name, key) in constants(&shared(file)) {
            keys.insert(format!("{}::{name}", file.trim_end_matches(".rs")), key.clone());
            keys.insert(name, key);
        }
    }

    let daemon =
        DAEMON.iter().flat_map(|folder| sources(&root.join(folder))).map(|path| code(&path));
    let settings = shared("setting.rs");
    let read = |code: &str, keys: &BTreeMap<String, String>| {
        &parts(code, keys) | &named_settings(code, &settings)
    };

    // The constants of an accessor's file hide their namesakes.
    let accessors = ACCESSORS.into_iter().map(|name| {
        let code = shared(name);
        read(&accessor(&code), &keys.clone().into_iter().chain(constants(&code)).collect())
    });
    daemon.map(|code| read(&code, &keys)).chain(accessors).collect()
}

/// Returns the keys that the code names as `setting::object::CONSTANT`.
fn named_settings(code: &str, settings: &str) -> BTreeSet<String> {
    let name = |path: &str| {
        let (_, rest) = path.split_once("::")?;
        let constant =
            rest.split(|char: char| !char.is_ascii_alphanumeric() && char != '_').next()?;
        let (_, declaration) = settings.split_once(&format!(" {constant}: "))?;
        declaration.split('"').nth(1).map(str::to_owned)
    };
    code.split("setting::").skip(1).filter_map(name).collect()
}

fn parts(code: &str, constants: &BTreeMap<String, String>) -> BTreeSet<String> {
    let plain = code.replace("\\\"", "").replace("'\"'", "");
    let literals = plain.split('"').skip(1).step_by(2);
    let without_placeholders = literals.flat_map(|text| text.split(['{', '}']).step_by(2));
    let paths = code.split(|char: char| !char.is_ascii_alphanumeric() && !"_:".contains(char));
    let key = |path: &str| constants.get(path).or_else(|| constants.get(path.rsplit(':').next()?));
    let named = paths.filter_map(key).map(String::as_str);
    without_placeholders.chain(named).map(|part| part.trim_matches('.').to_owned()).collect()
}

/// Returns the constants of a file with the first string in their values.
fn constants(code: &str) -> Vec<(String, String)> {
    let constant = |item: &str| {
        let (name, rest) = item.split(';').next()?.split_once(": ")?;
        // A row can also get its name from another constant.
        let is_named_row = rest.starts_with("Key") && !rest.split('"').next()?.contains(',');
        let is_name = rest.starts_with("&str") || is_named_row;
        Some((name.to_owned(), rest.split('"').nth(1).filter(|_| is_name)?.to_owned()))
    };
    code.split("const ").skip(1).filter_map(constant).collect()
}

/// Returns the public functions of a file, followed by the paths of the imported settings that they use.
fn accessor(code: &str) -> String {
    let functions = public_functions(code);
    let words =
        BTreeSet::from_iter(functions.split(|char: char| !char.is_alphanumeric() && char != '_'));

    let imports = code.split("use super::setting::").skip(1);
    let imports = imports.filter_map(|import| import.split(';').next()?.split_once("::"));
    let mut all = vec![functions.clone()];
    for (object, names) in imports {
        let names = names.split(['{', ',', '}']).map(str::trim);
        let used = names.filter(|name| !name.is_empty() && words.contains(name));
        all.extend(used.map(|name| format!("setting::{object}::{name}")));
    }
    all.join(" ")
}

fn public_functions(code: &str) -> String {
    let functions = code
        .split(" pub fn ")
        .chain(code.split("\npub fn "))
        .filter(|text| !code.starts_with(text));
    let bodies = functions
        .filter(|text| !text.starts_with("validate"))
        .filter_map(|text| text.split("\n}").next());
    bodies.collect()
}

/// Returns a file without its tests and comments.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).expect("the file is readable");
    let lines = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default().lines();
    Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with("//"))).join("\n")
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries =
        fs::read_dir(folder).expect("the folder is readable").flatten().map(|entry| entry.path());
    let entries = entries.filter(|path| {
        !path.file_stem().is_some_and(|name| name.to_string_lossy().ends_with("tests"))
    });
    entries.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}
