//! The connection through which the owner of a machine sends its writes to one holder.
//!
//! The first frame is a [`Session`], and each later one begins with its kind. The holder answers all frames except for
//! [`PART`], with an empty one or with the text of its error.

use super::super::holder::replaced;
use super::super::scope::Scope;
use super::parts::Parts;
use base::id::{InstanceId, MemberId, Segment, TemporaryId};
use base::limits::{MIRROR_TIMEOUT, TAIL_BYTES};
use futures::{SinkExt, StreamExt};
use host::instance::writes::{BATCH_BYTES_MAX, Header};
use host::storage::volumes::points::SEGMENT_BYTES;
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::Upgraded;
use lxd_member::peers::lookup::OtherMember;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::codec::{Framed, LengthDelimitedCodec};

/// The kind of frame with writes of a batch that continues.
pub(super) const PART: u8 = 0;
/// The kind of frame with the last writes of a batch.
pub(super) const LAST_PART: u8 = 1;
/// The kind of frame that begins the next segment.
pub(super) const ROTATE: u8 = 2;

type Frames = Framed<Upgraded, LengthDelimitedCodec>;

/// The subject of a link.
#[derive(Serialize, Deserialize)]
pub(super) struct Session {
    pub id: TemporaryId,
    pub instance: InstanceId,
    /// The volumes, in the order of the disks in the batches.
    pub volumes: Vec<Replicated>,
}

/// The owner's end of a link. After its first failure, it sends nothing more.
pub(in crate::replicas) struct Link {
    /// The node id of the holder.
    pub(super) holder: MemberId,
    /// The files of the session's volumes.
    disks: Vec<PathBuf>,
    connection: Mutex<Connection>,
    is_closed: AtomicBool,
    /// The size of the writes since the last round began.
    bytes: AtomicU64,
}

/// The frames that get one answer.
enum Message<'a> {
    Frame(Vec<u8>),
    Batch(Parts<'a>),
}

struct Connection {
    /// `None` while a frame is unanswered, so that a cancelled exchange leaves no usable stream.
    frames: Option<Frames>,
    segment: Segment,
    /// The size of the writes in this segment.
    segment_bytes: u64,
}

impl Link {
    pub(super) async fn open(
        scope: &Scope,
        disks: Vec<PathBuf>,
        holder: &OtherMember,
    ) -> Result<Self> {
        let id = TemporaryId::random();
        let session = Session { id, instance: scope.id(), volumes: scope.volumes.clone() };
        let session = serde_json::to_vec(&session).context("describe the disks")?;

        let frames = Some(framed(holder.remote.upgrade(paths::INTERNAL_TAIL).await?));
        let mut connection = Connection { frames, segment: Segment::first(id), segment_bytes: 0 };
        connection.exchange(Message::Frame(session)).await?;

        Ok(Self {
            holder: holder.id,
            disks,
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
    pub(super) async fn append(&self, batch: &[Header]) -> Result<()> {
        let mut connection = self.connection.lock().await;
        if connection.segment_bytes >= SEGMENT_BYTES {
            self.rotate(&mut connection).await?;
        }

        let bytes = batch.iter().map(|header| header.batch_bytes() as u64).sum();
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        connection.segment_bytes += bytes;

        self.send(&mut connection, Message::Batch(Parts::new(&self.disks, batch))).await
    }

    /// Checks that the holder still stores batches.
    pub(super) async fn probe(&self) -> Result<()> {
        self.append(&[]).await
    }

    /// Begins the tail for the point of a round, and returns its first segment.
    pub(super) async fn begin_tail(&self) -> Result<Segment> {
        let mut connection = self.connection.lock().await;
        self.rotate(&mut connection).await?;

        self.bytes.store(0, Ordering::Relaxed);
        Ok(connection.segment)
    }

    async fn rotate(&self, connection: &mut Connection) -> Result<()> {
        self.send(connection, Message::Frame(vec![ROTATE])).await?;

        connection.segment = connection.segment.next();
        connection.segment_bytes = 0;
        Ok(())
    }

    async fn send(&self, connection: &mut Connection, message: Message<'_>) -> Result<()> {
        if !self.is_intact() {
            return Err(replaced());
        }
        connection.exchange(message).await.inspect_err(|_| self.close())
    }
}

impl Connection {
    async fn exchange(&mut self, message: Message<'_>) -> Result<()> {
        let mut frames = self.frames.take().ok_or_else(lost)?;
        let answer = timeout(MIRROR_TIMEOUT, async {
            message.send(&mut frames).await?;
            frames.next().await.and_then(Result::ok).ok_or_else(lost)
        });

        let answer = answer.await.map_err(|_| lost())??;
        if !answer.is_empty() {
            return Err(Error::unavailable(String::from_utf8_lossy(&answer)));
        }
        self.frames = Some(frames);
        Ok(())
    }
}

impl Message<'_> {
    async fn send(self, frames: &mut Frames) -> Result<()> {
        let mut parts = match self {
            Self::Frame(frame) => return frames.send(&frame[..]).await.map_err(|_| lost()),
            Self::Batch(parts) => parts,
        };

        let mut frame = vec![PART];
        loop {
            frame.truncate(1);
            parts.read_into(&mut frame).context("read the writes of the guest")?;
            if parts.is_empty() {
                frame[0] = LAST_PART;
            }

            frames.send(&frame[..]).await.map_err(|_| lost())?;
            if parts.is_empty() {
                return Ok(());
            }
        }
    }
}

fn lost() -> Error {
    Error::unavailable("The holder has not confirmed the writes in time")
}

/// Divides a stream into frames, each of which follows its length. A batch without data needs a single frame.
pub(super) fn framed<S: AsyncRead + AsyncWrite>(stream: S) -> Framed<S, LengthDelimitedCodec> {
    LengthDelimitedCodec::builder().max_frame_length(BATCH_BYTES_MAX).new_framed(stream)
}
