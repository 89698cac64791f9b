//! Copying the data of instances while they still run, so that they only stop for their last changes.
//!
//! The receiver requests one round after another, because it knows when the previous one is on disk. The job of the move
//! serves these requests, so no instance is ever paused or stopped for a move that has already ended.

use super::restart::stop_group;
use crate::data::moves::Handover;
use crate::data::reading::LocalVolume;
use crate::data::shared;
use crate::data::transfer::precopy::Request;
use crate::data::transfer::{DataRequest, Outgoing, Purpose, Sink};
use base::failpoint::reached;
use base::id::{MoveId, VolumeId};
use futures::FutureExt;
use host::storage::volumes::points::{Description, Source};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_resources::model::placement::Together;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The owner's side of a move.
pub(super) struct Sender<'a> {
    pub(super) ctx: &'a Context,
    pub(super) group: &'a Together,
    /// Cancelled when the instances stop for the last round.
    pub(super) stopped: &'a CancellationToken,
}

impl Sender<'_> {
    /// Serves the requests for the moves with these ids until `moved` has ended, and returns its result.
    pub(super) async fn serve(
        self,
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
            let mut volumes = HashMap::new();
            let mut served = Ok(());
            while let Some(Some(request)) = ended.run_until_cancelled(requests.recv()).await {
                let Request { volume, data, to } = request;
                let to = to.until(ended.clone());

                // After an error the stream is incomplete, and the receiver gives up.
                if served.is_ok() {
                    served = self.send(volumes.entry(volume), &data, &to).boxed().await;
                }
            }
            for outgoing in volumes.into_values() {
                served = served.and(outgoing.delete(ctx).boxed().await);
            }
            served
        };

        let (moved, served) = tokio::join!(moved, served);
        shared::state(ctx).precopies.lock().retain(|id, _| !ids.contains(id));
        // The receiver does not know why data is missing.
        moved.map_err(|error| served.err().unwrap_or(error))
    }

    async fn send(
        &self,
        volume: Entry<'_, VolumeId, Outgoing>,
        request: &DataRequest,
        to: &Sink,
    ) -> Result<()> {
        let ctx = self.ctx;
        let (source, pool) = LocalVolume::find(ctx, *volume.key(), &request.parts).await?;
        let begin = || Outgoing::new(source, &pool, request.format, Description::default());
        let outgoing = volume.or_insert_with(begin);

        let is_last = matches!(request.purpose, Purpose::Precopy { is_last: true, .. });
        if is_last {
            reached("move: copied");
            self.stopped.cancel();
            stop_group(ctx, self.group).await?;
            reached("move: stopped");
        }

        let state = if is_last { Source::Stopped } else { Source::Ahead };
        match outgoing.send(ctx, &request.parts, state, to).await {
            // The receiver has given up, and reports its reason.
            Err(_) if to.is_closed() => Ok(()),
            sent => sent,
        }
    }
}
