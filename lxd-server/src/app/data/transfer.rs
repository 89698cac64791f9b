//! The data of volumes as streams to other members and pools, and as copies within a pool. The volume of an instance has the
//! id of the instance.

use super::precopy;
use super::shared;
use super::{moved_backups, moves, pause};
use crate::app::model::errors::host_error;
use crate::app::model::locks::{data_lock, instance_lock, volume_lock};
use crate::app::model::names::instance_volume;
use crate::app::model::volume_users;
use crate::app::pools::{mounted_pool, no_pool};
use crate::context::Context;
use crate::db::tables::objects::POOLS;
use crate::db::tables::snapshots;
use crate::db::tables::volumes::{self as table, Kind};
use crate::error::{Error, ErrorContext, Result};
use crate::jobs::Locked;
use crate::operations::{Metadata, Progress};
use crate::peers::bandwidth::{self, Data};
use crate::peers::lookup::{self, OtherMember};
use crate::peers::streams;
use base::id::{InstanceId, MoveId, TemporaryId, VolumeId};
use host::storage::volumes::{self, Base, Claim, Draft, Format, Incoming, Origin, Volume};
use host::storage::{self, Pool};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shared_api::config::pool;
use shared_api::paths;
use shared_api::size::Size;
use std::io::Cursor;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, DuplexStream};
use tokio_util::io::InspectReader;

/// Bytes between the program that reads the files and the connection.
const BUFFER_BYTES: usize = 1 << 20;
/// Time between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// The formats in which this release sends the changes of a volume.
pub const CHANGE_FORMATS: [Format; 2] = [Format::Files, Format::Patches];

/// A request for the data of a volume, as members send it to the owner.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DataRequest {
    /// A new id for the stream, and for temporary copies at both ends.
    pub(in crate::app) id: TemporaryId,
    /// The node id of the member that receives the data.
    receiver: u64,
    /// The names of snapshots, and `None` for the volume.
    pub(in crate::app) parts: Vec<Option<String>>,
    pub(in crate::app) format: Format,
    pub(in crate::app) purpose: Purpose,
    #[serde(default)]
    is_compressed: bool,
    /// Whether the receiver of a move also fetches the backups. Older releases do not.
    #[serde(default)]
    fetches_backups: bool,
    /// The project in which the receiver has found the volume. Older releases do not name it.
    #[serde(default)]
    project: Option<String>,
    /// Whether the receiver describes its files in a stream with the same id. For patches, it always does.
    #[serde(default)]
    has_base: bool,
}

/// The reason for which data is sent.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::app) enum Purpose {
    /// Whether the processes of a running instance would have to be copied, too.
    Copy { live: bool },
    /// The id of the move, during which the owner keeps the volume locked.
    Move(MoveId),
    /// A round in the move of a running instance, which stops before the last one.
    Precopy { id: MoveId, is_last: bool },
}

/// The data that a new volume receives.
pub(super) struct Fetch<'a> {
    /// The id of the volume with the data.
    pub volume: VolumeId,
    /// The project and the pool of that volume.
    pub project: &'a str,
    pub pool: &'a str,
    /// The owner, or `None` if that is this member. Then the caller has locked the volume.
    pub owner: Option<&'a OtherMember>,
    /// The names of the snapshots to send, and `None` for the volume.
    pub parts: Vec<Option<String>>,
    /// The names that the snapshots get, and `None` for the new volume.
    pub names: &'a [Option<String>],
    pub purpose: Purpose,
    pub progress: &'a Progress,
}

/// A volume of this member whose files are read.
pub(in crate::app) struct LocalVolume {
    id: VolumeId,
    pub(in crate::app) volume: Volume,
    /// The instances whose processes can change its files.
    users: Vec<InstanceId>,
}

