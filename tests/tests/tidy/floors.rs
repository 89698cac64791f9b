//! The order of the modules in a folder: each only imports those below it.

use crate::{
    files::File,
    imports::paths,
    layers::{is_in, product, resolve},
};

/// The modules of a folder.
struct House {
    /// The sources of the crate.
    sources: &'static str,
    /// The folder below the sources, with a slash at the end, or nothing.
    folder: &'static str,
    /// The modules from the top to the bottom.
    floors: &'static [&'static str],
    /// Whether the folder must not contain other modules.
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
        folder: "",
        floors: &[
            "bin",
            "daemon",
            "commands",
            "api",
            "idempotency",
            "http",
            "app",
            "context",
            "tasks",
            "jobs",
            "peers",
            "operations",
            "listen",
            "acme",
            "metrics",
            "db",
            "release",
            "logging",
            "events",
            "history",
            "access",
            "data_directory",
            "tls",
            "args",
            "error",
        ],
        is_complete: true,
    },
    House {
        sources: "lxd-server/src/",
        folder: "app/",
        floors: &[
            "actions",
            "metrics",
            "doctor",
            "usage",
            "notifications",
            "warnings",
            "operations",
            "offsite",
            "maintenance",
            "auth",
            "cluster",
            "domain_certificate",
            "environment",
            "projects",
            "profiles",
            "placement_groups",
            "protection",
            "instances",
            "replicas",
            "volumes",
            "data",
            "images",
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
        sources: "lxd-server/replicated-sqlite/src/",
        folder: "",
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
        let Some(name) = inside.strip_prefix(self.folder) else { return Vec::new() };
        let name = name.split(['/', '.']).next().unwrap_or_default();
        let Some(own) = self.floors.iter().position(|floor| *floor == name) else {
            let is_missing = self.is_complete && !matches!(name, "mod" | "lib" | "main");
            let text = format!("{}: {name} has no place in tidy/floors.rs", file.path);
            return Vec::from_iter(is_missing.then_some(text));
        };
        let parent = self.folder.replace('/', "::");
        let upward = |(line, path): (usize, String)| {
            let path = resolve(inside, &path);
            // After `use crate::app`, paths start with `app`.
            let path = path.strip_prefix("crate::").or((!parent.is_empty()).then_some(&path))?;
            let path = path.strip_prefix(&parent)?;
            let upper = self.floors[..own].iter().find(|floor| is_in(path, floor))?;
            let is_allowed =
                EXCEPTIONS.iter().any(|(start, floor)| inside.starts_with(start) && floor == upper);
            (!is_allowed).then(|| format!("{}:{line}: {name} is below {upper}", file.path))
        };
        paths(file.product()).into_iter().filter_map(upward).collect()
    }
}

#[test]
fn upward_imports_are_rejected() {
    for (path, text, violations) in [
        ("src/app/pools.rs", "use crate::app::{instances, model};\n", 1),
        ("src/app/pools.rs", "use super::everywhere::Patch;\n", 0),
        ("src/app/data/x.rs", "use super::super::volumes::lock;\n", 1),
        ("src/app/data/x.rs", "use host::storage::volumes;\n", 0),
        ("src/app/data/x.rs", "fn a() { app::volumes::b() }\n", 1),
        ("src/app/new.rs", "", 1),
        ("src/context.rs", "use crate::{app::warnings, http, jobs};\n", 2),
        ("src/tasks/mod.rs", "use crate::context::Context;\n", 1),
        ("src/jobs/job.rs", "use crate::{app, context};\n", 1),
        ("replicated-sqlite/src/log/x.rs", "use crate::state::store;\n", 1),
        ("replicated-sqlite/src/log/x.rs", "use crate::sqlite::tx;\n", 0),
    ] {
        crate::check(floors, &format!("lxd-server/{path}"), text, violations);
    }
}
