//! The connection through which the owner of a machine sends its writes to one holder.
//!
//! The first frame is a [`Session`]. The holder answers each frame, with an empty one or with the text of its error.

use super::super::holder::replaced;
use super::super::scope::Scope;
use crate::db::tables::replicas::Replicated;
use crate::error::{Error, ErrorContext, Result};
use crate::peers::Upgraded;
use crate::peers::lookup::OtherMember;
use base::id::{InstanceId, MemberId, Segment, TemporaryId};
use base::limits::{MIRROR_TIMEOUT, TAIL_BYTES};
use futures::{SinkExt, StreamExt};
use host::instance::writes::BATCH_BYTES_MAX;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::bytes::Bytes;
use tokio_util::codec::{Framed, LengthDelimitedCodec};

/// The frame that begins the next segment. It is shorter than any write.
pub(super) const ROTATE: &[u8] = b"rotate";

/// The subject of a link.
#[derive(Serialize, Deserialize)]
pub(super) struct Session {
    pub id: TemporaryId,
    pub instance: InstanceId,
    /// The volumes, in the order of the disks in the batches.
    pub volumes: Vec<Replicated>,
}

/// The owner's end of a link. After its first failure, it sends nothing more.
pub(in crate::app::replicas) struct Link {
    /// The node id of the holder.
    pub(super) holder: MemberId,
    connection: Mutex<Connection>,
    is_closed: AtomicBool,
    /// The size of the present segment.
    bytes: AtomicU64,
}

struct Connection {
    /// `None` while a frame is unanswered, so that a cancelled exchange leaves no usable stream.
    frames: Option<Framed<Upgraded, LengthDelimitedCodec>>,
    segment: Segment,
}

impl Link {
    pub(super) async fn open(scope: &Scope, holder: &OtherMember) -> Result<Self> {
        let id = TemporaryId::random();
        let session = Session { id, instance: scope.id(), volumes: scope.volumes.clone() };
        let session = serde_json::to_vec(&session).context("describe the disks")?;

        let frames = Some(framed(holder.remote.upgrade(paths::INTERNAL_TAIL).await?));
        let mut connection = Connection { frames, segment: Segment::first(id) };
        connection.exchange(session.into()).await?;

        Ok(Self {
            holder: holder.id,
            connection: Mutex::new(connection),
            is_closed: AtomicBool::new(false),
            bytes: AtomicU64::new(0),
        })
    }

    /// Returns whether the holder has received all writes so far.
    pub(super) fn is_intact(&self) -> bool {
        !self.is_closed.load(Ordering::SeqCst)
    }

    pub(super) fn is_long(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > TAIL_BYTES
    }

    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    /// Waits until the holder has stored a batch durably.
    pub(super) async fn append(&self, batch: Bytes) -> Result<()> {
        self.bytes.fetch_add(batch.len() as u64, Ordering::Relaxed);
        self.send(&mut *self.connection.lock().await, batch).await
    }

    /// Checks that the holder still stores batches.
    pub(super) async fn probe(&self) -> Result<()> {
        self.append(Bytes::new()).await
    }

    /// Begins the next segment, and returns it.
    pub(super) async fn rotate(&self) -> Result<Segment> {
        let mut connection = self.connection.lock().await;
        self.send(&mut connection, Bytes::from_static(ROTATE)).await?;

        self.bytes.store(0, Ordering::Relaxed);
        connection.segment = connection.segment.next();
        Ok(connection.segment)
    }

    async fn send(&self, connection: &mut Connection, frame: Bytes) -> Result<()> {
        if !self.is_intact() {
            return Err(replaced());
        }
        connection.exchange(frame).await.inspect_err(|_| self.close())
    }
}

impl Connection {
    async fn exchange(&mut self, frame: Bytes) -> Result<()> {
        let lost = || Error::unavailable("The holder has not confirmed the writes in time");
        let mut frames = self.frames.take().ok_or_else(lost)?;
        let answer = timeout(MIRROR_TIMEOUT, async {
            frames.send(frame).await.ok()?;
            frames.next().await?.ok()
        });

        let answer = answer.await.ok().flatten().ok_or_else(lost)?;
        if !answer.is_empty() {
            return Err(Error::unavailable(String::from_utf8_lossy(&answer)));
        }
        self.frames = Some(frames);
        Ok(())
    }
}

/// Divides a stream into frames of up to one batch, each of which follows its length.
pub(super) fn framed<S: AsyncRead + AsyncWrite>(stream: S) -> Framed<S, LengthDelimitedCodec> {
    LengthDelimitedCodec::builder().max_frame_length(BATCH_BYTES_MAX).new_framed(stream)
}
