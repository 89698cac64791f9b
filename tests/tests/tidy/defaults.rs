//! Keeps the defaults of configuration keys in their tables.

use crate::files::File;

/// Calls that replace a missing value.
const FALLBACKS: [&str; 4] = [".unwrap_or(", ".unwrap_or_default(", ".map_or(", ".is_none_or("];
/// Ways to read an optional boolean that imply its default.
const BOOLEANS: [&str; 2] = ["(is_true)", "(|value| is_true(value))"];

/// Rejects code that chooses a value for an unset key itself, instead of reading the key through `Effective`.
pub(crate) fn defaults(files: &[File]) -> Vec<String> {
    let product = || files.iter().filter(|file| file.is_rust() && !file.is_test());
    let tables = product().filter(|file| file.path.starts_with("shared-api/src/config/"));
    let keys = tables.flat_map(|file| file.text.lines().filter_map(key_with_default));
    let reads = Vec::from_iter(keys.map(|key| format!("\"{key}\")")));
    let mut violations = Vec::new();
    for file in product() {
        for (number, line) in file.product() {
            let has_fallback = FALLBACKS.iter().any(|call| line.contains(call))
                && reads.iter().any(|read| line.contains(read));
            if has_fallback || BOOLEANS.iter().any(|call| line.contains(call)) {
                violations
                    .push(format!("{}:{number}: take the default from `Effective`", file.path));
            }
        }
    }
    violations
}

/// Returns the name in a row `key("name", type, "default", "description")` that has a default, or in a constant
/// `NAME: type = ("name", "default");`.
fn key_with_default(line: &str) -> Option<&str> {
    if let Some((_, constant)) = line.split_once(" = (\"") {
        return constant.split('"').next().filter(|name| name.contains('.'));
    }

    let mut texts = line.trim().strip_prefix("key(\"")?.split('"').step_by(2);
    let name = texts.next()?;
    let default = Vec::from_iter(texts).into_iter().nth_back(1)?;
    // Short names such as `mode` also occur outside of configurations.
    (name.contains('.') && !default.is_empty()).then_some(name)
}

#[test]
fn a_default_outside_of_the_tables_is_found() {
    let table = "key(\"a.b\", Integer, \"3\", \"B\"),\nkey(\"a.c\", Integer, \"\", \"C\"),\n";
    for (code, violations) in [
        ("A_D: u8 = (\"a.d\", \"3\");\nget(config, \"a.d\").unwrap_or(\"3\")", 1),
        ("get(config, \"a.b\").unwrap_or(\"3\")", 1),
        ("get(config, name).is_none_or(is_true)", 1),
        ("get(config, \"a.c\").unwrap_or(pool_name)", 0),
        ("Effective::pool(config).get(\"a.b\")", 0),
    ] {
        crate::check(defaults, "shared-api/src/config/a.rs", &format!("{table}{code}"), violations);
    }
}
