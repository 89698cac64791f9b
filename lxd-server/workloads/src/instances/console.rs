//! Consoles of instances.

use super::streams::{self, obey, receive, send};
use super::{require_here, screen, task};
use host::instance::{ScreenProtocol, Streams};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::Metadata;
use lxd_member::operations::sockets::Socket;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use serde_json::Value;
use shared_api::events::CONSOLE;
use shared_api::instances::InstanceConsolePost;
use shared_api::operations::Operation;
use std::io;

/// Connects a client with the console of a running instance of this member. Another client that uses it is
/// disconnected.
pub async fn open_console(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceConsolePost,
) -> Result<Operation> {
    let operation = match request.kind.as_str() {
        "" | "console" => open_terminal(ctx, project, name, &request).await?,
        "vga" => screen::open(ctx, project, name, ScreenProtocol::Spice).await?,
        "vnc" => screen::open(ctx, project, name, ScreenProtocol::Vnc).await?,
        other => return Err(Error::invalid(format_args!("Unknown console type \"{other}\""))),
    };
    ctx.events.lifecycle_in(project, CONSOLE, instance_url(project, name), who, None);
    Ok(operation)
}

async fn open_terminal(
    ctx: &Context,
    project: &str,
    name: &str,
    request: &InstanceConsolePost,
) -> Result<Operation> {
    let id = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row.id;
    if !ctx.runtime().is_running(id) {
        return Err(Error::invalid("Instance is not running"));
    }
    let size = streams::size(request.width, request.height);
    let ctx = ctx.clone();
    let task = task("Showing console", project, name);
    let operations = ctx.operations.clone();
    let project = project.to_owned();
    operations.spawn_with_sockets(task, 2, metadata, move |progress, sockets| async move {
        let sockets = sockets.connected().await?;
        require_here(&ctx, id, &project).await?;
        let opened = async { ctx.runtime().access(id)?.open_console(size).await };
        // The instance may have stopped since the request.
        let failed =
            |error: io::Error| Error::internal("Failed to open the console").caused_by(error);
        let Some(console) = opened.await.map_err(failed)? else { return Ok(()) };
        let Ok::<[Socket; 2], _>([data, control]) = sockets.try_into() else {
            return Err(Error::internal("A socket is missing"));
        };
        let Streams { input, output, .. } = console.streams;
        tokio::select! {
            () = send(output, data.outgoing, &console.stop) => {}
            () = receive(data.incoming, input) => {}
            () = obey(control, console.remote) => {}
            () = console.stop.cancelled() => {}
        }
        progress.check_revoked()
    })
}

/// Empties the log of the console of an instance of this member.
pub async fn clear_console_log(ctx: &Context, project: &str, name: &str) -> Result<()> {
    let id = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row.id;
    let access = ctx.runtime().access(id);
    let done = tokio::task::spawn_blocking(move || access?.clear_console_log()).await;
    done.context("wait for the log")?.context("clear the log of the console")
}

/// Returns the metadata of an operation with the secrets of a data socket and a control socket.
pub(super) fn metadata(secrets: Vec<String>) -> Metadata {
    let fds = ["0", "control"].map(str::to_owned).into_iter();
    let fds = fds.zip(secrets.into_iter().map(Value::from)).collect();
    Metadata::from_iter([("fds".to_owned(), Value::Object(fds))])
}
