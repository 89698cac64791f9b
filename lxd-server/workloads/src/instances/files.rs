//! Files of instances. A stopped container has the files that it will see after its start, with those of its disks.

use super::{directory, on_host, reconnect};
use crate::data::pause;
use crate::volumes;
use futures::Stream;
use host::instance::{Access, FileError, Session, Sftp};
pub use host::instance::{FileInfo, FileKind, FileRequest, Modify, NewFile};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::history::Entry;
use lxd_member::operations::Metadata;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::place_lock;
use lxd_resources::model::names::instance_url;
use shared_api::config::device;
use std::io;
use std::path::PathBuf;
use tokio::io::AsyncRead;

/// Describes a file of an instance of this member.
pub async fn describe_file(
    ctx: &Context,
    project: &str,
    name: &str,
    path: &str,
) -> Result<FileInfo> {
    let found = open(ctx, project, name).await?.describe(path.to_owned()).await;
    found.map_err(lost)?.map_err(|error| refused(error, "lstat", path))
}

/// Reads a file of an instance of this member. The contents are empty if it is not a regular file.
pub async fn read_file(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    path: &str,
) -> Result<(FileInfo, impl Stream<Item = io::Result<Vec<u8>>> + Send + use<>)> {
    let found = open(ctx, project, name).await?.read(path.to_owned()).await;
    let found = found.map_err(lost)?.map_err(|error| refused(error, "open", path))?;
    publish(ctx, who, "instance-file-retrieved", project, name, path);
    Ok(found)
}

/// Changes a file of an instance of this member. `contents` is read if the request is to write, and its errors have the
/// kind `ConnectionAborted`.
pub async fn change_file(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: &FileRequest,
    contents: impl AsyncRead + Unpin,
) -> Result<()> {
    let (action, event) = match request {
        FileRequest::Delete { .. } => ("remove", "instance-file-deleted"),
        FileRequest::CreateDirectory { .. } => ("mkdir", "instance-file-pushed"),
        FileRequest::CreateLink { .. } => ("symlink", "instance-file-pushed"),
        _ => ("open", "instance-file-pushed"),
    };
    let changed = open(ctx, project, name).await?.change(request, contents).await;
    let changed = changed.map_err(|error| match error.kind() {
        io::ErrorKind::ConnectionAborted => {
            Error::invalid("The upload was interrupted, so the file is unchanged").caused_by(error)
        }
        _ => lost(error),
    });
    changed?.map_err(|error| refused(error, action, request.path()))?;
    publish(ctx, who, event, project, name, request.path());
    Ok(())
}

/// Returns an SFTP session for the files of an instance of this member.
pub async fn open_sftp(ctx: &Context, who: &Caller, project: &str, name: &str) -> Result<Sftp> {
    let (access, volume) = find(ctx, project, name).await?;
    let session = access.sftp(&volume).map_err(lost)?;
    ctx.events.record(Entry::new("instance-file-session", instance_url(project, name), who));
    Ok(session)
}

async fn open(ctx: &Context, project: &str, name: &str) -> Result<Session> {
    let (access, volume) = find(ctx, project, name).await?;
    access.files(&volume).map_err(lost)
}

async fn find(ctx: &Context, project: &str, name: &str) -> Result<(Access, PathBuf)> {
    let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
    let id = found.row.id;
    let volume = directory(ctx, &found.row);
    // Changes would not reach the new place.
    if ctx.jobs.is_locked(&place_lock(id)) && !ctx.runtime().is_running(id) {
        return Err(Error::conflict("The instance is being moved"));
    }
    if !ctx.runtime().is_running(id) {
        if found.row.kind.has_block_disks() {
            return Err(Error::invalid("Instance is not running"));
        }
        super::require_root_disk(ctx, &found).await?;
        if !host::image::has_root(&volume) {
            return Err(Error::invalid(format_args!(
                "Instance \"{name}\" is empty; give it a root file system with \"lxc rebuild IMAGE {name}\""
            )));
        }
    }
    if found.row.kind.has_block_disks() && pause::is_indefinite(ctx, id) {
        return Err(Error::invalid("Instance is frozen"));
    }

    let mut access = ctx.runtime().access(id).map_err(lost)?;
    access.require_ready().map_err(Error::invalid)?;
    if access.is_stopped() {
        Box::pin(include_disks(ctx, found, &mut access)).await?;
    }
    Ok((access, volume))
}

/// Adds the disks of a stopped container to its files, once no restore or copy of their volumes is in progress.
async fn include_disks(ctx: &Context, found: Expanded, access: &mut Access) -> Result<()> {
    if device::volumes(&found.devices).next().is_some() {
        reconnect::volumes(ctx, &found).await?;
    }
    let (found, _volumes) = volumes::attach(ctx, found).await?;
    access.include_disks(&on_host(ctx, &found)?).await.map_err(host_error)
}

fn publish(ctx: &Context, who: &Caller, event: &str, project: &str, name: &str, path: &str) {
    let context = Metadata::from_iter([("path".to_owned(), path.into())]);
    ctx.events.lifecycle_in(project, event, instance_url(project, name), who, Some(context));
}

/// Returns LXD's text for a refused action.
fn refused(error: FileError, action: &str, path: &str) -> Error {
    match error {
        FileError::NotFound => Error::not_found("Not Found"),
        FileError::Refused(reason) => {
            Error::invalid(format_args!("sftp: \"{action} {path}: {reason}\" (SSH_FX_FAILURE)"))
        }
    }
}

fn lost(error: io::Error) -> Error {
    Error::internal("Failed to access the files of the instance").caused_by(error)
}
