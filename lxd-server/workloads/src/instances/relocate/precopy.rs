//! Copying the data of instances while they still run, so that they only stop for their last changes.
//!
//! The receiver requests one round after another, because it knows when the previous one is on disk. The job of the move
//! serves these requests, so no instance is ever paused or stopped for a move that has already ended.

use super::restart::stop_group;
use crate::data::moves::Handover;
use crate::data::pause;
use crate::data::precopy::Request;
use crate::data::shared;
use crate::data::transfer::{LocalVolume, Purpose};
use base::failpoint::reached;
use base::id::{MoveId, VolumeId};
use host::storage;
use host::storage::volumes::{self, Round, Sent};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::jobs::Job;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::placement::Together;
use std::collections::HashMap;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The owner's side of a move.
pub(super) struct Sender<'a> {
    pub(super) ctx: &'a Context,
    pub(super) job: &'a mut Job,
    pub(super) group: &'a Together,
    /// Cancelled when the instances stop for the last round.
    pub(super) stopped: &'a CancellationToken,
}

impl Sender<'_> {
    /// Serves the requests for the moves with these ids until `moved` has ended, and returns its result.
    pub(super) async fn serve(
        mut self,
        ids: &[MoveId],
        moved: impl Future<Output = Result<Handover>>,
    ) -> Result<Handover> {
        let ctx = self.ctx;
        let ended = CancellationToken::new();
        let (sender, mut requests) = mpsc::channel(1);
        shared::state(ctx).precopies.lock().extend(ids.iter().map(|id| (*id, sender.clone())));

        let moved = async {
            let _ended = ended.drop_guard_ref();
            moved.await
        };
        let served = async {
            let mut sent = HashMap::<VolumeId, Sent>::new();
            let mut served = Ok(());
            while let Some(Some(request)) = ended.run_until_cancelled(requests.recv()).await {
                // After an error the stream is incomplete, and the receiver gives up.
                if served.is_ok() {
                    served =
                        self.send(sent.entry(request.volume).or_default(), request, &ended).await;
                }
            }
            for sent in sent.into_values() {
                served = served.and(sent.delete().await.map_err(host_error));
            }
            served
        };

        let (moved, served) = tokio::join!(moved, served);
        shared::state(ctx).precopies.lock().retain(|id, _| !ids.contains(id));
        // The receiver does not know why data is missing.
        moved.map_err(|error| served.err().unwrap_or(error))
    }

    async fn send(
        &mut self,
        sent: &mut Sent,
        Request { volume, data: request, to }: Request,
        ended: &CancellationToken,
    ) -> Result<()> {
        let ctx = self.ctx;
        let group = self.group;
        let (source, pool) = LocalVolume::find(ctx, volume, &request.parts).await?;
        let round = match request.purpose {
            Purpose::Precopy { is_last: true, .. } => {
                reached("move: copied");
                self.stopped.cancel();
                stop_group(ctx, group).await?;
                reached("move: stopped");
                Round::Last
            }
            _ => Round::begin(&pool, &source.volume).await.map_err(host_error)?,
        };
        let prepare = async {
            volumes::prepare(&pool, &source.volume, &request.parts, request.id)
                .await
                .map_err(host_error)
        };
        // The pause lets writes in progress finish.
        let outgoing = pause::during(ctx, self.job, &group.ids, &[], prepare).await?;
        sent.push(outgoing).await.map_err(host_error)?;
        match ended.run_until_cancelled(sent.send(round, request.format, to)).await {
            // The receiver has given up, and reports its reason.
            None | Some(Err(storage::Error::Interrupted)) => Ok(()),
            Some(done) => done.map_err(host_error),
        }
    }
}