impl Fetch<'_> {
    /// Creates a volume with the data, and its snapshots. An existing volume only receives snapshots, without the data that
    /// it already has.
    pub(super) async fn into_volume(self, ctx: &Context, pool: &Pool, claim: &Claim) -> Result<()> {
        let is_same_pool = self.owner.is_none() && self.pool == pool.name.as_str();
        // Patches for linked files cost less than the copy of a directory.
        if is_same_pool && !volumes::links_files(pool, claim) {
            let (source, _) = LocalVolume::find(ctx, self.volume, &self.parts).await?;
            return source
                .copy(ctx, pool, claim, self.purpose, self.parts.iter().zip(self.names))
                .await;
        }

        let host = |error: storage::Error| host_error(&error);
        let id = TemporaryId::random();
        let exists = claim.volume_name().path(&pool.path()).exists();
        let format = match self.format(ctx, pool).await? {
            Format::Clones => Format::Clones,
            Format::Changes if !exists => Format::Changes,
            // A single new volume has no changes to find.
            format if !exists && self.parts.len() == 1 => format,
            _ if self.sends_files().await => Format::Files,
            _ => Format::Patches,
        };

        let mut incoming = Incoming::new(pool, claim, format).map_err(host)?;
        let received = async {
            let base = match exists && format != Format::Clones {
                true => incoming.reuse(id).await.map_err(host)?,
                false => Base::default(),
            };
            let data = self.open(ctx, id, format, base).await?;
            incoming.receive(self.names, id, data).await.map_err(host)
        };
        let received = Box::pin(received).await;

        received.and(incoming.delete().await.map_err(host))
    }

    /// Returns whether the owner supports [`Format::Files`].
    pub(super) async fn sends_files(&self) -> bool {
        let Some(owner) = self.owner else { return true };

        // Earlier releases do not answer this, and later ones may list unknown formats.
        let formats: Vec<Value> =
            owner.remote.get(paths::INTERNAL_CHANGE_FORMATS).await.unwrap_or_default();
        formats.contains(&json!(Format::Files))
    }

    /// Returns the best format for a new volume in this pool.
    pub(in crate::app) async fn format(&self, ctx: &Context, pool: &Pool) -> Result<Format> {
        if pool.capabilities().clones_across_members && self.pool == pool.name.as_str() {
            return Ok(Format::Clones);
        }
        let source = ctx.db.read_local(|tx| POOLS.by_name(tx, self.pool)).await?;
        let driver = source.map_or(String::new(), |source| source.kind);
        let format = Format::between(&driver, pool);
        if !format.lacks_nested() {
            return Ok(format);
        }

        let has_nested = match self.owner {
            None => has_subvolumes(ctx, self.volume).await?,
            // Earlier releases do not answer this, and do not send such volumes.
            Some(owner) => owner
                .remote
                .get(&paths::internal_instance_data(self.volume.get()))
                .await
                .unwrap_or(false),
        };
        Ok(if has_nested { Format::Tar } else { format })
    }

    /// Requests the data as a stream with a new id. `base` describes the files that the receiver has.
    pub(super) async fn open(
        &self,
        ctx: &Context,
        id: TemporaryId,
        format: Format,
        base: Base,
    ) -> Result<Data> {
        let source = ctx.db.read_local(|tx| POOLS.by_name(tx, self.pool)).await?;
        let source = source.ok_or_else(no_pool)?;
        let is_compressed =
            self.owner.is_some() && pool::is_compressed(&source.kind, &source.config);
        let purpose = self.purpose;
        let request = DataRequest {
            id,
            receiver: ctx.node.id(),
            parts: self.parts.clone(),
            format,
            purpose,
            is_compressed,
            fetches_backups: true,
            project: Some(self.project.to_owned()),
            has_base: format == Format::Patches || !base.is_empty(),
        };

        let mut data: Data = match self.owner {
            None => open(ctx, self.volume, request, base, None).await?,
            Some(owner) => {
                if request.has_base {
                    streams::offer(ctx, owner.clone(), id, Cursor::new(base.encode(format)));
                }
                owner
                    .remote
                    .work(&paths::internal_instance_data(self.volume.get()), &request)
                    .await?;
                Box::new(streams::receive(ctx, owner, id))
            }
        };

        // An instance is down during the last round of its move.
        if let Some(rate) = pool::bandwidth(&source.config)
            && !matches!(purpose, Purpose::Precopy { is_last: true, .. })
        {
            data = bandwidth::limit(data, rate);
        }
        let data = if is_compressed { bandwidth::decompress(data) } else { data };
        Ok(Box::new(InspectReader::new(data, reporter(self.progress.clone()))))
    }
}

impl LocalVolume {
    /// Returns the volume of an instance.
    pub(in crate::app) fn instance(id: InstanceId, project: &str, name: &str) -> Self {
        Self { id: id.volume(), volume: instance_volume(project, name), users: vec![id] }
    }

    /// Returns a volume that the caller has locked, and its pool.
    pub(in crate::app) async fn find(
        ctx: &Context,
        id: VolumeId,
        parts: &[Option<String>],
    ) -> Result<(Self, Pool)> {
        let read = ctx.db.read(|tx| {
            let found = table::by_id(tx, id)?;
            Ok((found, snapshots::names(tx, id)?, volume_users::users_of(tx, id)?))
        });
        let (found, present, users) = read.await?;
        let found = found.filter(|found| found.node == ctx.node.id());
        let found = found.filter(|_| parts.iter().flatten().all(|name| present.contains(name)));
        let Some(found) = found else {
            return Err(Error::conflict("The volume was changed in the meantime"));
        };
        super::daemon_storage::require_unreserved(ctx, &found)?;
        let pool = mounted_pool(ctx, &found.pool).await?.ok_or_else(no_pool)?;
        let users = match found.kind {
            Kind::Container => vec![id.instance()],
            Kind::Custom => users.into_iter().filter_map(|user| user.instance).collect(),
        };
        Ok((Self { id, volume: found.on_host(), users }, pool))
    }

