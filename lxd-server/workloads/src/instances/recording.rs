//! The recorded output of programs. It passes through the daemon, because a program could fill a disk with an open file.

use super::streams::{KILL, Output};
use host::allowance::Writer;
use host::instance::{self, Access, Exec, Exit};
use host::path::Directory;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::Instance;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::operations::Progress;
use lxd_resources::model::allowances::{self, Allowance, Purpose, RECORDING};
use lxd_resources::model::errors::host_error;
use serde_json::json;
use shared_api::paths;
use std::fs::File;
use std::path::Path;
use tokio::net::unix::pipe;
use tokio_util::io::ReaderStream;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// The daemon's end of one stream of a program, and its log.
struct Stream {
    output: Output<pipe::Receiver>,
    log: Writer,
}

/// Runs a program, and writes its output and errors to logs of the instance. The program is killed if they exceed a limit.
pub(super) async fn run(
    ctx: &Context,
    row: &Instance,
    access: &Access,
    program: &Exec,
    progress: &Progress,
) -> Result<Exit> {
    let allowance = allowances::of(ctx, &row.project, "output", Purpose::Files).await?;
    let directory = instance::records(&ctx.dir, row.id);
    let id = Uuid::new_v4();
    let names = ["stdout", "stderr"].map(|stream| format!("{RECORDING}{id}.{stream}"));
    let (output, output_end) = Stream::open(&directory.entry(&names[0]), &allowance).await?;
    let (errors, errors_end) = Stream::open(&directory.entry(&names[1]), &allowance).await?;

    let mut program =
        access.run(program, Some([output_end, errors_end])).context("run the command")?;
    let remote = program.remote();
    let ended = CancellationToken::new();
    let wait = async {
        let exit = program.wait().await;
        ended.cancel();
        exit
    };
    let stop = |recorded: Result<()>| {
        if recorded.is_err() && !ended.is_cancelled() {
            // The program may have just ended.
            let _ = remote.signal(KILL);
        }
        recorded
    };
    let output = async { stop(output.record(&ended).await) };
    let errors = async { stop(errors.record(&ended).await) };
    let (exit, output, errors) = tokio::join!(wait, output, errors);

    let urls = names.map(|name| paths::instance_log(&row.name, &name));
    progress.add_metadata("output", json!({"1": urls[0], "2": urls[1]}));
    output.and(errors)?;
    exit.context("run the command")
}

impl Stream {
    /// Creates a log, and returns it with the pipe to which the program writes.
    async fn open(path: &Path, allowance: &Allowance) -> Result<(Self, File)> {
        let log = allowance.create(path).await.map_err(host_error)?;
        let (to, from) = pipe::pipe().context("create a pipe")?;
        let to = to.into_blocking_fd().context("create a pipe")?;
        Ok((Self { output: Output::new(from), log }, to.into()))
    }

    /// Writes the output up to the end of the program. That of its background processes follows later.
    async fn record(self, ended: &CancellationToken) -> Result<()> {
        let Self { mut output, mut log } = self;
        while let Some(data) = output.read(ended).await {
            log.write(data).await.map_err(host_error)?;
        }
        log.flush().await.map_err(host_error)?;

        let rest = ReaderStream::new(output.reader);
        tokio::spawn(async move { log.copy(rest).await });
        Ok(())
    }
}
