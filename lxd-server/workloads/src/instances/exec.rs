//! Running programs in instances. A client connects a WebSocket to each stream of the program, and one for control.

use super::streams::{obey, receive, send};
use super::{directory, recording, streams, task};
use crate::data::pause;
use futures::{StreamExt, stream};
use host::instance::application::Defaults;
use host::instance::{Access, Exec, Exit, ResourceLimit, Streams};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::operations::sockets::Socket;
use lxd_member::operations::{Metadata, Progress};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use serde_json::{Value, json};
use shared_api::config::Map;
use shared_api::config::limits::KernelLimit;
use shared_api::events::EXEC;
use shared_api::instances::InstanceExecPost;
use shared_api::instances::application::is_application;
use shared_api::operations::{INPUT_CUT, Operation};
use std::task::Poll;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// Runs a program in a running instance of this member.
pub async fn exec(
    ctx: &Context,
    who: &Caller,
    project: &str,
    name: &str,
    request: InstanceExecPost,
) -> Result<Operation> {
    let found = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?;
    if !ctx.runtime().is_running(found.row.id) {
        return Err(Error::invalid("Instance is not running"));
    }
    if pause::is_indefinite(ctx, found.row.id) {
        return Err(Error::invalid("Instance is frozen"));
    }
    let access = ctx.runtime().access(found.row.id).map_err(host_error)?;
    access.require_ready().map_err(Error::invalid)?;
    let program = program_in(ctx, &found, &request);
    if request.account.is_some() && program.account.is_none() {
        return Err(Error::invalid("Only commands in applications can name an account"));
    }
    let task = task("Executing command", project, name);
    let context = Metadata::from_iter([("command".to_owned(), json!(request.command))]);
    ctx.events.lifecycle_in(project, EXEC, instance_url(project, name), who, Some(context));
    if !request.wait_for_websocket {
        let own = ctx.clone();
        let is_recorded = request.record_output;
        return ctx.operations.spawn(task, move |progress| async move {
            let exit = if is_recorded {
                Box::pin(recording::run(&own, &found.row, &access, &program, &progress)).await?
            } else {
                let mut program = access.run(&program, None).map_err(host_error)?;
                program.wait().await.map_err(host_error)?
            };
            finish(&progress, exit)
        });
    }
    let streams: &[&str] = if request.interactive { &["0"] } else { &["0", "1", "2"] };
    let count = streams.len() + 1;
    let metadata = |secrets: Vec<String>| {
        let names = streams.iter().copied().chain(["control"]).map(str::to_owned);
        let fds = names.zip(secrets.into_iter().map(Value::from)).collect();
        Metadata::from_iter([
            ("command".to_owned(), json!(request.command)),
            ("environment".to_owned(), json!(request.environment)),
            ("fds".to_owned(), Value::Object(fds)),
            ("interactive".to_owned(), request.interactive.into()),
        ])
    };
    let size = streams::size(request.width, request.height);
    ctx.operations.spawn_with_sockets(task, count, metadata, move |progress, sockets| async move {
        // pylxd does not use the control socket.
        let (mut sockets, control) = sockets.connected_without_last().await?;
        if !program.terminal {
            let input = sockets.remove(0);
            sockets.insert(0, reporting_cut(input, progress.clone()));
        }

        let exit = run(&access, &program, sockets, control, size).await?;
        finish(&progress, exit).and(progress.check_revoked())
    })
}

/// Returns the program of a request, with the environment and the resource limits of the instance's configuration.
fn program(config: &Map, request: &InstanceExecPost) -> Exec {
    let variable = |(key, value): (&String, &String)| {
        Some((key.strip_prefix("environment.")?.to_owned(), value.clone()))
    };
    let limit = |(key, value): (&String, &String)| {
        let name = key.strip_prefix("limits.kernel.")?.to_owned();
        let KernelLimit { soft, hard } = value.parse::<KernelLimit>().ok()?;
        Some(ResourceLimit { name, soft, hard })
    };

    Exec {
        command: request.command.clone(),
        environment: config
            .iter()
            .filter_map(variable)
            .chain(request.environment.clone())
            .collect(),
        user: request.user,
        group: request.group,
        cwd: Some(request.cwd.clone()).filter(|cwd| !cwd.is_empty()),
        terminal: request.interactive,
        limits: config.iter().filter_map(limit).collect(),
        account: None,
    }
}

/// Returns the program of a request. In an application, it has the variables and the working directory of the image.
pub fn program_in(ctx: &Context, found: &Expanded, request: &InstanceExecPost) -> Exec {
    let mut program = program(&found.config, request);
    if let Some(defaults) = defaults(ctx, found) {
        defaults.apply(&found.config, &mut program, request.account.as_deref());
    }
    program
}

/// Returns the defaults of a running application. An invalid file would have prevented its start.
pub(super) fn defaults(ctx: &Context, found: &Expanded) -> Option<Defaults> {
    // The disks of other instances need not be touched, and may hang.
    let is_application = is_application(&found.config);
    is_application.then(|| Defaults::read(&directory(ctx, &found.row)).ok())??
}

/// Lets a socket report its end. The program takes a lost connection for the end of its input, and may succeed.
fn reporting_cut(input: Socket, progress: Progress) -> Socket {
    // The socket is not read after the client's final message.
    let end = stream::poll_fn(move |_| {
        progress.add_metadata(INPUT_CUT, true.into());
        Poll::Ready(None)
    });
    Socket { incoming: input.incoming.chain(end).boxed(), ..input }
}

/// Reports the exit code as LXD does.
fn finish(progress: &Progress, exit: Exit) -> Result<()> {
    progress.add_metadata("return", exit.code.into());
    match exit.failure {
        Some(text) => Err(Error::invalid(text)),
        None => Ok(()),
    }
}

/// Runs the program with these sockets as its streams, and returns how it ended.
async fn run(
    access: &Access,
    program: &Exec,
    sockets: Vec<Socket>,
    control: impl Future<Output = Option<Socket>> + Send + 'static,
    size: (u16, u16),
) -> Result<Exit> {
    let (mut program, streams) = access.connect(program, size).map_err(host_error)?;
    let remote = program.remote();
    let obey = async move {
        if let Some(control) = control.await {
            obey(control, remote).await;
        }
    };
    // Ends with this function.
    let _control = AbortOnDropHandle::new(tokio::spawn(obey));
    let ended = CancellationToken::new();
    let wait = async {
        let exit = program.wait().await;
        ended.cancel();
        exit
    };
    let (exit, ()) = tokio::join!(wait, copy(streams, sockets, &ended));
    exit.map_err(host_error)
}

/// Copies between the streams and their sockets until all output has ended.
async fn copy(streams: Streams, sockets: Vec<Socket>, ended: &CancellationToken) {
    let Streams { input, output, errors } = streams;
    let mut sockets = sockets.into_iter();
    let Some(Socket { incoming, outgoing }) = sockets.next() else { return };
    let _input = AbortOnDropHandle::new(tokio::spawn(receive(incoming, input)));
    match (errors, sockets.next(), sockets.next()) {
        (Some(errors), Some(one), Some(two)) => {
            tokio::join!(send(output, one.outgoing, ended), send(errors, two.outgoing, ended));
        }
        _ => send(output, outgoing, ended).await,
    }
}

fn host_error(error: std::io::Error) -> Error {
    Error::internal("Failed to run the command").caused_by(error)
}
