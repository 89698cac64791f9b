//! Logs of instances: that of liblxc, its configuration, and the recorded output of programs.

use host::instance;
use host::path::Directory;
use lxd_member::access::{Action, Caller, Object, authorize};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_resources::model::expand;
use serde_json::{Value, json};
use shared_api::paths;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The files of liblxc. The log explains failed starts.
const LIBLXC: [&str; 2] = ["lxc.log", "lxc.conf"];

/// Files for the output of a program.
pub(super) struct Recording {
    instance: String,
    /// Names of the files for output and errors.
    names: [String; 2],
}

impl Recording {
    pub(super) fn new(instance: &str) -> Self {
        let id = Uuid::new_v4();
        let names = ["stdout", "stderr"].map(|stream| format!("exec_{id}.{stream}"));
        Self { instance: instance.to_owned(), names }
    }

    pub(super) fn create(&self, directory: &Path) -> Result<[File; 2]> {
        let create = |name: &String| {
            let path = directory.entry(name);
            File::create_new(path).context("create a file for the output")
        };
        let [output, errors] = &self.names;
        Ok([create(output)?, create(errors)?])
    }

    /// Returns the URLs of the files by the numbers of the streams.
    pub(super) fn urls(&self) -> Value {
        let [output, errors] = &self.names;
        let url = |name: &String| paths::instance_log(&self.instance, name);
        json!({"1": url(output), "2": url(errors)})
    }
}

/// Returns the URLs of the logs of an instance of this member.
pub async fn list_logs(ctx: &Context, project: &str, name: &str) -> Result<Vec<String>> {
    let directory = directory(ctx, project, name).await?;
    let mut names = Vec::new();
    // The directory does not exist before the first start.
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        names.extend(entry.file_name().into_string().ok().filter(|name| is_log(name)));
    }
    names.sort_unstable();
    Ok(names.iter().map(|log| paths::instance_log(name, log)).collect())
}

/// Returns a log of an instance of this member. It is empty before the first start.
pub async fn read_log(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    file: &str,
) -> Result<Vec<u8>> {
    let action = if LIBLXC.contains(&file) { Action::ViewSecrets } else { Action::Exec };
    authorize(who, action, &Object::instance(project, name))?;

    let path = directory(ctx, project, name).await?.entry(check(file)?);
    match tokio::fs::read(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound && LIBLXC.contains(&file) => {
            Ok(Vec::new())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Err(Error::not_found("not found")),
        log => log.context("read the log"),
    }
}

/// Deletes the recorded output of a program.
pub async fn delete_log(ctx: &Context, project: &str, name: &str, file: &str) -> Result<()> {
    let path = directory(ctx, project, name).await?.entry(check(file)?);
    if LIBLXC.contains(&file) {
        return Err(Error::invalid("lxc.log and lxc.conf may not be deleted"));
    }
    match tokio::fs::remove_file(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Err(Error::not_found("not found")),
        deleted => deleted.context("delete the log"),
    }
}

async fn directory(ctx: &Context, project: &str, name: &str) -> Result<PathBuf> {
    let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
    Ok(instance::records(&ctx.dir, found.row.id))
}

fn check(file: &str) -> Result<&str> {
    match is_log(file) {
        true => Ok(file),
        false => Err(Error::invalid(format_args!("log file name {file} not valid"))),
    }
}

fn is_log(name: &str) -> bool {
    LIBLXC.contains(&name) || name.starts_with("exec_") && !name.contains('/')
}
