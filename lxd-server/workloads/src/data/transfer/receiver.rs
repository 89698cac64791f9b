//! The side of a transfer that requests the data and stores it.

use super::frames::{self, Frames};
use super::{DataRequest, PrecedingFields, Purpose, reporter, sender};
use crate::data::reading::LocalVolume;
use base::id::{TemporaryId, VolumeId};
use base::limits;
use futures::FutureExt;
use host::storage::Pool;
use host::storage::volumes::Claim;
use host::storage::volumes::points::{self, Description, Format, Staging};
use lxd_member::context::Context;
use lxd_member::db::tables::objects::POOLS;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::operations::Progress;
use lxd_member::peers::bandwidth::{self, Data};
use lxd_member::peers::lookup::OtherMember;
use lxd_member::peers::streams;
use lxd_resources::model::errors::host_error;
use lxd_resources::pools::no_pool;
use shared_api::config::pool;
use shared_api::paths;
use std::io::Cursor;
use std::slice;
use std::time::{Duration, Instant};
use tokio_util::io::InspectReader;

/// The data that a new volume receives.
pub(in crate::data) struct Fetch<'a> {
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
    pub names: Vec<Option<String>>,
    pub purpose: Purpose,
    pub progress: Option<&'a Progress>,
}

/// A claimed volume with the data that it receives. An existing volume only receives snapshots, without the data that it
/// already has.
pub(crate) struct Delivery<'a> {
    pub(in crate::data) data: Fetch<'a>,
    pub(in crate::data) pool: &'a Pool,
    pub(in crate::data) claim: &'a Claim,
}

/// A delivery that has begun.
struct Incoming<'a> {
    delivery: Delivery<'a>,
    staging: Staging<'a>,
    /// The streams that have arrived.
    rounds: u32,
}

/// Creates volumes with their snapshots. The last round of each follows the earlier rounds of all, because the owner
/// stops the instances of a move for it.
pub(crate) async fn fetch_together(ctx: &Context, deliveries: Vec<Delivery<'_>>) -> Result<()> {
    let mut all = Vec::new();
    for delivery in deliveries {
        let Delivery { data, pool, claim } = &delivery;
        if delivery.is_copy_of_driver() {
            let (source, _) = LocalVolume::find(ctx, data.volume, &data.parts).await?;
            let parts = data.parts.iter().zip(&data.names);
            source.copy(ctx, pool, claim, data.purpose, parts).await?;
        } else {
            let staging = Staging::new(pool, claim, &data.names).map_err(host_error)?;
            all.push(Incoming { delivery, staging, rounds: 0 });
        }
    }

    let received = async {
        for incoming in &mut all {
            incoming.catch_up(ctx).await?;
        }
        for incoming in &mut all {
            incoming.finish(ctx).await?;
        }
        Ok(())
    };
    let mut received: Result<()> = Box::pin(received).await;

    for incoming in all {
        received = received.and(incoming.staging.delete().await.map_err(host_error));
    }
    received
}

/// Creates a claimed volume with the contents of an ISO volume, or of its copy on `sender`.
pub(crate) async fn fetch_iso(
    ctx: &Context,
    iso: &Volume,
    sender: &OtherMember,
    pool: &Pool,
    claim: &Claim,
) -> Result<()> {
    let data = Fetch {
        volume: iso.id,
        project: &iso.project,
        pool: &iso.pool,
        owner: Some(sender),
        parts: vec![None],
        names: vec![None],
        purpose: Purpose::Copy { live: false },
        progress: None,
    };
    fetch_together(ctx, vec![Delivery { data, pool, claim }]).await
}

impl Delivery<'_> {
    /// Returns whether the pool itself copies the data, so that none travels.
    fn is_copy_of_driver(&self) -> bool {
        let Self { data, pool, claim } = self;
        let is_same_pool = data.owner.is_none() && data.pool == pool.name.as_str();

        // The changes of linked files cost less than the copy of a directory.
        is_same_pool
            && !matches!(data.purpose, Purpose::Precopy { .. })
            && !points::links_files(pool, claim)
    }

    /// Returns whether the data is in images that this member can clone.
    fn has_clones(&self) -> bool {
        self.pool.capabilities().clones_across_members && self.data.pool == self.pool.name.as_str()
    }
}

