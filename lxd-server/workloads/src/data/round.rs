//! One round: volumes are captured at one moment, and sent to a receiver as the changes since their bases.
//!
//! The receiver is the holder of a replica, or the pool, member or cluster that gets a move, a copy or a refresh.

use super::file_leases::FileLeases;
use super::pause;
use super::tracking::{self, Tracked};
use base::clock;
use base::id::InstanceId;
use futures::future::{self, BoxFuture, FutureExt};
use host::storage::Pool;
use host::storage::volumes::points::Capture;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::jobs::{Job, Locked, Object};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::host_parts::OnHost;
use tokio::sync::SemaphorePermit;

/// The place to which a round sends its sections.
pub(crate) trait Receiver: Sync {
    /// Takes the next section of the track with this index, by a call of [`Capture::send`].
    fn take<'a>(&'a self, track: usize, capture: &'a mut Capture) -> BoxFuture<'a, Result<()>>;

    /// Waits until the round may take a step, or returns an error if the round is no longer wanted.
    fn admit(&self, _: Step) -> BoxFuture<'_, Result<Turn<'_>>> {
        future::ok(Turn::default()).boxed()
    }
}

/// A step of a round that a receiver can delay or reject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Sections are sent.
    Send,
    /// The volumes are captured, for which their users may be paused.
    Fix,
    /// The directories that the pause has skipped are checked.
    Confirm,
    /// One of these has changed, so the volumes are read again.
    Reopen,
}

/// The rights that a round holds during a step.
#[derive(Default)]
pub(crate) struct Turn<'a> {
    pub _permit: Option<SemaphorePermit<'a>>,
    pub _locks: Vec<Locked>,
}

/// A volume or snapshot in a round.
pub(crate) struct Track<'a> {
    pub capture: &'a mut Capture,
    /// The only instance that writes to it. A machine reports its changed blocks.
    pub writer: Option<InstanceId>,
}

/// A round for volumes that only `users` can change. It must not be dropped, because it may have paused them.
pub(crate) struct Round<'a> {
    pub ctx: &'a Context,
    pub users: &'a [InstanceId],
    pub receiver: &'a dyn Receiver,
}

/// Returns the lock that a round holds while it pauses an instance, which clients still see as running.
pub(crate) fn pause_lock(id: InstanceId) -> Object {
    Object::named("pause of instance", &id.to_string())
}

impl Round<'_> {
    /// Sends all tracks, and returns a time just before their moment.
    pub(crate) async fn run(&self, tracks: &mut [Track<'_>]) -> Result<Timestamp> {
        let Self { ctx, users, receiver } = *self;

        // The live passes would wait for one lease after the other, and keep their turn meanwhile.
        let live = tracks.iter().filter(|track| track.capture.is_live());
        let pools = Vec::from_iter(live.map(|track| track.capture.pool().clone()));
        let mut leases = FileLeases::new(ctx, users, &pools);
        leases.recall().await?;

        let turn = receiver.admit(Step::Send).await?;
        self.send_live(tracks).await?;

        // A second pause has to capture all volumes again, which drivers that copy them cannot do.
        let is_running = users.iter().any(|id| ctx.runtime().is_running(*id));
        if is_running && pools.len() == tracks.len() {
            for track in &mut *tracks {
                track.capture.skip_quiet().await.map_err(host_error)?;
            }
        }

        // Another job can lock an instance for a long time.
        drop(turn);
        loop {
            let taken = self.fix(&pools, tracks).boxed().await?;
            let is_complete = self.confirm(tracks).await?;

            let _turn = receiver.admit(Step::Send).await?;
            for (index, Track { capture, .. }) in tracks.iter_mut().enumerate() {
                while capture.is_fixed() {
                    receiver.take(index, capture).await?;
                }
            }
            if is_complete {
                return Ok(taken);
            }

            // The second pause skips nothing, so it is the last.
            receiver.admit(Step::Reopen).await?;
            tracks.iter_mut().for_each(|track| track.capture.reopen());
            self.send_live(tracks).await?;
        }
    }

    /// Sends the passes that precede the pause.
    async fn send_live(&self, tracks: &mut [Track<'_>]) -> Result<()> {
        for (index, Track { capture, writer }) in tracks.iter_mut().enumerate() {
            while capture.wants_live_pass() {
                if let Some(tracked) = Tracked::begin(self.ctx, *writer, capture).await {
                    tracked.report(capture).await;
                }
                self.receiver.take(index, capture).await?;
            }
        }
        Ok(())
    }

    /// Captures all tracks at one moment. The users are paused if there are several, or if a pool needs that.
    async fn fix(&self, live: &[Pool], tracks: &mut [Track<'_>]) -> Result<Timestamp> {
        let Self { ctx, users, receiver } = *self;
        let _turn = receiver.admit(Step::Fix).await?;

        let mut tracked = Vec::new();
        for Track { capture, writer } in &mut *tracks {
            capture.prepare().await.map_err(host_error)?;
            tracked.push(Tracked::begin(ctx, *writer, capture).await);
        }

        let needs_pause =
            tracks.len() > 1 || tracks.iter().any(|track| track.capture.needs_pause());
        let paused = if needs_pause { users } else { &[] };
        let temporary = paused.iter().copied().filter(|id| !pause::is_indefinite(ctx, *id));
        let locks = Vec::from_iter(temporary.map(pause_lock));

        let fixed = async {
            let taken = clock::now();
            for (track, tracked) in tracks.iter_mut().zip(tracked) {
                tracking::fix(track.capture, tracked).await?;
            }
            Ok(taken)
        };
        let steps = async |job: &mut Job| pause::during(ctx, job, paused, live, fixed).await;
        ctx.jobs.run(ctx, "Reading instance", locks, steps).await
    }

    /// Returns whether the last sections of all tracks complete the point.
    async fn confirm(&self, tracks: &mut [Track<'_>]) -> Result<bool> {
        for Track { capture, .. } in tracks {
            if !capture.is_live() {
                continue;
            }

            let _turn = self.receiver.admit(Step::Confirm).await?;
            if !capture.confirm().await.map_err(host_error)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
