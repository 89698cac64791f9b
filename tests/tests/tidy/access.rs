//! Rights are decided in `access/`, and the facts about a route are declared with the route.

use crate::files::{File, is_daemon};

/// The places that may distinguish kinds of callers: their rights, and the code that identifies them.
const HOMES: [&str; 2] = ["lxd-server/member/src/access/", "lxd-server/src/http/authentication.rs"];
/// The folders with the middleware.
const MIDDLEWARE: [&str; 2] = ["lxd-server/src/http/", "lxd-server/src/idempotency/middleware.rs"];

/// Rejects kinds of callers outside of [`HOMES`]. Background work may act as `Caller::Daemon`.
pub(crate) fn callers(files: &[File]) -> Vec<String> {
    let is_kind = |rest: &str| rest.starts_with(char::is_uppercase) && !rest.starts_with("Daemon");
    let names_kind = |line: &str| {
        line.split("Caller::").skip(1).any(is_kind)
            || line.contains("ClientCaller")
            || line.contains("MemberCaller")
    };
    let is_elsewhere =
        |path: &str| is_daemon(path) && !HOMES.iter().any(|home| path.starts_with(home));
    let reason = "only access/ distinguishes kinds of callers; call authorize";
    violations(files, is_elsewhere, names_kind, reason)
}

/// Rejects the constants of paths in the middleware.
pub(crate) fn paths(files: &[File]) -> Vec<String> {
    let names_path = |line: &str| {
        line.split("paths::").skip(1).any(|rest| !rest.starts_with(char::is_lowercase))
    };
    let is_middleware = |path: &str| MIDDLEWARE.iter().any(|folder| path.starts_with(folder));
    violations(files, is_middleware, names_path, "declare this with the route, and read its Rule")
}

fn violations(
    files: &[File],
    applies_to: impl Fn(&str) -> bool,
    is_wrong: impl Fn(&str) -> bool,
    reason: &str,
) -> Vec<String> {
    let mut violations = Vec::new();
    for file in files.iter().filter(|file| file.is_rust() && !file.is_test()) {
        let wrong = file.product().filter(|(_, line)| applies_to(&file.path) && is_wrong(line));
        violations.extend(wrong.map(|(line, _)| format!("{}:{line}: {reason}", file.path)));
    }
    violations
}

#[test]
fn kinds_of_callers_and_lists_of_paths_are_rejected() {
    use crate::check;
    let pattern = "matches!(who, Caller::Client(_))\n";
    check(callers, "lxd-server/workloads/src/x.rs", pattern, 1);
    check(callers, "lxd-server/member/src/access/mod.rs", pattern, 0);
    check(callers, "lxd-server/workloads/src/x.rs", "let who = Caller::Socket { uid: 0 };\n", 1);
    check(callers, "lxd-server/workloads/src/x.rs", "let who = Caller::Daemon;\n", 0);
    check(callers, "lxd-server/workloads/src/x.rs", "who.is_some_and(Caller::is_admin)\n", 0);
    check(paths, "lxd-server/src/http/x.rs", "const OPEN: [&str; 1] = [paths::API];\n", 1);
    check(paths, "lxd-server/src/http/x.rs", "use shared_api::paths::{API, ROOT};\n", 1);
    check(paths, "lxd-server/src/http/x.rs", "paths::operation(id)\n", 0);
    check(paths, "lxd-server/src/api/x.rs", ".route(paths::API, show)\n", 0);
}
