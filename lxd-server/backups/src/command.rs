//! Commands in instances, and the end of their output for errors.

use base::id::InstanceId;
use futures::StreamExt;
use host::instance::{Exec, Exit};
use lxd_member::context::Context;
use lxd_resources::model::host_parts::OnHost;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::time::Duration;
use tokio::net::unix::pipe;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

/// The time for which the output is still read after a failure.
const LAST_OUTPUT: Duration = Duration::from_secs(1);
/// The last bytes of a command's output that an error shows.
const OUTPUT_BYTES_MAX: usize = 500;

/// Runs a command once, and keeps the end of its output and errors in `output`.
pub(super) async fn run(
    ctx: &Context,
    id: InstanceId,
    program: &Exec,
    output: &mut Vec<u8>,
) -> io::Result<Exit> {
    let (reader, writer) = io::pipe()?;
    let writer = File::from(OwnedFd::from(writer));
    let mut running =
        ctx.runtime().access(id)?.run(program, Some([writer.try_clone()?, writer]))?;

    let mut parts = ReaderStream::new(pipe::Receiver::from_owned_fd(reader.into())?);
    let mut read = pin!(async {
        while let Some(Ok(part)) = parts.next().await {
            output.extend(part);
            output.drain(..output.len().saturating_sub(OUTPUT_BYTES_MAX));
        }
    });

    let exit = tokio::select! {
        () = &mut read => return running.wait().await,
        exit = running.wait() => exit?,
    };
    if exit.code != 0 {
        // A process in the background can keep the pipe open.
        let _ = timeout(LAST_OUTPUT, read).await;
    }
    Ok(exit)
}

/// Adds the output to the result of the command. Its control characters are escaped, because it reaches terminals and logs.
pub(super) fn describe(result: &str, output: &[u8]) -> String {
    match String::from_utf8_lossy(output).trim() {
        "" => result.to_owned(),
        text => format!("{result}; its last output was {text:?}"),
    }
}
