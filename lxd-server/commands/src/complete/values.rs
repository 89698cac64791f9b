//! The kind of value that each argument takes, and the candidates of each kind.

use super::Line;
use crate::args::{self, ImportLxd};
use crate::import;
use clap::Arg;
use lxd_member::db::backup::Backup;
use lxd_member::db::inventory::{self, Object, Schema};
use lxd_member::error::{Error, ErrorContext, Result};
use serde::de::DeserializeOwned;
use shared_api::cluster::{Cluster, Member};
use shared_api::config::pool::DRIVERS;
use shared_api::paths;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// Timeout of requests to the daemon. After that, the shell offers no candidates.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(1);

/// A source of candidates.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Text without candidates, such as a number or a new address.
    Free,
    /// The values that the argument declares.
    Declared,
    BackupMember,
    BackupObject,
    Directory,
    Driver,
    File,
    /// `OBJECT[:NAME]`.
    LxdEntry,
    LxdMember,
    MemberAddress,
    Query,
    UserGroup,
}

/// Returns the kind of an argument of a command, if it is declared.
pub(super) fn kind(command: &str, argument: &Arg) -> Option<Kind> {
    Some(match (command, argument.get_id().as_str()) {
        ("import-lxd", "data") | ("init", "storage_pool") => Kind::Directory,
        ("import-lxd", "member") => Kind::LxdMember,
        ("import-lxd", "skip") => Kind::LxdEntry,
        ("init", "storage_backend") => Kind::Driver,
        ("init", "network_address" | "network_port" | "storage_create_loop") => Kind::Free,
        ("remove-raft-node", "address") => Kind::MemberAddress,
        ("restore", "member") => Kind::BackupMember,
        ("restore", "object") => Kind::BackupObject,
        ("sql", "query") => Kind::Query,
        (_, "address" | "timeout" | "trust_password" | "wait") => Kind::Free,
        (_, "database" | "format") => Kind::Declared,
        (_, "file" | "logfile" | "source" | "storage_create_device" | "token_file") => Kind::File,
        (_, "group") => Kind::UserGroup,
        _ => return None,
    })
}

/// Returns the values of an argument. The caller drops those that do not begin with `current`.
pub(super) fn list(line: &Line<'_>, argument: &Arg, current: &str) -> Result<Vec<String>> {
    Ok(match kind(line.command.get_name(), argument).unwrap_or(Kind::Free) {
        Kind::Free => Vec::new(),
        Kind::Declared => {
            argument.get_possible_values().iter().map(|one| one.get_name().to_owned()).collect()
        }
        Kind::BackupMember => member_names(backup_objects(line)?),
        Kind::BackupObject => backup_objects(line)?.iter().map(Object::id).collect(),
        Kind::Directory => files(current).into_iter().filter(|path| path.ends_with('/')).collect(),
        Kind::Driver => {
            let usable = DRIVERS.iter().filter(|driver| driver.capabilities.holds_instances);
            usable.map(|driver| driver.name.to_owned()).collect()
        }
        Kind::File => files(current),
        Kind::LxdEntry => lxd_entries(line, current)?,
        Kind::LxdMember => member_names(lxd_objects(line)?),
        Kind::MemberAddress => {
            let members: Vec<Member> = get(&format!("{}?recursion=1", paths::CLUSTER_MEMBERS))?;
            members.iter().map(|one| one.url.trim_start_matches("https://").to_owned()).collect()
        }
        Kind::Query => vec![".dump".to_owned(), ".schema".to_owned()],
        Kind::UserGroup => {
            let groups = fs::read_to_string("/etc/group").context("read the groups")?;
            groups.lines().filter_map(|row| row.split(':').next()).map(str::to_owned).collect()
        }
    })
}

/// Returns the entries of the directory that `current` leads to. Directories end with a slash.
fn files(current: &str) -> Vec<String> {
    let (directory, start) = current.split_at(current.rfind('/').map_or(0, |slash| slash + 1));
    let entries = fs::read_dir(args::expand_home(&format!("{directory}.")));

    let mut found = Vec::new();
    for entry in entries.into_iter().flatten().flatten() {
        let Ok(name) = entry.file_name().into_string() else { continue };
        let is_hidden = start.is_empty() && name.starts_with('.');
        if name.starts_with(start) && !is_hidden {
            let end = if entry.path().is_dir() { "/" } else { "" };
            found.push(format!("{directory}{name}{end}"));
        }
    }
    found
}

fn backup_objects(line: &Line<'_>) -> Result<Vec<Object>> {
    Backup::open(&source(line)?)?.transaction(|tx| inventory::read(tx, Schema::Own))
}

fn lxd_objects(line: &Line<'_>) -> Result<Vec<Object>> {
    let source = source(line)?;
    let arguments = ImportLxd { source, dry_run: true, skip: Vec::new(), data: None, member: None };
    import::read(&arguments).map(|(objects, _)| objects)
}

/// Returns the objects that an import would create, and after a colon their keys and devices.
fn lxd_entries(line: &Line<'_>, current: &str) -> Result<Vec<String>> {
    let objects = lxd_objects(line)?;
    let cluster: Cluster = get(paths::CLUSTER)?;
    let own = if cluster.enabled { cluster.server_name.as_str() } else { "none" };

    let mut found = Vec::new();
    for object in import::select::of_member(objects, line.options.get("member").copied(), own)? {
        let id = object.id();
        if current.starts_with(&format!("{id}:")) {
            let keys = object.parts.values().chain([&object.config]).flat_map(|part| part.keys());
            found.extend(keys.chain(object.devices.keys()).map(|name| format!("{id}:{name}")));
        }
        found.push(id);
    }
    Ok(found)
}

fn member_names(objects: Vec<Object>) -> Vec<String> {
    let members = objects.into_iter().filter(|object| object.kind == inventory::Kind::Member);
    members.map(|member| member.name).collect()
}

/// Returns the file or directory that the first argument names. A pipe or device could block the shell.
fn source(line: &Line<'_>) -> Result<PathBuf> {
    let path = line.arguments.first().copied().map(args::expand_home);
    path.filter(|path| path.is_file() || path.is_dir()).context("find the file")
}

fn get<T: DeserializeOwned>(path: &str) -> Result<T> {
    crate::run(async |client| {
        let response = tokio::time::timeout(DAEMON_TIMEOUT, client.get(path)).await;
        response.map_err(|_| Error::unavailable("The daemon does not respond"))?
    })
}
