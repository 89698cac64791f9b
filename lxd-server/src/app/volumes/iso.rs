//! Uploads of ISO volumes. The file is stored first, because the size of a volume has to be known before its data.

use super::create::{Draft, Origin, announce, build};
use super::{CUSTOM, Subject, pool, task};
use crate::app::data::backups;
use crate::app::model::errors::host_error;
use crate::app::model::{project_limits, projects};
use crate::context::Context;
use crate::error::{Error, ErrorContext, Result};
use base::limits;
use futures::StreamExt;
use futures::stream::{BoxStream, Fuse};
use host::storage;
use shared_api::config::Map;
use shared_api::operations::Operation;
use shared_api::volumes::ISO;
use std::io;
use std::path::Path;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use tokio_util::bytes::Bytes;

type Body = BoxStream<'static, io::Result<Bytes>>;

/// The most bytes that an upload may have, with the reason.
struct Room {
    bytes: u64,
    name: &'static str,
}

/// Creates an ISO volume on this member from the body of a request.
pub async fn import_iso(ctx: &Context, subject: Subject<'_>, body: Body) -> Result<Operation> {
    let mut body = body.fuse();
    let started = Box::pin(import(ctx, subject, &mut body)).await;

    // A client whose body is not read would see a lost connection instead of the error.
    tokio::spawn(async move {
        while let Ok(Some(Ok(_))) = timeout(limits::BODY_TIMEOUT, body.next()).await {}
    });
    started
}

async fn import(ctx: &Context, subject: Subject<'_>, body: &mut Fuse<Body>) -> Result<Operation> {
    if subject.name.is_empty() {
        return Err(Error::invalid("Missing volume name"));
    }
    let subject = Subject { kind: CUSTOM, ..subject };
    let mut draft = Draft::new(ctx, subject, Map::new(), String::new(), ISO).await?;

    let directory = backups::unfinished(ctx)?;
    let path = directory.path().join(ISO);
    let bytes = store(body, &path, room(ctx, &draft).await?).await?;

    // The defaults of the pool, such as a schedule of snapshots, are meant for data that changes.
    draft.config = Map::from([("size".to_owned(), bytes.to_string())]);

    let own = ctx.clone();
    let who = subject.who.clone();
    ctx.operations.spawn(task("Creating storage volume", subject.project), move |_| async move {
        let _stored = directory;
        build(&own, &draft, &Origin::File(path)).await?;
        announce(&own, &who, &draft, &own.events.location());
        Ok(())
    })
}

async fn room(ctx: &Context, draft: &Draft) -> Result<Room> {
    let measured = storage::resources(&pool(ctx, &draft.pool).await?).await;
    let free = measured.map_err(|error| host_error(&error))?.space_available;

    let left = ctx.db.read_local(|tx| {
        let project = projects::find(tx, &draft.project)?;
        let (limit, used) = project_limits::resources(tx, &project)?["disk"];
        Ok(limit.map(|limit| limit.saturating_sub(used)))
    });
    Ok(match left.await? {
        Some(bytes) if bytes < free => Room { bytes, name: "\"limits.disk\" of the project" },
        _ => Room { bytes: free, name: "the free space of the storage pool" },
    })
}

/// Writes an upload to a file, and returns its length.
async fn store(body: &mut Fuse<Body>, path: &Path, room: Room) -> Result<u64> {
    let incomplete = || Error::invalid("The ISO image did not arrive completely");
    let mut file = tokio::fs::File::create(path).await.context("store the upload")?;
    let mut bytes = 0;

    while let Some(chunk) = timeout(limits::ARCHIVE_SILENCE, body.next())
        .await
        .map_err(|error| incomplete().caused_by(error))?
    {
        let chunk = chunk.map_err(|error| incomplete().caused_by(error))?;
        bytes += chunk.len() as u64;
        if bytes > room.bytes {
            return Err(Error::invalid(format_args!("The ISO image exceeds {}", room.name)));
        }
        file.write_all(&chunk).await.context("store the upload")?;
    }
    if bytes == 0 {
        return Err(Error::invalid("The ISO image is empty"));
    }

    file.flush().await.context("store the upload")?;
    Ok(bytes)
}
