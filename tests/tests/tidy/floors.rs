//! The order of the modules in a crate: each only imports those below it. The compiler checks the order of the crates.

use crate::{
    files::File,
    imports::paths,
    layers::{is_in, product},
};

/// The modules of a crate.
struct House {
    /// The sources of the crate.
    sources: &'static str,
    /// The modules from the top to the bottom.
    floors: &'static [&'static str],
    /// Whether the crate must not contain other modules.
    is_complete: bool,
}

/// Files that may import one higher module. The context owns the jobs and the connections to other members, and their
/// work takes it as an argument. The local database converts the undo log of the first release to a job.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("jobs/", "context"),
    ("peers/lookup.rs", "context"),
    ("peers/notify.rs", "context"),
    ("peers/reconnect.rs", "context"),
    ("peers/streams.rs", "context"),
    ("db/local.rs", "jobs"),
];

const HOUSES: &[House] = &[
    House {
        sources: "lxd-server/src/",
        floors: &["bin", "daemon", "api", "idempotency", "http", "actions", "logging"],
        is_complete: true,
    },
    House {
        sources: "lxd-server/reports/src/",
        floors: &[
            "metrics",
            "selftest",
            "doctor",
            "usage",
            "notifications",
            "warnings",
            "operations",
        ],
        is_complete: true,
    },
    House {
        sources: "lxd-server/control/src/",
        floors: &[
            "maintenance",
            "auth",
            "cluster",
            "domain_certificate",
            "ingress_certificates",
            "orders",
            "environment",
            "protection",
        ],
        is_complete: true,
    },
    House {
        sources: "lxd-server/workloads/src/",
        floors: &[
            "projects",
            "sites",
            "profiles",
            "placement_groups",
            "instances",
            "replicas",
            "volumes",
            "data",
        ],
        is_complete: true,
    },
    House {
        sources: "lxd-server/resources/src/",
        floors: &[
            "images",
            "ingress",
            "networks",
            "pools",
            "everywhere",
            "owned",
            "events",
            "model",
        ],
        is_complete: true,
    },
    House {
        sources: "lxd-server/member/src/",
        floors: &[
            "volume_names",
            "context",
            "tasks",
            "jobs",
            "peers",
            "operations",
            "listen",
            "acme",
            "db",
            "metrics",
            "release",
            "events",
            "history",
            "access",
            "tls",
            "variables",
            "error",
        ],
        is_complete: true,
    },
    House {
        sources: "lxd-server/replicated-sqlite/src/",
        floors: &["db", "transaction", "group", "transport", "state", "log", "sqlite"],
        is_complete: false,
    },
];

/// Rejects imports of a higher module, and modules without a place in the order.
pub(crate) fn floors(files: &[File]) -> Vec<String> {
    let of_file = |file| HOUSES.iter().flat_map(move |house| house.violations(file));
    product(files).flat_map(of_file).collect()
}

impl House {
    fn violations(&self, file: &File) -> Vec<String> {
        let Some(inside) = file.path.strip_prefix(self.sources) else { return Vec::new() };
        let name = inside.split(['/', '.']).next().unwrap_or_default();
        let Some(own) = self.floors.iter().position(|floor| *floor == name) else {
            let is_missing = self.is_complete && !matches!(name, "mod" | "lib" | "main");
            let text = format!("{}: {name} has no place in tidy/floors.rs", file.path);
            return Vec::from_iter(is_missing.then_some(text));
        };
        let upward = |(line, path): (usize, String)| {
            let path = resolve(inside, &path);
            let path = path.strip_prefix("crate::")?;
            let upper = self.floors[..own].iter().find(|floor| is_in(path, floor))?;
            let is_allowed =
                EXCEPTIONS.iter().any(|(start, floor)| inside.starts_with(start) && floor == upper);
            (!is_allowed).then(|| format!("{}:{line}: {name} is below {upper}", file.path))
        };
        paths(file.product()).into_iter().filter_map(upward).collect()
    }
}

/// Returns an absolute path, such as `crate::db` for `super::db` in `api/x.rs`. `inside` is the file's path below src.
fn resolve(inside: &str, path: &str) -> String {
    let module = inside.trim_end_matches(".rs").trim_end_matches("/mod");
    let mut parents: Vec<_> = module.split('/').collect();
    let mut rest = path;
    while let Some(after) = rest.strip_prefix("super::") {
        parents.pop();
        rest = after;
    }
    if rest == path {
        return path.to_owned();
    }
    parents.insert(0, "crate");
    format!("{}::{rest}", parents.join("::"))
}

#[test]
fn upward_imports_are_rejected() {
    for (path, text, violations) in [
        ("resources/src/pools.rs", "use crate::{images, model};\n", 1),
        ("resources/src/pools.rs", "use super::everywhere::Patch;\n", 0),
        ("workloads/src/data/x.rs", "use super::super::volumes::lock;\n", 1),
        ("workloads/src/data/x.rs", "use host::storage::volumes;\n", 0),
        ("workloads/src/data/x.rs", "fn a() { crate::volumes::b() }\n", 1),
        ("workloads/src/new.rs", "", 1),
        ("src/http/x.rs", "use crate::{api::warnings, daemon, logging};\n", 2),
        ("member/src/tasks/mod.rs", "use crate::context::Context;\n", 1),
        ("member/src/jobs/job.rs", "use crate::{tasks, context};\n", 1),
        ("replicated-sqlite/src/log/x.rs", "use crate::state::store;\n", 1),
        ("replicated-sqlite/src/log/x.rs", "use crate::sqlite::tx;\n", 0),
    ] {
        crate::check(floors, &format!("lxd-server/{path}"), text, violations);
    }
}
