//! Limits for the length of files and headers. Clippy limits that of functions.

use crate::files::File;

const FILE_LINES_MAX: usize = 500;
const HEADER_LINES_MAX: usize = 5;
const ARCHITECTURE_LINES_MAX: usize = 300;
/// The generated files with the endings of written ones.
const GENERATED: [&str; 2] = ["man/guide/configuration.md", "lxd-server/console/src/api/types.ts"];

/// Limits the length of files that are not generated.
pub(crate) fn files(files: &[File]) -> Vec<String> {
    let written = [".rs", ".sql", ".md", ".toml", ".sh", ".ts", ".tsx", ".css"];
    let mut violations = Vec::new();
    let is_written = |file: &&File| {
        written.iter().any(|end| file.path.ends_with(end))
            && !GENERATED.contains(&file.path.as_str())
    };
    for file in files.iter().filter(is_written) {
        let lines = file.text.lines().count();
        let limit =
            if file.path == "ARCHITECTURE.md" { ARCHITECTURE_LINES_MAX } else { FILE_LINES_MAX };
        if lines > limit {
            violations.push(format!("{}: {lines} lines, at most {limit}", file.path));
        }
    }
    violations
}

/// Requires a short description at the top of every module. Those of crates may be longer.
pub(crate) fn headers(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let lines = file.text.lines().take_while(|line| line.starts_with("//!")).count();
        if lines == 0 {
            violations.push(format!("{}: no //! at the top", file.path));
        } else if lines > HEADER_LINES_MAX && !file.path.ends_with("lib.rs") {
            violations.push(format!("{}: //! of {lines} lines", file.path));
        }
    }
    violations
}

#[test]
fn oversized_files_and_headers_are_rejected() {
    use crate::check;
    check(files, "a.md", &"line\n".repeat(501), 1);
    check(files, "man/lxc.1", &"line\n".repeat(501), 0);
    check(files, "ARCHITECTURE.md", &"line\n".repeat(301), 1);
    check(headers, "a.rs", "use std::fmt;\n", 1);
    check(headers, "a.rs", "//! A module.\n", 0);
    check(headers, "a.rs", &"//! A module.\n".repeat(6), 1);
}
