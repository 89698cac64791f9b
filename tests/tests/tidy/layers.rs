//! Allowed imports between the parts of the code, and calls that only certain files may contain.

use crate::{files::File, imports::paths};

/// Folders of lxd-server, and the dependencies of their crates that they must not import. Tests may import them.
const AREAS: &[(&str, &[&str])] = &[
    ("src/api/", &["lxd_member::db", "host", "replicated_sqlite"]),
    ("src/http/", &["lxd_member::db", "host", "replicated_sqlite"]),
    ("src/idempotency/", &["host", "replicated_sqlite"]),
    ("member/src/db/", &["host_system"]),
    ("member/src/peers/", &["host_system"]),
    ("member/src/jobs/", &["host_system"]),
];

/// Exceptions for code without a use case: requests are authenticated and may allow stale reads before a use case runs,
/// and the SQL of an operator needs none.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("src/http/authentication.rs", "lxd_member::db"),
    ("src/http/job_steps.rs", "lxd_member::db"),
    ("src/http/stale_reads.rs", "lxd_member::db"),
    ("src/api/internal/sql.rs", "lxd_member::db"),
];

/// Crates, and the only folders and files that may import them.
const CRATES: &[(&str, &[&str])] = &[
    (
        "axum",
        &[
            "lxd-server/src/api/",
            "lxd-server/src/http/",
            "lxd-server/member/src/listen/",
            "lxd-server/src/idempotency/middleware.rs",
        ],
    ),
    ("sqlx", &["lxd-server/member/src/db/", "lxd-server/replicated-sqlite/"]),
    (
        "reqwest",
        &[
            "lxc-cli/",
            "lxd-server/src/",
            "lxd-server/commands/",
            "lxd-server/member/",
            "lxd-server/host/data/src/image/download.rs",
            "lxd-server/host/data/src/image/reach.rs",
            "lxd-server/host/services/src/notify/",
            "lxd-server/host/services/src/oidc.rs",
            "lxd-server/host/system/src/https.rs",
            "lxd-server/oci/",
            "tests/",
        ],
    ),
    (
        "containers",
        &[
            "lxd-server/containers/",
            "lxd-server/host/",
            "lxd-server/machines/",
            "lxd-server/src/main.rs",
            "lxd-server/src/daemon.rs",
        ],
    ),
    ("openraft", &["lxd-server/replicated-sqlite/"]),
    ("replicated_sqlite", &["lxd-server/", "tests/src/bin/bench/replicas.rs"]),
    ("web_console", &["lxd-server/src/api/web_interface/"]),
    ("lxd_server", &["lxd-server/"]),
    ("lxc_cli", &["lxc-cli/"]),
    ("clap", &["lxc-cli/", "lxd-server/", "tests/"]),
    ("tokio", &["lxc-cli/", "lxd-server/", "tests/"]),
    ("std::fs", &["lxc-cli/", "lxd-server/", "tests/"]),
    ("std::env", &["lxc-cli/", "lxd-server/", "tests/"]),
    ("std::process", &["lxc-cli/", "lxd-server/", "tests/"]),
];

/// Pieces of code, and the only files that may contain them.
const CALLS: &[(&str, &[&str], &str)] = &[
    (
        "Command::new(",
        &[
            "lxd-server/host/system/src/programs.rs",
            "lxd-server/containers/src/apparmor.rs",
            "lxd-server/containers/src/enter.rs",
            "lxd-server/containers/src/init/mod.rs",
            "lxd-server/containers/src/proxies.rs",
            "lxd-server/console/build.rs",
            "lxd-server/machines/src/process.rs",
            "lxc-cli/build.rs",
            "lxc-cli/src/editor.rs",
            "lxc-cli/src/commands/cluster/maintain.rs",
            "lxc-cli/src/commands/file/mount.rs",
            "lxc-cli/src/commands/image/import.rs",
            "lxc-cli/src/commands/instance/viewer.rs",
        ],
        "programs are started in host/programs.rs, in containers by enter.rs and init, in machines by process.rs, proxies by proxies.rs, AppArmor's parser by apparmor.rs, a user's editor in editor.rs, tar for a user's directory in import.rs, commands for members in maintain.rs, a SPICE viewer in viewer.rs, and sshfs in mount.rs",
    ),
    (
        "volumes::delete_volume(",
        &["workloads/src/data/delete.rs"],
        "a rollback deletes data with its Claim",
    ),
    (
        "volumes::delete_snapshot",
        &["/src/api/", "workloads/src/data/delete.rs", "workloads/src/data/snapshots.rs"],
        "a rollback deletes data with its Claim",
    ),
    (
        "Container::new(",
        &["instance/liblxc.rs", "/containers/"],
        "instances go through the Runtime",
    ),
    ("Liblxc", &["host/src/instance/", "src/daemon.rs"], "instances go through the Runtime"),
    (
        ".lifecycle",
        &[
            "member/src/events.rs",
            "/resources/src/",
            "/workloads/src/",
            "/control/src/",
            "/backups/src/",
            "/reports/src/",
        ],
        "use cases publish the lifecycle events",
    ),
    ("SystemTime::now(", &["clock.rs"], "the clock is read in clock.rs"),
    ("Timestamp::now(", &["clock.rs"], "the clock is read in clock.rs"),
    ("Zoned::now(", &["clock.rs"], "the clock is read in clock.rs"),
    ("\"SELECT ", &["/src/db/", "replicated-sqlite/"], "SQL is in db/"),
    ("\"INSERT ", &["/src/db/", "replicated-sqlite/"], "SQL is in db/"),
    ("\"UPDATE ", &["/src/db/", "replicated-sqlite/"], "SQL is in db/"),
    ("\"DELETE FROM ", &["/src/db/", "replicated-sqlite/"], "SQL is in db/"),
];

