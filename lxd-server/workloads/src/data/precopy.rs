//! The rounds in which the receiver of a move requests the data of a running instance.

use super::moves::cancelled;
use super::transfer::{DataRequest, Fetch, Purpose};
use base::id::{MoveId, TemporaryId, VolumeId};
use base::limits;
use futures::future::BoxFuture;
use host::storage::volumes::{Base, Claim, Format, Incoming};
use host::storage::{self, Pool};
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
    /// The volume of the instance, or one that moves with it.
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

/// Creates a volume with the data of a running instance, which its owner stops for the last round of the move `id`.
/// `others` runs before that round.
pub(super) async fn fetch(
    ctx: &Context,
    id: MoveId,
    mut data: Fetch<'_>,
    pool: &Pool,
    claim: &Claim,
    others: BoxFuture<'_, Result<()>>,
) -> Result<()> {
    let host = |error: storage::Error| host_error(&error);
    let is_same_pool = data.owner.is_none() && data.pool == pool.name.as_str();
    let format = match data.format(ctx, pool).await? {
        Format::Clones => Format::Clones,
        // A received subvolume gets the name of the sent one, so both cannot be in one pool.
        Format::Changes if !is_same_pool => Format::Changes,
        _ if data.sends_files().await => Format::Files,
        _ => Format::Tar,
    };

    if let (Format::Tar, [snapshots @ .., _]) = (format, data.names)
        && snapshots.len() > 1
    {
        // An earlier release only sends the common data of snapshots once if they have a separate stream.
        let parts = snapshots.to_vec();
        let purpose = Purpose::Move(id);
        Fetch { parts, names: snapshots, purpose, ..data }.into_volume(ctx, pool, claim).await?;
        data.parts = vec![None];
        data.names = &[None];
    }

    let mut incoming = Incoming::new(pool, claim, format).map_err(host)?;
    let received = async {
        let mut previous = Duration::MAX;
        let mut is_last = false;
        let mut others = Some(others);
        for round in 1..=limits::PRECOPY_ROUNDS_MAX {
            is_last |= round == limits::PRECOPY_ROUNDS_MAX;
            if let Some(others) = others.take_if(|_| is_last) {
                others.await?;
            }

            data.purpose = Purpose::Precopy { id, is_last };
            let started = Instant::now();
            let stream = TemporaryId::random();
            let from = data.open(ctx, stream, format, Base::default()).await?;
            let mut bytes = 0;
            let from = InspectReader::new(from, |data| bytes += data.len());

            // The sender's copies are named after the stream, and can be in the same pool.
            let copies = if format == Format::Changes { stream } else { TemporaryId::random() };
            match round {
                1 => incoming.receive(data.names, copies, from).await.map_err(host)?,
                _ => incoming.update(copies, from).await.map_err(host)?,
            }
            tracing::info!(pool = %pool.name, round, bytes, "Received a round of a move");
            if is_last {
                break;
            }

            let took = started.elapsed();
            // Clones take the same time in every round.
            is_last = format == Format::Clones
                || took < limits::PRECOPY_ROUND_GOAL
                || took > previous / 4 * 3;
            previous = took;
            data.parts = vec![None];
        }
        Ok(())
    };

    let received = received.await;
    received.and(incoming.delete().await.map_err(host))
}
