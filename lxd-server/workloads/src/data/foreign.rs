//! Data from outside of the cluster: uploaded and off-site backups, and volumes that other clusters send.

use super::download::Download;
use super::migration::OfferedVolume;
use super::{exports, stored};
use base::id::TemporaryId;
use base::limits;
use futures::StreamExt;
use futures::stream::BoxStream;
use host::export::{self, Source};
use host::image::Error as ArchiveError;
use host::storage::Pool;
use host::storage::volumes::{self, BackupPart, Claim, Limits, Quota, block};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::streams::CHUNK_BYTES;
use lxd_resources::model::allowances::{self, Purpose};
use lxd_resources::model::errors::host_error;
use shared_api::exports::Index;
use std::collections::VecDeque;
use std::io::{self, Cursor};
use std::sync::Arc;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;
use tokio_util::bytes::Bytes;
use tokio_util::io::ReaderStream;

/// Bytes at the beginning of an upload in which its index is expected. They hold a whole block of each compressor.
const HEAD_BYTES: u64 = 8 << 20;

/// The source of the files of a new instance or volume.
pub(crate) enum Foreign {
    Upload(Arc<Upload>),
    Download(Box<Download>),
    /// A server whose offer has been read.
    Server(OfferedVolume),
    /// The next round from another site. Until then, the volume is empty.
    Later,
}

/// A backup that is unpacked while it arrives.
pub struct Upload {
    pub index: Index,
    /// The configuration in a backup of Proxmox, whose index is empty at first.
    pub proxmox: Option<String>,
    source: Mutex<Option<Source>>,
    /// The positions of the attached volumes that have yet to be restored, in ascending order.
    wanted: Mutex<VecDeque<usize>>,
    /// The place of a backup whose index is not at its beginning, such as one that a user has packed again.
    _stored: Option<TempDir>,
}

/// The rest of an [`Upload`], which clients only send until they receive the response.
pub struct Rest(oneshot::Receiver<()>);

impl Foreign {
    /// Returns whether the files are restored from a backup target.
    pub(crate) fn is_from_target(&self) -> bool {
        matches!(self, Self::Download(_))
    }

    /// Returns the source of the volume at this position among those that are attached to an instance. It is restored
    /// after the instance and the volumes for which this was called before.
    pub(crate) async fn attached(&self, number: usize) -> Result<Self> {
        match self {
            Self::Upload(upload) => {
                upload.wanted.lock().await.push_back(number);
                Ok(Self::Upload(Arc::clone(upload)))
            }
            Self::Server(offered) => Ok(Self::Server(offered.attached(number))),
            Self::Download(_) | Self::Later => {
                Err(Error::internal("The source only has one volume"))
            }
        }
    }

    /// Creates the claimed volume and its snapshots.
    pub(crate) async fn restore(
        &self,
        pool: &Pool,
        claim: &Claim,
        parts: &[BackupPart],
        quota: Quota,
        id: TemporaryId,
    ) -> Result<()> {
        match self {
            Self::Upload(upload) => {
                let source = upload.source.lock().await.take().context("read the backup again")?;
                let restored = volumes::restore_backup(pool, claim, source, parts, quota, id);
                let rest = Box::pin(restored).await.map_err(host_error)?;
                Box::pin(upload.advance(rest)).await
            }
            Self::Download(files) => files.fetch(pool, claim, None, quota, id).await,
            Self::Later => {
                let created = volumes::create_volume(pool, claim, volumes::Origin::Empty, id);
                created.await.map_err(host_error)?;

                let Some(bytes) = parts.last().and_then(|part| part.block_bytes) else {
                    return Ok(());
                };
                block::extend(pool, claim.volume_name(), bytes).await.map(drop).map_err(host_error)
            }
            Self::Server(offered) => {
                let names = Vec::from_iter(parts.iter().map(|part| part.snapshot.clone()));
                let snapshots = Vec::from_iter(names.iter().flatten().cloned());
                let block_bytes = parts.last().and_then(|part| part.block_bytes);
                let sizes = Limits { quota, block_bytes };
                Box::pin(offered.receive(pool, claim, snapshots, &names, sizes)).await
            }
        }
    }
}

impl Upload {
    /// Reads the body of a request up to the index of the backup.
    pub async fn begin(
        ctx: &Context,
        project: &str,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<(Self, Rest)> {
        let (mut rest, to) = tokio::io::duplex(4 * CHUNK_BYTES);
        let (ended, end) = oneshot::channel();
        tokio::spawn(pass(body, to, ended));
        let mut head = Vec::new();
        (&mut rest).take(HEAD_BYTES).read_to_end(&mut head).await.context("read the backup")?;
        let is_whole = (head.len() as u64) < HEAD_BYTES;
        let head = Cursor::new(Bytes::from(head));

        let beginning = || Source::Stream(Box::new(head.clone()));
        let proxmox = Box::pin(export::proxmox::read_config(beginning())).await;
        let proxmox = proxmox.map_err(host_error)?;
        let found = match proxmox {
            Some(_) => Ok(Index::default()),
            None => Box::pin(export::read_index(beginning())).await,
        };

        let data = AsyncReadExt::chain(head, rest);
        let (index, source, stored) = match found {
            Ok(index) => (index, Source::Stream(Box::new(data)), None),
            Err(ArchiveError::Damaged | ArchiveError::Program(_)) if !is_whole => {
                let directory = exports::unfinished(ctx)?;
                let path = directory.path().join("backup");
                let allowance = allowances::of(ctx, project, "backup", Purpose::Files).await?;
                let mut file = allowance.create(&path).await.map_err(host_error)?;
                let stored = file.copy(ReaderStream::with_capacity(data, 4 * CHUNK_BYTES)).await;
                stored.map_err(host_error)?;

                let found = Box::pin(export::read_index(&path)).await;
                (found.map_err(host_error)?, Source::File(path), Some(directory))
            }
            Err(error) => return Err(host_error(&error)),
        };
        let source = Mutex::new(Some(source));
        Ok((Self { index, proxmox, source, wanted: Mutex::default(), _stored: stored }, Rest(end)))
    }

    /// Skips to the next wanted volume, or else to the end.
    async fn advance(&self, rest: Option<export::Rest>) -> Result<()> {
        let next = self.wanted.lock().await.pop_front();
        match (rest, next) {
            (None, None) => Ok(()),
            (None, Some(_)) => {
                Err(Error::invalid("The backup lacks an attached volume that its index lists"))
            }
            (Some(rest), None) => rest.finish().await.map_err(host_error),
            (Some(rest), Some(number)) => {
                let source = rest.seek(number).await.map_err(host_error)?;
                *self.source.lock().await = Some(source);
                Ok(())
            }
        }
    }
}

impl Rest {
    /// Waits until the upload has ended, or is no longer read.
    pub async fn wait(self) {
        let _ = self.0.await;
    }
}

/// Passes on the body of a request, and drops `ended` then. A body that is cut off is noticed as a damaged archive.
async fn pass(
    body: BoxStream<'static, io::Result<Bytes>>,
    mut to: DuplexStream,
    ended: oneshot::Sender<()>,
) {
    let mut body = body.fuse();
    while let Ok(Some(Ok(chunk))) = timeout(limits::ARCHIVE_SILENCE, body.next()).await
        && to.write_all(&chunk).await.is_ok()
    {}
    drop((to, ended));
    stored::discard(body.boxed());
}