/// Rejects imports that violate [`AREAS`].
pub(crate) fn areas(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in product(files) {
        let Some(inside) = file.path.strip_prefix("lxd-server/") else { continue };
        let rules = AREAS.iter().filter(|(area, _)| inside.starts_with(area));
        for (area, banned) in rules {
            for (line, path) in paths(file.product()) {
                let bad =
                    |name: &&&str| is_in(&path, name) && !EXCEPTIONS.contains(&(inside, **name));
                if let Some(name) = banned.iter().find(bad) {
                    violations.push(format!("{}:{line}: {area} must not know {name}", file.path));
                }
            }
        }
    }
    violations
}

/// Rejects background work in daemon.rs that has no driver.
pub(crate) fn spawns(files: &[File]) -> Vec<String> {
    let daemon = files.iter().filter(|file| file.path == "lxd-server/src/daemon.rs");
    let lines = daemon.flat_map(File::product).filter(|(_, text)| text.contains("spawn("));
    lines.map(|(line, _)| format!("daemon.rs:{line}: background work is a Task")).collect()
}

/// Rejects imports that violate [`CRATES`].
pub(crate) fn crates(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in product(files) {
        for (line, path) in paths(file.product()) {
            for (name, homes) in CRATES {
                let home = homes.iter().any(|home| file.path.starts_with(home));
                if is_in(&path, name) && !home {
                    violations.push(format!("{}:{line}: {name} belongs to {homes:?}", file.path));
                }
            }
        }
    }
    violations
}

/// Rejects code that violates [`CALLS`].
pub(crate) fn calls(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in product(files) {
        for (line, text) in file.product() {
            for (piece, homes, reason) in CALLS {
                if text.contains(piece) && !homes.iter().any(|home| file.path.contains(home)) {
                    violations.push(format!("{}:{line}: {reason}", file.path));
                }
            }
        }
    }
    violations
}

/// Returns the sources that are not tests.
pub(crate) fn product(files: &[File]) -> impl Iterator<Item = &File> {
    files.iter().filter(|file| file.is_rust() && !file.is_test())
}

/// Returns whether a path is a module or lies in it.
pub(crate) fn is_in(path: &str, name: &str) -> bool {
    path.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

#[test]
fn forbidden_imports_and_calls_are_rejected() {
    use crate::check;
    check(areas, "lxd-server/src/api/x.rs", "use lxd_member::{error, db::tables};\n", 1);
    check(areas, "lxd-server/src/api/x.rs", "use lxd_resources::pools;\n", 0);
    check(areas, "lxd-server/src/api/cluster/x.rs", "use super::groups;\n", 0);
    check(areas, "lxd-server/src/api/x.rs", "#[cfg(test)]\nmod t { use host::X; }\n", 0);
    check(crates, "lxd-server/workloads/src/x.rs", "fn a() -> axum::Json<u8> {}\n", 1);
    check(spawns, "lxd-server/src/daemon.rs", "    tokio::spawn(run(ctx));\n", 1);
    check(spawns, "lxd-server/src/daemon.rs", "    tokio::task::spawn_blocking(open);\n", 0);
    check(crates, "lxd-server/workloads/src/x.rs", "use openraft::Raft;\n", 1);
    check(crates, "lxd-server/src/daemon.rs", "use axum::Router;\n", 1);
    check(crates, "lxd-server/src/idempotency/runs.rs", "use axum::Router;\n", 1);
    check(crates, "lxd-server/src/http/cors.rs", "use axum::Router;\n", 0);
    check(crates, "lxd-server/replicated-sqlite/src/log.rs", "use openraft::Raft;\n", 0);
    check(crates, "lxc-cli/src/lib.rs", "use lxd_server::daemon;\n", 1);
    check(crates, "shared-api/src/size.rs", "use std::{fmt, fs::File};\n", 1);
    check(calls, "lxd-server/host/network/src/bridge.rs", "    Command::new(\"ip\")\n", 1);
    check(calls, "lxd-server/src/api/x.rs", "    ctx.events.lifecycle_in(\n", 1);
    check(calls, "lxd-server/control/src/x.rs", "    ctx.events.lifecycle(\n", 0);
    check(calls, "lxd-server/host/system/src/programs.rs", "    Command::new(\"ip\")\n", 0);
    check(crates, "lxd-server/workloads/src/x.rs", "use containers::Container;\n", 1);
    check(calls, "lxd-server/workloads/src/x.rs", "    Liblxc::new(&ctx.dir)\n", 1);
    check(calls, "lxd-server/workloads/src/x.rs", "    Timestamp::now()\n", 1);
    check(calls, "lxd-server/workloads/src/x.rs", "    sql(\"SELECT 1\") // why\n", 1);
    check(calls, "lxd-server/workloads/src/x.rs", "    // Timestamp::now()\n", 0);
}
