//! Consoles of instances.

use super::streams::{self, obey, receive, send};
use super::task;
use crate::app::model::expand;
use crate::context::Context;
use crate::error::{Error, ErrorContext, Result};
use crate::operations::Metadata;
use crate::operations::sockets::Socket;
use base::id::InstanceId;
use host::instance::{self, Container, Streams};
use serde_json::Value;
use shared_api::instances::InstanceConsolePost;
use shared_api::operations::Operation;
use std::io;

/// Connects a client with the console of a running instance of this member. Another client that uses it is
/// disconnected.
pub async fn open_console(
    ctx: &Context,
    project: &str,
    name: &str,
    request: InstanceConsolePost,
) -> Result<Operation> {
    match request.kind.as_str() {
        "" | "console" => {}
        "vga" => {
            return Err(Error::invalid("VGA console is only supported by virtual machines"));
        }
        other => return Err(Error::invalid(format_args!("Unknown console type \"{other}\""))),
    }
    let (id, container) = find(ctx, project, name).await?;
    if container.running().is_none() {
        return Err(Error::invalid("Instance is not running"));
    }
    let metadata = |secrets: Vec<String>| {
        let fds = ["0", "control"].map(str::to_owned).into_iter();
        let fds = fds.zip(secrets.into_iter().map(Value::from)).collect();
        Metadata::from_iter([("fds".to_owned(), Value::Object(fds))])
    };
    let size = streams::size(request.width, request.height);
    let (ctx, task) = (ctx.clone(), task("Showing console", project, name));
    let operations = ctx.operations.clone();
    operations.spawn_with_sockets(task, 2, metadata, move |_, sockets| async move {
        let sockets = sockets.connected().await?;
        let turn = ctx.consoles.begin(id).await;
        let opened = instance::open_console(&container, size).await;
        if opened.is_err() && container.running().is_none_or(|running| running.has_ended()) {
            // It has stopped since the request.
            return Ok(());
        }
        // The console is released when this is dropped, before the turn of the next client.
        let (_console, streams, remote) = opened
            .map_err(|error| Error::internal("Failed to open the console").caused_by(error))?;
        let Ok::<[Socket; 2], _>([data, control]) = sockets.try_into() else {
            return Err(Error::internal("A socket is missing"));
        };
        let Streams { input, output, .. } = streams;
        tokio::select! {
            () = send(output, data.outgoing) => {}
            () = receive(data.incoming, input) => {}
            () = obey(control, remote) => {}
            () = turn.stop.cancelled() => {}
        }
        Ok(())
    })
}

/// Returns the last output of the console of an instance of this member since its last start.
pub async fn read_console_log(ctx: &Context, project: &str, name: &str) -> Result<Vec<u8>> {
    log(ctx, project, name, Container::console_log).await
}

/// Empties the log of the console of an instance of this member.
pub async fn clear_console_log(ctx: &Context, project: &str, name: &str) -> Result<()> {
    log(ctx, project, name, Container::clear_console_log).await
}

async fn log<T: Send + 'static>(
    ctx: &Context,
    project: &str,
    name: &str,
    access: fn(&Container) -> io::Result<T>,
) -> Result<T> {
    let (_, container) = find(ctx, project, name).await?;
    let done = tokio::task::spawn_blocking(move || access(&container)).await;
    done.context("access the log of the console")?.context("access the log of the console")
}

async fn find(ctx: &Context, project: &str, name: &str) -> Result<(InstanceId, Container)> {
    let id = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row.id;
    Ok((id, instance::container(&ctx.dir, id)))
}
