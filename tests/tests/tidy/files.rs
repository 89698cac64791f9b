//! The text files of the repository, except for build output and version control.

use std::{fs, path::Path};

use tests::flavour::workspace;

/// The crates below `lxd-server/` that contain use cases.
const USE_CASES: [&str; 5] = ["resources", "workloads", "control", "backups", "reports"];

#[derive(Debug)]
pub(crate) struct File {
    /// Path from the root, with slashes.
    pub(crate) path: String,
    pub(crate) text: String,
}

impl File {
    pub(crate) fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    /// Returns whether this is a test, an example, or part of the package `tests`.
    pub(crate) fn is_test(&self) -> bool {
        let mut parts = self.path.split('/');
        parts.any(|part| matches!(part, "tests" | "tests.rs" | "examples" | "benches"))
    }

    /// Returns the numbered lines of product code, without comments and test modules.
    pub(crate) fn product(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self.text.lines().take_while(|line| line.trim() != "#[cfg(test)]");
        let code = lines.map(|line| line.split("//").next().unwrap_or_default());
        code.enumerate().map(|(index, line)| (index + 1, line))
    }
}

/// Returns whether a file belongs to a crate with use cases.
pub(crate) fn is_use_case(path: &str) -> bool {
    USE_CASES.contains(&server_folder(path))
}

/// Returns whether a file belongs to a crate that knows the cluster's tables and callers.
pub(crate) fn is_daemon(path: &str) -> bool {
    is_use_case(path) || ["member", "commands", "src"].contains(&server_folder(path))
}

/// Returns all text files, including untracked ones. Pictures have no text, and only count as the targets of links.
pub(crate) fn all() -> Vec<File> {
    let mut files = Vec::new();
    walk(workspace(), "", &mut files);
    files
}

fn server_folder(path: &str) -> &str {
    path.strip_prefix("lxd-server/").and_then(|rest| rest.split('/').next()).unwrap_or_default()
}

fn walk(folder: &Path, prefix: &str, files: &mut Vec<File>) {
    for entry in fs::read_dir(folder).expect("folders can be read") {
        let entry = entry.expect("entries can be read");
        let name = entry.file_name().into_string().expect("names are UTF-8");
        let path = format!("{prefix}{name}");
        if matches!(path.as_str(), ".git" | "target") || name == "node_modules" {
            continue;
        }
        if entry.file_type().expect("types can be read").is_dir() {
            walk(&entry.path(), &format!("{path}/"), files);
        } else if name.ends_with(".png") {
            files.push(File { path, text: String::new() });
        } else if let Ok(text) = fs::read_to_string(entry.path()) {
            files.push(File { path, text });
        }
    }
}
