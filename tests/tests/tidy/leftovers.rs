//! Rejects unfinished work. The words are split here, so that this file does not contain them.

use crate::files::File;

const WORDS: &[&str] = &[
    concat!("TO", "DO"),
    concat!("FIX", "ME"),
    concat!("XX", "X"),
    concat!("to", "do!("),
    concat!("unimple", "mented!("),
    concat!("db", "g!("),
    concat!("#[ig", "nore"),
    concat!("should_", "panic"),
    concat!("/wo", "rk/"),
    concat!("/ro", "ot/"),
    concat!("/ho", "me/"),
    concat!("work", "tree"),
    concat!("sub", "agent"),
];

/// Files whose hashes or standard text can contain any word.
const NOT_WRITTEN: [&str; 3] = ["Cargo.lock", "package-lock.json", "LICENSE"];

/// Rejects unfinished code, disabled tests and paths of a development machine.
pub(crate) fn words(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    let is_written = |file: &&File| !NOT_WRITTEN.iter().any(|name| file.path.ends_with(name));
    for file in files.iter().filter(is_written) {
        for (index, line) in file.text.lines().enumerate() {
            for word in WORDS.iter().filter(|word| line.contains(**word)) {
                violations.push(format!("{}:{}: {word}", file.path, index + 1));
            }
        }
    }
    violations
}

/// Rejects sleeps in tests, which must wait for conditions. Only functions named `wait_until` may sleep, and
/// `inject_faults`, which lets a fault last.
pub(crate) fn sleeps(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let product = if file.is_test() { 0 } else { file.product().count() };
        let mut waits = false;
        for (index, line) in file.text.lines().enumerate().skip(product) {
            if line.contains("fn ") {
                waits = line.contains("fn wait_until") || line.contains("fn inject_faults(");
            }
            if line.contains(concat!("sl", "eep(")) && !waits {
                violations.push(format!("{}:{}: a sleep in a test", file.path, index + 1));
            }
        }
    }
    violations
}

/// Rejects measurements of time in the tests on hosts, whose results would depend on the load of the machine.
pub(crate) fn clocks(files: &[File]) -> Vec<String> {
    let tests = files.iter().filter(|file| file.path.starts_with("tests/tests/hosts/"));
    let timed = tests.filter(|file| file.text.contains("Instant::now"));
    timed
        .map(|file| format!("{}: limits of time belong in tests/src/faults/times.rs", file.path))
        .collect()
}

/// Rejects tests for an empty output of `lxc` or `lxd`, which also pass if the command fails.
pub(crate) fn empty_outputs(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.is_test()) {
        for (index, line) in file.text.lines().enumerate() {
            let mut operands = line.split("-z ").skip(1);
            if operands.any(|text| text.trim_start_matches(['\\', '"']).starts_with("$(lx")) {
                let reason = "this passes if the command fails; use `silent` of absence.sh";
                violations.push(format!("{}:{}: {reason}", file.path, index + 1));
            }
        }
    }
    violations
}

/// Rejects attributes that make the code depend on the profile, because the gate only compiles debug builds.
pub(crate) fn profiles(files: &[File]) -> Vec<String> {
    let name = concat!("debug_", "assertions");
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        for (index, line) in file.text.lines().enumerate() {
            if line.replace(&format!("cfg!({name})"), "").contains(name) {
                violations.push(format!("{}:{}: use cfg!({name})", file.path, index + 1));
            }
        }
    }
    violations
}

#[test]
fn code_that_only_one_profile_compiles_is_rejected() {
    for (line, violations) in [("#[cfg(NAME)]", 1), ("#[cfg(not(NAME))]", 1), ("cfg!(NAME)", 0)] {
        let line = line.replace("NAME", concat!("debug_", "assertions"));
        crate::check(profiles, "lxd-server/src/x.rs", &line, violations);
    }
}

#[test]
fn tests_for_an_empty_output_are_rejected() {
    use crate::check;
    for (operand, violations) in
        [(r#""$(lxc list)""#, 1), (r#"\"$(lxc list)\""#, 1), ("$(lxd sql)", 1), ("$output", 0)]
    {
        check(empty_outputs, "tests/x.sh", &format!("test -z {operand}"), violations);
    }
}

#[test]
fn leftovers_are_rejected() {
    use crate::check;
    for word in WORDS {
        check(words, "lxc-cli/src/ui.rs", &format!("// {word} later\n"), 1);
    }
    check(clocks, "tests/tests/hosts/x.rs", "let start = Instant::now();", 1);
    check(clocks, "tests/src/faults/times.rs", "let start = Instant::now();", 0);
    let sleep = concat!("thread::sl", "eep(second);\n");
    check(sleeps, "lxd-server/src/x.rs", sleep, 0);
    check(sleeps, "lxd-server/src/x.rs", &format!("#[cfg(test)]\nmod tests {{ {sleep} }}"), 1);
    check(sleeps, "lxd-server/tests/x.rs", sleep, 1);
    check(sleeps, "lxd-server/tests/x.rs", &format!("fn wait_until() {{\n{sleep}}}\n"), 0);
}