impl Incoming<'_> {
    /// Receives rounds of a running instance until one is short, or until they no longer become shorter.
    async fn catch_up(&mut self, ctx: &Context) -> Result<()> {
        let is_running = matches!(self.delivery.data.purpose, Purpose::Precopy { .. });
        let mut previous = Duration::MAX;

        while is_running && self.rounds + 1 < limits::PRECOPY_ROUNDS_MAX {
            let started = Instant::now();
            self.receive(ctx).boxed().await?;

            let took = started.elapsed();
            // Clones take the same time in every round.
            if self.delivery.has_clones()
                || took < limits::PRECOPY_ROUND_GOAL
                || took > previous / 4 * 3
            {
                break;
            }
            previous = took;
        }
        Ok(())
    }

    /// Receives the last round, and activates its point.
    async fn finish(&mut self, ctx: &Context) -> Result<()> {
        if let Purpose::Precopy { is_last, .. } = &mut self.delivery.data.purpose {
            *is_last = true;
        }

        self.receive(ctx).boxed().await?;
        Box::pin(self.staging.activate()).await.map_err(host_error)
    }

    /// Stages the next stream. Only the first one has the snapshots.
    async fn receive(&mut self, ctx: &Context) -> Result<()> {
        let (format, present) = self.choose_format().await?;
        let data = &mut self.delivery.data;
        let from = data.request(ctx, format, present).await?;

        let mut bytes = 0;
        let from = InspectReader::new(from, |chunk| bytes += chunk.len());
        let mut frames = Frames::new(frames::decode(from));

        let staged = frames.stage(slice::from_mut(&mut self.staging), data.parts.len()).await;
        staged.map_err(|error| match frames.failure() {
            Some(reason) => data.failure(reason),
            None => host_error(error),
        })?;
        drop(frames);

        self.rounds += 1;
        data.parts = vec![None];
        if let Purpose::Precopy { .. } = data.purpose {
            tracing::info!(
                pool = data.pool,
                round = self.rounds,
                bytes,
                "Received a round of a move"
            );
        }
        Ok(())
    }

    /// Returns the best format, and the description of the files that an existing volume already has.
    async fn choose_format(&mut self) -> Result<(Format, Description)> {
        let Delivery { pool, claim, .. } = self.delivery;
        if self.delivery.has_clones() {
            return Ok((Format::Clones, Description::default()));
        }
        if !claim.volume_name().path(&pool.path()).exists() {
            return Ok((self.staging.best_format(), Description::default()));
        }

        let present = Box::pin(self.staging.describe()).await.map_err(host_error)?;
        Ok((Format::Files, present))
    }
}

impl Fetch<'_> {
    /// Requests the data as a new stream.
    async fn request(&self, ctx: &Context, format: Format, present: Description) -> Result<Data> {
        let source = ctx.db.read_local(|tx| POOLS.by_name(tx, self.pool)).await?;
        let source = source.ok_or_else(no_pool)?;
        let is_compressed =
            self.owner.is_some() && pool::is_compressed(&source.kind, &source.config);

        let id = TemporaryId::random();
        let request = DataRequest {
            id,
            receiver: ctx.node.id(),
            parts: self.parts.clone(),
            format,
            purpose: self.purpose,
            is_compressed,
            project: self.project.to_owned(),
            has_base: !present.is_empty(),
            preceding: PrecedingFields { has_frames: true, fetches_backups: true },
        };

        let mut data: Data = match self.owner {
            None => sender::open(ctx, self.volume, request, present, None).await?,
            Some(owner) => {
                if request.has_base {
                    streams::offer(ctx, owner.clone(), id, Cursor::new(present.encode()));
                }
                let path = paths::internal_instance_data(self.volume.get());
                owner.remote.work(&path, &request).await?;
                Box::new(streams::receive(ctx, owner, id))
            }
        };

        // An instance is down during the last round of its move.
        if let Some(rate) = pool::bandwidth(&source.config)
            && !matches!(self.purpose, Purpose::Precopy { is_last: true, .. })
        {
            data = bandwidth::limit(data, rate);
        }
        if is_compressed {
            data = bandwidth::decompress(data);
        }
        if let Some(progress) = self.progress {
            data = Box::new(InspectReader::new(data, reporter(progress.clone())));
        }
        Ok(data)
    }

    /// Returns the error for a stream that its sender has ended for this reason.
    fn failure(&self, reason: &str) -> Error {
        let error = Error::invalid(reason);
        let Some(OtherMember { name, .. }) = self.owner else { return error };
        error.prefix(format_args!("Member \"{name}\" has failed to send the data"))
    }
}
