//! The holder's end of a link, which appends the writes of a machine to the tails of its volumes.

use super::super::{shared, store, store_error};
use super::link::{self, LAST_PART, PART, ROTATE, Session};
use base::id::{InstanceId, Segment};
use futures::{SinkExt, StreamExt};
use host::storage;
use host::storage::volumes::points::Tails;
use lxd_member::context::Context;
use lxd_member::db::tables::replicas;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Locked, Object};
use parking_lot::MutexGuard;
use std::collections::HashMap;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::timeout;
use tokio_util::bytes::Bytes;
use tokio_util::codec::{Framed, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;

/// The time between two attempts to end the links for an instance.
const CLOSE_INTERVAL: Duration = Duration::from_millis(100);

/// Serves a link until it fails, or until another link, a takeover or a move ends it.
pub async fn serve(ctx: Context, stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut frames = link::framed(stream);
    if let Err(error) = append_all(&ctx, &mut frames).await {
        // The owner treats a closed connection like an error.
        let _ = frames.send(Bytes::from(error.chain())).await;
    }
}

/// Ends the link for an instance, and waits for its last write. Its owner can then only acknowledge further writes after
/// it has recorded the replica as stale.
pub async fn close(ctx: &Context, id: InstanceId) -> Locked {
    loop {
        if let Some(link) = links(ctx).remove(&id) {
            link.cancel();
        }

        // A new link may get the lock first.
        let lock = ctx.jobs.lock([Object::named("tails of instance", &id.to_string())]);
        if let Ok(locked) = timeout(CLOSE_INTERVAL, lock).await {
            return locked;
        }
    }
}

async fn append_all(
    ctx: &Context,
    frames: &mut Framed<impl AsyncRead + AsyncWrite + Unpin, LengthDelimitedCodec>,
) -> Result<()> {
    let first = frames.next().await.context("read the session")?.context("read the session")?;
    let Session { id, instance, volumes } =
        serde_json::from_slice(&first).context("read the session")?;

    // A delayed link of a former owner must not end that of the present one.
    let node = ctx.node.id();
    let replica = ctx.db.read(|tx| replicas::get(tx, instance, node)).await?;
    if replica.is_none_or(|replica| replica.pending.is_none()) {
        return Err(Error::conflict("No round is pending"));
    }

    let _locked = close(ctx, instance).await;
    let closed = ctx.stop.child_token();
    links(ctx).insert(instance, closed.clone());

    let mut stores = Vec::new();
    for volume in &volumes {
        stores.push(store(ctx, instance, volume).await?);
    }
    let mut tails = blocking(move || Tails::create(stores, Segment::first(id))).await?;

    // The owner only reads an error when it has sent all parts of its batch.
    let mut stored = Ok(());
    let mut is_answer_due = true;
    loop {
        let next = closed.run_until_cancelled(async {
            if is_answer_due {
                frames.send(Bytes::new()).await.ok()?;
            }
            frames.next().await?.ok()
        });
        let Some(frame) = next.await.flatten() else { return Ok(()) };

        // The guest would also wait for two changes of the thread.
        stored = stored.and_then(|()| block_in_place(|| apply(&mut tails, &frame)));
        is_answer_due = frame.first() != Some(&PART);
        if is_answer_due && stored.is_err() {
            return stored.map_err(store_error);
        }
    }
}

fn apply(tails: &mut Tails, frame: &[u8]) -> Result<(), storage::Error> {
    match frame {
        [PART, writes @ ..] => tails.add(writes),
        [LAST_PART, writes @ ..] => tails.complete(writes),
        [ROTATE] => tails.rotate(),
        _ => Err(storage::Error::Interrupted),
    }
}

/// Runs work on tails in a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static,
) -> Result<T> {
    spawn_blocking(work).await.context("access a tail")?.map_err(store_error)
}

fn links(ctx: &Context) -> MutexGuard<'_, HashMap<InstanceId, CancellationToken>> {
    shared::state(ctx).links.lock()
}
