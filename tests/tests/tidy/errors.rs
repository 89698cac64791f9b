//! Code branches on the type of an error, not on its text.

use crate::files::File;

/// Expressions that contain the text of an error.
const TEXTS: [&str; 7] =
    ["message", "stderr", "reason", ".err", "error.to_string()", "error.chain()", "{error}\")"];

/// The operations that recognise a text.
const TESTS: [&str; 5] = [".contains(", ".starts_with(", ".ends_with(", " == ", " != "];

/// The files that translate texts into types, because their sender has nothing else.
const TRANSLATORS: [&str; 6] = [
    // Messages of members.
    "shared-api/src/cluster.rs",
    // The resolver of the standard library.
    "lxd-server/member/src/peers/connect_error.rs",
    // The programs of storage drivers.
    "lxd-server/host/data/src/storage/",
    // The program of off-site backups.
    "lxd-server/host/data/src/restic/messages.rs",
    // Only avoids printing the same prefix twice.
    "lxd-server/commands/src/init/apply.rs",
    // Compares messages in SQL.
    "lxd-server/member/src/db/tables/warnings.rs",
];

/// Rejects comparisons with the text of an error outside of [`TRANSLATORS`].
pub(crate) fn texts(files: &[File]) -> Vec<String> {
    let is_checked = |file: &&File| {
        file.is_rust() && !file.is_test() && !TRANSLATORS.iter().any(|at| file.path.starts_with(at))
    };
    let mut violations = Vec::new();
    for file in files.iter().filter(is_checked) {
        for (line, _) in file.product().filter(|(_, code)| recognises_text(code)) {
            let reason = "branch on Kind, or on a Reason of shared-api/src/reason.rs";
            violations.push(format!("{}:{line}: {reason}", file.path));
        }
    }
    violations
}

fn recognises_text(code: &str) -> bool {
    let code = code.replace(".as_str()", "");
    TEXTS.iter().any(|text| {
        TESTS.iter().any(|test| {
            // Values of this name are also enums, so only literals count.
            let literal = if *text == "reason" && !test.ends_with('(') { "\"" } else { "" };
            code.contains(&format!("{text}{test}{literal}"))
        })
    })
}

#[test]
fn errors_recognised_by_their_text_are_rejected() {
    use crate::check;
    let app = "lxd-server/workloads/src/x.rs";
    check(texts, app, "Err(error) if error.message == ALREADY_RUNNING => {}\n", 1);
    check(texts, app, "if operation.err.as_str().starts_with(\"Failed\") {}\n", 1);
    check(texts, "lxc-cli/src/x.rs", "error.to_string().contains(\"not found\")\n", 1);
    check(texts, "lxc-cli/src/x.rs", "Some(Err(reason)) if reason == \"not found\" => {}\n", 1);
    check(texts, app, "Err(error) if error.reason == Some(Reason::AlreadyRunning) => {}\n", 0);
    check(
        texts,
        "lxd-server/host/data/src/storage/zfs.rs",
        "failed.stderr.contains(\"busy\")\n",
        0,
    );
}
