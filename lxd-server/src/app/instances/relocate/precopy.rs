//! Copying the data of an instance while it still runs, so that it only stops for its last changes.
//!
//! The receiver requests one round after another, because it knows when the previous one is on disk. The job of the move
//! serves these requests, so the instance is never paused or stopped for a move that has already ended.

use crate::app::everywhere::host_error;
use crate::app::instances::transfer::{DataRequest, Fetch, Purpose, Source};
use crate::app::instances::{pause, state};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::failpoint::reached;
use crate::host::storage::volumes::{self, Checksums, Claim, Format, Incoming, Round, Sent};
use crate::host::storage::{self, Pool};
use crate::jobs::Job;
use crate::limits;
use base::id::{InstanceId, MoveId, TemporaryId};
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// A request for a round, and the stream for its data.
type Request = (DataRequest, DuplexStream);

/// The running instances that are leaving their place on this member, by the id of the move.
#[derive(Default)]
pub struct Precopies(Mutex<HashMap<MoveId, mpsc::Sender<Request>>>);

impl Precopies {
    /// Passes a request to the job of a move.
    pub(in crate::app::instances) fn request(&self, id: MoveId, request: Request) -> Result<()> {
        let passed = self.lock().get(&id).and_then(|job| job.try_send(request).ok());
        passed.ok_or_else(|| Error::conflict("The move was cancelled"))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<MoveId, mpsc::Sender<Request>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The owner's side of a move.
pub(super) struct Sender<'a> {
    pub(super) ctx: &'a Context,
    pub(super) job: &'a mut Job,
    pub(super) instance: InstanceId,
    /// Cancelled when the instance stops for the last round.
    pub(super) stopped: &'a CancellationToken,
}

impl Sender<'_> {
    /// Serves the requests for the move with this id until `moved` has ended, and returns its result.
    pub(super) async fn serve(
        mut self,
        id: MoveId,
        moved: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let (ctx, ended) = (self.ctx, CancellationToken::new());
        let (sender, mut requests) = mpsc::channel(1);
        ctx.state::<Precopies>().lock().insert(id, sender);
        let moved = async {
            let _ended = ended.drop_guard_ref();
            moved.await
        };
        let served = async {
            let (mut sent, mut served) = (Sent::default(), Ok(()));
            while let Some(Some(request)) = ended.run_until_cancelled(requests.recv()).await {
                // After an error the stream is incomplete, and the receiver gives up.
                if served.is_ok() {
                    served = self.send(&mut sent, request, &ended).await;
                }
            }
            served.and(sent.delete().await.map_err(host))
        };
        let (moved, served) = tokio::join!(moved, served);
        ctx.state::<Precopies>().lock().remove(&id);
        // The receiver does not know why data is missing.
        moved.map_err(|error| served.err().unwrap_or(error))
    }

    async fn send(
        &mut self,
        sent: &mut Sent,
        (request, to): Request,
        ended: &CancellationToken,
    ) -> Result<()> {
        let (ctx, id) = (self.ctx, self.instance);
        let (source, pool) = Source::find(ctx, id.volume(), &request.parts).await?;
        let round = match request.purpose {
            Purpose::Precopy { is_last: true, .. } => {
                reached("move: copied");
                self.stopped.cancel();
                state::stop_in_time(ctx, id).await?;
                ctx.files.close(id).await;
                reached("move: stopped");
                Round::Last
            }
            _ => Round::begin(&pool).await.map_err(host)?,
        };
        let prepare = async {
            volumes::prepare(&pool, &source.volume, &request.parts, request.id).await.map_err(host)
        };
        // The pause lets writes in progress finish.
        let outgoing = pause::during(ctx, self.job, &[id], prepare).await?;
        sent.push(outgoing).await.map_err(host)?;
        match ended.run_until_cancelled(sent.send(round, request.format, to)).await {
            // The receiver has given up, and reports its reason.
            None | Some(Err(storage::Error::Interrupted)) => Ok(()),
            Some(done) => done.map_err(host),
        }
    }
}

/// Creates a volume with the data of a running instance, which its owner stops for the last round of the move `id`.
pub(super) async fn fetch(
    ctx: &Context,
    id: MoveId,
    mut data: Fetch<'_>,
    (pool, claim): (&Pool, &Claim),
) -> Result<()> {
    let format = match data.format(ctx, pool).await? {
        format @ (Format::Changes | Format::Clones) => format,
        Format::Subvolumes | Format::Tar | Format::Patches => Format::Tar,
    };
    if let (Format::Tar, [snapshots @ .., _]) = (format, data.names)
        && snapshots.len() > 1
    {
        // In a stream of their own, their common data is only sent once.
        let (parts, purpose) = (snapshots.to_vec(), Purpose::Move(id));
        Fetch { parts, names: snapshots, purpose, ..data }.into_volume(ctx, pool, claim).await?;
        (data.parts, data.names) = (vec![None], &[None]);
    }
    let mut incoming = Incoming::new(pool, claim, format).map_err(host)?;
    let received = async {
        let (mut previous, mut is_last) = (Duration::MAX, false);
        for round in 1..=limits::PRECOPY_ROUNDS_MAX {
            is_last |= round == limits::PRECOPY_ROUNDS_MAX;
            data.purpose = Purpose::Precopy { id, is_last };
            let (started, stream) = (Instant::now(), TemporaryId::random());
            let from = data.open(ctx, stream, format, Checksums::default()).await?;
            match round {
                1 => incoming.receive(data.names, stream, from).await.map_err(host)?,
                _ => incoming.update(stream, from).await.map_err(host)?,
            }
            if is_last {
                break;
            }
            let took = started.elapsed();
            // Clones take the same time in every round.
            is_last = format == Format::Clones
                || took < limits::PRECOPY_ROUND_GOAL
                || took > previous / 4 * 3;
            (previous, data.parts) = (took, vec![None]);
        }
        Ok(())
    };
    let received = received.await;
    received.and(incoming.delete().await.map_err(host))
}

fn host(error: storage::Error) -> Error {
    host_error(&error)
}
