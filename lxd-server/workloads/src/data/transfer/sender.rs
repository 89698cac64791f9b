//! The side of a transfer that owns the volume.

use super::frames::{self, Frame, Sink};
use super::{DataRequest, Purpose, no_live_migration, precopy};
use crate::data::reading::LocalVolume;
use crate::data::round::{Round, Track};
use crate::data::{moves, shared, tracking};
use base::id::VolumeId;
use futures::FutureExt;
use host::storage::Pool;
use host::storage::volumes::Volume;
use host::storage::volumes::points::{Description, Format, Series, Source};
use lxd_member::context::Context;
use lxd_member::db::tables::volumes as table;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Job, Locked};
use lxd_member::peers::bandwidth::{self, Data};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::peers::streams;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, instance_lock, volume_lock};
use tokio::io::AsyncReadExt;

/// A locked volume with the points that one receiver has of it. The caller ends with [`Self::delete`].
pub(crate) struct Outgoing {
    source: LocalVolume,
    series: Series,
    /// Whether the receiver clones the points, so that they have to stay until it has closed the stream.
    is_cloned: bool,
}

/// Offers the data of a volume of this member to another one. The volume is locked until everything is sent.
pub async fn send_data(ctx: &Context, id: VolumeId, request: DataRequest) -> Result<()> {
    let receiver = lookup::existing(ctx, request.receiver).await?;
    let stream = request.id;
    let present = match request.has_base {
        true => receive_description(ctx, &receiver, &request).await?,
        false => Description::default(),
    };

    let locked = match request.purpose {
        Purpose::Copy { live } => {
            let locked = ctx.jobs.lock([instance_lock(id.instance()), volume_lock(id)]).await;
            let found = ctx.db.read_local(|tx| table::by_id(tx, id)).await?;
            let kind = found.as_ref().map(table::Volume::instance_kind).unwrap_or_default();
            // Only instances keep their id in a move to another project.
            if found.is_some_and(|row| row.project != request.project) {
                return Err(Error::not_found("Instance not found"));
            }
            if live && ctx.runtime().is_running(id.instance()) {
                return Err(no_live_migration(kind));
            }
            Some(locked)
        }
        Purpose::Precopy { .. } => None,
        Purpose::Move(id) => moves::require_open(ctx, id).await.map(|()| None)?,
    };

    streams::offer(ctx, receiver, stream, open(ctx, id, request, present, locked).await?);
    Ok(())
}

/// Starts to read a volume, and returns the stream. `locked` is released when everything is sent.
pub(super) async fn open(
    ctx: &Context,
    id: VolumeId,
    request: DataRequest,
    present: Description,
    locked: Option<Locked>,
) -> Result<Data> {
    let (to, sent) = frames::channel();
    let data = frames::encode(sent);
    let data = if request.is_compressed { bandwidth::compress(data) } else { data };

    if let Purpose::Precopy { id: move_id, .. } = request.purpose {
        let round = precopy::Request { volume: id, data: request, to };
        return shared::state(ctx).precopies.request(move_id, round).map(|()| data);
    }

    let (source, pool) = LocalVolume::find(ctx, id, &request.parts).await?;
    if matches!(request.purpose, Purpose::Move(_)) && source.may_change(ctx, &request.parts) {
        return Err(Error::conflict("A running instance uses the storage volume"));
    }

    let ctx = ctx.clone();
    tokio::spawn(async move {
        let _locked = locked;
        let outgoing = Outgoing::new(source, &pool, request.format, present);
        if let Err(error) = outgoing.send_once(&ctx, &request.parts, &to).await {
            tracing::warn!(volume = %id, "The data was not sent: {}", error.chain());
            to.fail(&error).await;
        }
    });
    Ok(data)
}

impl Outgoing {
    /// Begins the transfer to a receiver that accepts a format, and has the `present` files.
    pub(crate) fn new(
        source: LocalVolume,
        pool: &Pool,
        accepted: Format,
        present: Description,
    ) -> Self {
        let series = Series::new(pool, &source.volume, accepted, present);
        Self { source, series, is_cloned: accepted == Format::Clones }
    }

    /// Sends a point for each of these snapshots. For `None`, `state` says how the volume is used.
    pub(crate) async fn send(
        &mut self,
        ctx: &Context,
        parts: &[Option<String>],
        state: fn(Volume) -> Source,
        to: &Sink,
    ) -> Result<()> {
        let LocalVolume { volume, users, .. } = &self.source;
        let writer = users.first().copied().filter(|_| users.len() == 1);

        for (number, part) in (1..).zip(parts) {
            let source = match part {
                Some(snapshot) => Source::Snapshot(volume.clone(), snapshot.clone()),
                None => state(volume.clone()),
            };
            let is_last = number == parts.len() && !matches!(source, Source::Ahead(_));
            let users = if source.is_in_use() { &users[..] } else { &[] };

            let capture = Box::pin(self.series.next(source, is_last)).await.map_err(host_error)?;
            let round = Round { ctx, users, receiver: to };
            round.run(&mut [Track { capture, writer }]).boxed().await?;
            to.send(Frame::Complete).await?;
        }
        Ok(())
    }

    /// Sends the only stream of a transfer, and ends it. Running instances are only paused for their last changes.
    pub(in crate::data) async fn send_once(
        mut self,
        ctx: &Context,
        parts: &[Option<String>],
        to: &Sink,
    ) -> Result<()> {
        let may_change = self.source.may_change(ctx, parts);
        let state = if may_change { Source::Volume } else { Source::Stopped };
        let locks = Vec::from_iter(may_change.then(|| data_lock(self.source.id)));

        let steps = async |_: &mut Job| self.send(ctx, parts, state, to).boxed().await;
        let sent = ctx.jobs.run(ctx, "Reading volume", locks, steps).boxed().await;

        if sent.is_ok() && self.is_cloned {
            to.closed().await;
        }
        sent.and(self.delete(ctx).boxed().await)
    }

    /// Deletes the points on this member.
    pub(crate) async fn delete(self, ctx: &Context) -> Result<()> {
        for &id in &self.source.users {
            tracking::forget_unused(ctx, id).await;
        }
        self.series.delete().await.map_err(host_error)
    }
}

/// Reads the description of the files that the receiver of a stream already has.
async fn receive_description(
    ctx: &Context,
    receiver: &OtherMember,
    request: &DataRequest,
) -> Result<Description> {
    let mut bytes = Vec::new();
    let received = streams::receive(ctx, receiver, request.id).read_to_end(&mut bytes).await;
    received.context("receive the checksums of the copy")?;

    Description::decode(&bytes).ok_or_else(|| receiver.remote.lost())
}
