//! Backups that are sent to a client while they are written.

use super::exports;
use base::limits;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use host::export::{self, NewExport};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::{NewOperation, Progress};
use lxd_member::peers::streams::CHUNK_BYTES;
use lxd_resources::model::allowances::{self, Purpose};
use lxd_resources::model::errors::host_error;
use shared_api::exports::Compression;
use shared_api::operations::StatusCode;
use std::fs::File;
use std::path::Path;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio_util::bytes::{Bytes, BytesMut};
use uuid::Uuid;

/// Bytes at the end of a backup that are only sent after success. They contain the end of the tarball, so the backup of a
/// failed export cannot be imported.
const TAIL_BYTES: usize = 16 << 10;

/// A backup that is being written.
pub struct Export {
    /// The id of the operation that writes it. It has the reason if the data ends with an error.
    pub operation: Uuid,
    pub data: BoxStream<'static, Result<Bytes>>,
}

/// The place of a new backup.
pub(crate) enum Destination<'a> {
    /// The empty directory of a stored backup, and the project whose limit applies.
    Stored { directory: &'a Path, project: &'a str },
    /// The pipe of an [`Export`].
    Client(File),
}

impl Destination<'_> {
    /// Writes the backup.
    pub(crate) async fn write(
        self,
        ctx: &Context,
        contents: &NewExport,
        compression: &Compression,
    ) -> Result<()> {
        let written = match self {
            Self::Stored { directory, project } => {
                let allowance = allowances::of(ctx, project, "export", Purpose::Files).await?;
                export::write(contents, compression, directory, &allowance).await
            }
            Self::Client(pipe) => {
                let scratch = exports::unfinished(ctx)?;
                export::write_to(contents, compression, scratch.path(), pipe).await
            }
        };
        written.map_err(host_error)
    }
}

/// Starts an operation that writes a backup, and waits for its first data. The operation is cancelled if the client
/// disconnects or stops reading.
pub(crate) async fn start<F>(
    ctx: &Context,
    task: NewOperation,
    write: impl FnOnce(Progress, Destination<'static>) -> F,
) -> Result<Export>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let (to, from) = pipe::pipe().context("create a pipe")?;
    let to = Destination::Client(to.into_blocking_fd().context("create a pipe")?.into());
    let task = NewOperation { may_cancel: true, ..task };
    let id = ctx.operations.spawn(task, |progress| write(progress, to))?.id;
    let operations = ctx.operations.clone();
    let (client, mut chunks) = mpsc::channel(2);
    tokio::spawn(async move {
        let mut from = from;
        let tail = tokio::select! {
            tail = pass(&mut from, &client) => tail,
            () = client.closed() => None,
        };
        if tail.is_none() {
            // The operation may have ended already.
            let _ = operations.cancel(id).await;
        }
        let end = operations.wait(id, None).await.and_then(|end| match tail {
            Some(tail) if end.status_code == StatusCode::Success => Ok(tail),
            _ if end.err.is_empty() => Err(Error::conflict("The operation was cancelled")),
            _ => Err(Error::invalid(end.err)),
        });
        let _ = client.send(end).await;
    });
    let first = chunks.recv().await.context("write the backup")??;
    let rest = stream::poll_fn(move |task| chunks.poll_recv(task));
    Ok(Export { operation: id, data: stream::iter([Ok(first)]).chain(rest).boxed() })
}

/// Sends a backup except for its end, which is returned. Returns `None` if the client does not take the data.
async fn pass(from: &mut pipe::Receiver, client: &mpsc::Sender<Result<Bytes>>) -> Option<Bytes> {
    let mut data = BytesMut::new();
    loop {
        data.reserve(CHUNK_BYTES);
        if from.read_buf(&mut data).await.ok()? == 0 {
            return Some(data.freeze());
        }
        if data.len() >= CHUNK_BYTES {
            let chunk = data.split_to(data.len() - TAIL_BYTES).freeze();
            client.send_timeout(Ok(chunk), limits::ARCHIVE_SILENCE).await.ok()?;
        }
    }
}
