//! `lxc backup restore --file` and `--database`: writes files of a backup to this machine.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use percent_encoding::percent_decode_str;
use reqwest::Response;
use shared_api::backups::{FileKind, FilesPost, SOURCE_HEADER, Selector};
use shared_api::paths;

use super::unpack::{self, Top};
use crate::client::save;
use crate::commands::backup::repository::Repository;
use crate::commands::exports;
use crate::context::Context;
use crate::error;

/// The destination that stands for standard output.
const STDOUT: &str = "-";
/// The permissions of the database, and of other files until they are complete.
const PRIVATE: u32 = 0o600;

/// Downloads a file or a directory.
pub(super) async fn files(
    ctx: &Context,
    repository: &Repository,
    request: &FilesPost,
    destination: &Path,
) -> anyhow::Result<()> {
    if destination == Path::new(STDOUT) {
        return exports::print(ctx, open(repository, request).await?).await;
    }
    let to = place(request, destination)?;
    let response = open(repository, request).await?;
    let header = |name| {
        let value = response.headers().get(name).and_then(|value| value.to_str().ok());
        value.with_context(|| format!("The response lacks the header {name}"))
    };
    let mode = u32::from_str_radix(header("X-LXD-mode")?, 8).context("Invalid file mode")?;
    // The files belong to this user, so a set-uid program of an instance must lose that bit.
    let mode = mode & 0o777;
    let progress = ctx.ui.progress(&format!("Downloading {}", request.path));
    let count = progress.counter(response.content_length().unwrap_or_default());
    if header("X-LXD-type")? == "directory" {
        let prefix = OsString::from_vec(percent_decode_str(header("X-LXD-prefix")?).collect());
        let special = special_files(repository, request).await?;
        let top = Top { prefix: prefix.into(), mode, special };
        let skipped = unpack::unpack(&to, top, Box::pin(response.bytes_stream()), count).await?;
        drop(progress);
        for path in skipped {
            ctx.ui.diagnose(format_args!("Warning: Left out the special file {path:?}\n"))?;
        }
    } else {
        save(&to, PRIVATE, Box::pin(response.bytes_stream()), count).await?;
        drop(progress);
        if to.is_file() {
            let changed = fs::set_permissions(&to, Permissions::from_mode(mode));
            changed.map_err(error::file("set the mode of", &to))?;
        }
    }
    Ok(ctx.ui.note(format_args!("Restored {} to {}", request.path, to.display()))?)
}

/// Downloads the cluster database.
pub(super) async fn database(
    ctx: &Context,
    repository: &Repository,
    source: Selector,
    to: &Path,
) -> anyhow::Result<()> {
    let request = FilesPost { source, ..FilesPost::default() };
    if to == Path::new(STDOUT) {
        return exports::print(ctx, open(repository, &request).await?).await;
    }
    // An existing file could be readable by others.
    ensure!(!to.exists() && !to.is_symlink(), "{} already exists", to.display());
    let data = Box::pin(open(repository, &request).await?.bytes_stream());
    let progress = ctx.ui.progress("Downloading the database");
    save(to, PRIVATE, data, progress.counter(0)).await?;
    drop(progress);
    Ok(ctx.ui.note(format_args!("Restored the database to {}", to.display()))?)
}

async fn open(repository: &Repository, request: &FilesPost) -> anyhow::Result<Response> {
    let url = repository.url(paths::TARGET_DOWNLOAD, &[]);
    let response = repository.client.download_result(&url, request).await?;

    if let Some(source) = response.headers().get(SOURCE_HEADER) {
        repository.print_source(&serde_json::from_str(&paths::unescape(source.to_str()?))?)?;
    }
    Ok(response)
}

/// Returns the devices, FIFOs and sockets below a directory, relative to it. The tarballs of restic 0.14 omit them, or
/// have empty files instead.
async fn special_files(
    repository: &Repository,
    request: &FilesPost,
) -> anyhow::Result<BTreeSet<PathBuf>> {
    let all = FilesPost { recursive: true, ..request.clone() };
    let files = match repository.files(&all).await {
        Ok(files) => files,
        // Servers limit the length of a listing.
        Err(error) => {
            let text = "Special files in subdirectories are left out without being named";
            repository.ui.diagnose(format_args!("Warning: {text}: {error}\n"))?;
            repository.files(request).await?
        }
    };
    // The first path in this order is a name in the directory itself.
    let top = files.iter().map(|file| Path::new(&file.path)).min().and_then(Path::parent);
    let special = files.iter().filter(|file| file.kind == FileKind::Special);
    let relative = special.filter_map(|file| Path::new(&file.path).strip_prefix(top?).ok());
    Ok(relative.map(Path::to_owned).collect())
}

/// Returns the path to write. In a directory, the root of a backup gets the name of its instance or volume.
fn place(request: &FilesPost, destination: &Path) -> anyhow::Result<PathBuf> {
    // Only the links in `/dev`, such as `/dev/stdout`, are certainly those of this machine.
    if !destination.starts_with("/dev") {
        reject_link(destination)?;
    }
    if !destination.is_dir() {
        let names_directory = destination.as_os_str().as_encoded_bytes().ends_with(b"/");
        ensure!(!names_directory, "{} is not a directory", destination.display());
        return Ok(destination.to_owned());
    }
    let names = [&request.path, &request.source.subject.name];
    let name = names.into_iter().find_map(|name| Path::new(name).file_name());
    let path = destination.join(name.context("Invalid name")?);
    reject_link(&path).map(|()| path)
}

/// An earlier download can have left a link that leads to any file of this machine.
fn reject_link(path: &Path) -> anyhow::Result<()> {
    ensure!(!path.is_symlink(), "{} is a symbolic link; remove it first", path.display());
    Ok(())
}