    /// Returns whether running instances can change one of these parts.
    fn may_change(&self, ctx: &Context, parts: &[Option<String>]) -> bool {
        let is_running = |id: &InstanceId| ctx.runtime.is_running(*id);
        parts.contains(&None) && self.users.iter().any(is_running)
    }

    /// Copies parts within their pool. The copies share their data if the driver supports that. `parts` contains the
    /// names of snapshots with those of their copies, and `None` for volumes.
    async fn copy(
        &self,
        ctx: &Context,
        pool: &Pool,
        claim: &Claim,
        purpose: Purpose,
        parts: impl Iterator<Item = (&Option<String>, &Option<String>)>,
    ) -> Result<()> {
        let host = |error: storage::Error| host_error(&error);
        for (part, name) in parts {
            let origin = match part {
                Some(snapshot) => Origin::Snapshot(&self.volume, snapshot),
                None => Origin::Volume(&self.volume),
            };
            let id = TemporaryId::random();
            let copy =
                async { Draft::new(pool, claim, name.as_deref(), origin, id).await.map_err(host) };
            // The job of a move has locked the data, and nothing changes it.
            if part.is_some() || matches!(purpose, Purpose::Move(_)) {
                copy.await?.complete().await.map_err(host)?;
                continue;
            }
            let copied = ctx.jobs.run(ctx, "Copying volume", [data_lock(self.id)], async |job| {
                pause::during(ctx, job, &self.users, copy).await
            });
            copied.await?.complete().await.map_err(host)?;
        }
        Ok(())
    }
}

/// Returns the parts of a transfer or backup: the names of snapshots, and then the source of the volume's contents. That is
/// another snapshot, or `None` for the volume itself.
pub(in crate::app) fn parts<'a>(
    snapshots: impl IntoIterator<Item = &'a String>,
    contents: Option<String>,
) -> Vec<Option<String>> {
    snapshots.into_iter().cloned().map(Some).chain([contents]).collect()
}

/// Offers the data of a volume of this member to another one. The volume is locked until everything is sent.
pub async fn send_data(ctx: &Context, id: VolumeId, request: DataRequest) -> Result<()> {
    let receiver = lookup::existing(ctx, request.receiver).await?;
    let stream = request.id;
    if !request.fetches_backups && !matches!(request.purpose, Purpose::Copy { .. }) {
        moved_backups::require_none(ctx, id, &receiver)?;
    }

    // A stream that fails later cannot contain the reason.
    if request.format.lacks_nested()
        && let Some(path) = find_subvolume(ctx, id, &request.parts).await?
    {
        return Err(host_error(&storage::Error::NestedSubvolume(path)));
    }

    let base = match request.has_base || request.format == Format::Patches {
        true => receive_base(ctx, &receiver, &request).await?,
        false => Base::default(),
    };

    let locked = match request.purpose {
        Purpose::Copy { live } => {
            let locked = ctx.jobs.lock([instance_lock(id.instance()), volume_lock(id)]).await;
            let found = ctx.db.read_local(|tx| table::by_id(tx, id)).await?;
            // Only instances keep their id in a move to another project.
            if found.zip(request.project.as_ref()).is_some_and(|(row, named)| row.project != *named)
            {
                return Err(Error::not_found("Instance not found"));
            }
            if live && ctx.runtime.is_running(id.instance()) {
                return Err(no_live_migration());
            }
            Some(locked)
        }
        Purpose::Precopy { .. } => None,
        Purpose::Move(id) => moves::require_open(ctx, id).await.map(|()| None)?,
    };

    streams::offer(ctx, receiver, stream, open(ctx, id, request, base, locked).await?);
    Ok(())
}

/// Returns whether a volume of this member or one of its snapshots contains btrfs subvolumes.
pub async fn has_subvolumes(ctx: &Context, id: VolumeId) -> Result<bool> {
    let names = ctx.db.read(|tx| snapshots::names(tx, id)).await?;
    Ok(find_subvolume(ctx, id, &parts(&names, None)).await?.is_some())
}

async fn find_subvolume(
    ctx: &Context,
    id: VolumeId,
    parts: &[Option<String>],
) -> Result<Option<PathBuf>> {
    let (source, pool) = LocalVolume::find(ctx, id, parts).await?;
    volumes::find_subvolume(&pool, &source.volume, parts).await.map_err(|error| host_error(&error))
}

/// Returns the error for a transfer that includes the memory of an instance.
pub(in crate::app) fn no_live_migration() -> Error {
    let text = "Unable to perform container live migration. This server does not support it; stop the instance or use --stateless";
    Error::invalid(text)
}

