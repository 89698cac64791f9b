//! The rounds in which the receiver of a move requests the data of a running instance.

use super::moves::cancelled;
use super::original::Delivery;
use super::transfer::{DataRequest, Fetch, Purpose};
use base::id::{MoveId, TemporaryId, VolumeId};
use base::limits;
use host::storage::volumes::{Base, Format, Incoming};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::errors::host_error;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio_util::io::InspectReader;

/// A request for a round.
pub struct Request {
    /// The volume of an instance, or one that moves with it.
    pub volume: VolumeId,
    pub data: DataRequest,
    /// The stream for the data.
    pub to: DuplexStream,
}

/// The running instances that are leaving their place on this member, by the id of the move.
#[derive(Default)]
pub struct Precopies(Mutex<HashMap<MoveId, mpsc::Sender<Request>>>);

impl Precopies {
    /// Passes a request to the job of a move.
    pub fn request(&self, id: MoveId, request: Request) -> Result<()> {
        let passed = self.lock().get(&id).and_then(|job| job.try_send(request).ok());
        passed.ok_or_else(cancelled)
    }

    pub fn lock(&self) -> MutexGuard<'_, HashMap<MoveId, mpsc::Sender<Request>>> {
        self.0.lock()
    }
}

/// The receiver's side of the rounds for one volume.
struct Rounds<'a> {
    data: Fetch<'a>,
    format: Format,
    incoming: Incoming<'a>,
    /// The rounds that have arrived.
    count: u32,
}

/// Creates volumes with the data of running instances. The last round of each follows the earlier rounds of all, because
/// the owner stops the instances for it.
pub(super) async fn fetch(ctx: &Context, deliveries: Vec<Delivery<'_>>) -> Result<()> {
    let mut all = Vec::new();
    for delivery in deliveries {
        all.push(Rounds::new(ctx, delivery).await?);
    }

    let received = async {
        for rounds in &mut all {
            rounds.catch_up(ctx).await?;
        }
        for rounds in &mut all {
            rounds.finish(ctx).await?;
        }
        Ok(())
    };
    let mut received: Result<()> = Box::pin(received).await;

    for rounds in all {
        received = received.and(rounds.incoming.delete().await.map_err(host_error));
    }
    received
}

impl<'a> Rounds<'a> {
    async fn new(ctx: &Context, Delivery { data, pool, claim }: Delivery<'a>) -> Result<Self> {
        let is_same_pool = data.owner.is_none() && data.pool == pool.name.as_str();
        let format = match data.format(ctx, pool).await? {
            Format::Clones => Format::Clones,
            // A received subvolume gets the name of the sent one, so both cannot be in one pool.
            Format::Changes if !is_same_pool => Format::Changes,
            _ => Format::Files,
        };

        let incoming = Incoming::new(pool, claim, format).map_err(host_error)?;
        Ok(Self { data, format, incoming, count: 0 })
    }

    /// Receives rounds until one is short, or until they no longer become shorter.
    async fn catch_up(&mut self, ctx: &Context) -> Result<()> {
        let mut previous = Duration::MAX;
        while self.count + 1 < limits::PRECOPY_ROUNDS_MAX {
            let started = Instant::now();
            self.receive(ctx).await?;

            let took = started.elapsed();
            // Clones take the same time in every round.
            if self.format == Format::Clones
                || took < limits::PRECOPY_ROUND_GOAL
                || took > previous / 4 * 3
            {
                break;
            }
            previous = took;
        }
        Ok(())
    }

    /// Receives the last round.
    async fn finish(&mut self, ctx: &Context) -> Result<()> {
        if let Purpose::Precopy { is_last, .. } = &mut self.data.purpose {
            *is_last = true;
        }
        self.receive(ctx).await
    }

    async fn receive(&mut self, ctx: &Context) -> Result<()> {
        let Self { data, format, incoming, count } = self;
        let stream = TemporaryId::random();
        let from = data.open(ctx, stream, *format, Base::default()).await?;
        let mut bytes = 0;
        let from = InspectReader::new(from, |chunk| bytes += chunk.len());

        // The sender's copies are named after the stream, and can be in the same pool.
        let copies = if *format == Format::Changes { stream } else { TemporaryId::random() };
        match *count {
            0 => Box::pin(incoming.receive(&data.names, copies, from)).await.map_err(host_error)?,
            _ => Box::pin(incoming.update(copies, from)).await.map_err(host_error)?,
        }

        *count += 1;
        data.parts = vec![None];
        tracing::info!(pool = data.pool, round = *count, bytes, "Received a round of a move");
        Ok(())
    }
}
