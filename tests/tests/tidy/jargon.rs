//! Error messages and help texts for users must not contain internal terms.

use crate::files::{File, is_daemon};

/// Rejected words in lower case.
const WORDS: &[&str] = &[
    "raft",
    "openraft",
    "eof",
    "linearizable",
    "learner",
    "learners",
    "changeset",
    "closure",
    "transcript",
    "sqlx",
    "reqwest",
    "hyper",
    "rustls",
    "tokio",
];

/// Files with texts for users, in addition to the daemon's.
const PLACES: &[&str] = &[
    "lxc-cli/src/",
    "lxd-server/replicated-sqlite/src/error.rs",
    "lxd-server/replicated-sqlite/src/transaction/",
    "lxd-server/replicated-sqlite/src/db/",
    "shared-api/src/",
];

/// Monitoring uses internal terms in its own format. Messages about malformed JSON imitate LXD's ("EOF").
const EXCEPTIONS: &[&str] = &[
    "lxd-server/member/src/metrics/openmetrics.rs",
    "lxd-server/reports/src/metrics/mod.rs",
    "lxd-server/src/http/syntax.rs",
];

/// Rejects [`WORDS`] in string literals, except for log messages.
pub(crate) fn jargon(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    let shown = |file: &&File| {
        let path = file.path.as_str();
        let has_texts = is_daemon(path) || PLACES.iter().any(|place| path.starts_with(place));
        has_texts && !EXCEPTIONS.contains(&path)
    };
    for file in files.iter().filter(|file| file.is_rust() && !file.is_test()).filter(shown) {
        for (number, line) in file.product().filter(|(_, line)| !line.contains("tracing::")) {
            for word in literals(line).iter().flat_map(|text| words(text)) {
                violations.push(format!("{}:{number}: \"{word}\" in a text", file.path));
            }
        }
    }
    violations
}

/// Returns the string literals of a line that contain more than one word.
fn literals(line: &str) -> Vec<&str> {
    let texts = line.split('"').skip(1).step_by(2);
    // A single word is an identifier.
    texts.filter(|text| text.contains(' ')).collect()
}

fn words(text: &str) -> Vec<String> {
    // File names such as `raft.db` are allowed.
    let words = text.split(|char: char| !char.is_alphanumeric() && !matches!(char, '_' | '.'));
    let words = words.map(|word| word.trim_matches('.').to_lowercase());
    words.filter(|word| WORDS.contains(&word.as_str())).collect()
}

#[test]
fn internal_terms_are_rejected() {
    use crate::check;
    let path = "lxd-server/workloads/src/x.rs";
    check(jargon, path, "Error::internal(\"the Raft log\")", 1);
    check(jargon, path, "Error::internal(\"unexpected EOF\")", 1);
    check(jargon, path, "tracing::info!(\"the Raft log\")", 0);
    check(jargon, path, "// \"the Raft log\"", 0);
    check(jargon, path, "Error::internal(\"raft.db is damaged\")", 0);
    check(jargon, "tests/src/x.rs", "bail!(\"the Raft log\")", 0);
    check(jargon, "lxd-server/replicated-sqlite/src/error.rs", "#[error(\"a lost changeset\")]", 1);
    check(jargon, path, "Error::internal(\"no quorum now\")", 0);
}