/// Reads the description of the files that the receiver of a stream already has.
async fn receive_base(
    ctx: &Context,
    receiver: &OtherMember,
    request: &DataRequest,
) -> Result<Base> {
    let mut bytes = Vec::new();
    let received = streams::receive(ctx, receiver, request.id).read_to_end(&mut bytes).await;
    received.context("receive the checksums of the copy")?;

    Base::decode(request.format, &bytes).ok_or_else(|| receiver.remote.lost())
}

async fn open(
    ctx: &Context,
    id: VolumeId,
    request: DataRequest,
    base: Base,
    locked: Option<Locked>,
) -> Result<Data> {
    let (from, to) = tokio::io::duplex(BUFFER_BYTES);
    let from: Data = Box::new(from);
    let from = if request.is_compressed { bandwidth::compress(from) } else { from };

    if let Purpose::Precopy { id: move_id, .. } = request.purpose {
        let round = precopy::Request { volume: id, data: request, to };
        return shared::state(ctx).precopies.request(move_id, round).map(|()| from);
    }

    let (source, pool) = LocalVolume::find(ctx, id, &request.parts).await?;
    let ctx = ctx.clone();
    tokio::spawn(async move {
        let _locked = locked;
        // The receiver notices that the end is missing.
        if let Err(error) = Box::pin(send(&ctx, &source, &pool, &request, base, to)).await {
            let volume = source.volume;
            tracing::warn!(?volume, "The data was not sent: {}", error.chain());
        }
    });
    Ok(from)
}

async fn send(
    ctx: &Context,
    source: &LocalVolume,
    pool: &Pool,
    request: &DataRequest,
    base: Base,
    mut to: DuplexStream,
) -> Result<()> {
    let sent = read_volumes(ctx, source, pool, (&request.parts, request.id), async |volumes| {
        // Paused instances cannot wait until the network is repaired.
        let is_urgent = request.receiver != ctx.node.id()
            && !volumes.is_copy()
            && source.may_change(ctx, &request.parts);
        let send = async move {
            volumes.send(request.format, base, &mut to).await?;
            if request.format == Format::Clones {
                // This returns when the receiver has closed the stream.
                let _ = to.read_u8().await;
            }
            Ok::<_, storage::Error>(())
        };
        tokio::select! {
            sent = send => sent.map_err(|error| host_error(&error)),
            () = lookup::gone(ctx, request.receiver), if is_urgent => {
                Err(Error::unavailable("The receiving member does not answer"))
            }
        }
    });
    Box::pin(sent).await
}

/// Reads the files of a volume that the caller has locked, while they do not change. `parts` contains the names of
/// snapshots, and `None` for the volume. Running instances are paused, but only for a moment if the pool can copy the files
/// at once. Temporary copies are named after `id`.
pub(in crate::app) async fn read_volumes(
    ctx: &Context,
    source: &LocalVolume,
    pool: &Pool,
    (parts, id): (&[Option<String>], TemporaryId),
    read: impl AsyncFnOnce(&volumes::Outgoing) -> Result<()>,
) -> Result<()> {
    let LocalVolume { users, volume, .. } = source;
    let prepare = async {
        let prepared = volumes::prepare(pool, volume, parts, id).await;
        prepared.map_err(|error| host_error(&error))
    };

    if !source.may_change(ctx, parts) {
        let prepared = prepare.await?;
        let done = read(&prepared).await;
        prepared.delete().await.map_err(|error| host_error(&error))?;
        return done;
    }

    let done = ctx.jobs.run(ctx, "Reading volume", [data_lock(source.id)], async |job| {
        let prepared = pause::during(ctx, job, users, prepare).await?;
        let read = read(&prepared);
        let done = match prepared.is_copy() {
            true => read.await,
            false => pause::during(ctx, job, users, read).await,
        };
        prepared.delete().await.map_err(|error| host_error(&error))?;
        done
    });
    done.await
}

/// Returns a function that counts received data and publishes the progress: `120.5MiB (98.2MiB/s)`.
pub(super) fn reporter(progress: Progress) -> impl FnMut(&[u8]) {
    let show = |bytes| Size::from_bytes(bytes).unwrap_or(Size::MAX).rounded(1);
    let mut total = 0;
    let mut reported = 0;
    let mut since = Instant::now();
    move |data| {
        total += data.len() as u64;
        if since.elapsed() < REPORT_INTERVAL {
            return;
        }
        let millis = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        let text = format!("{} ({}/s)", show(total), show((total - reported) * 1000 / millis));
        progress.set_metadata(Metadata::from_iter([("fs_progress".to_owned(), text.into())]));
        reported = total;
        since = Instant::now();
    }
}
