//! The snapshots that follow the point of a round.

use super::super::holder::{Step, replaced};
use super::super::scope::Scope;
use super::super::sender::Sender;
use super::super::{shared, store};
use super::{Occasion, Pending, Round};
use base::id::{PointId, SnapshotId};
use host::storage::volumes::points::Source;
use lxd_member::db::tables::replicas::{PointContents, Replicated};
use lxd_member::db::tables::{snapshots, volumes as table};
use lxd_member::error::Result;
use lxd_member::jobs::Object;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

impl Round<'_> {
    /// Sends the snapshots that the holder lacks, and lets it delete those that no longer exist.
    pub(super) async fn send_snapshots(
        &self,
        scope: &Scope,
        mut held: PointContents,
    ) -> Result<()> {
        // The remaining snapshots wait for the next round, which has newer data.
        let end = Instant::now() + scope.settings.interval;
        for volume in &scope.volumes {
            let Some(index) = held.volumes.iter().position(|copy| copy.id == volume.id) else {
                continue;
            };

            while held.volumes[index].snapshots != volume.snapshots {
                let present = &held.volumes[index].snapshots;
                let next = volume.snapshots.iter().rev().find(|id| !present.contains(id)).copied();
                let is_kept = |id: &&SnapshotId| present.contains(id) || next == Some(**id);
                let kept = volume.snapshots.iter().filter(is_kept).copied().collect();

                let turn = timeout_at(end, self.wait_for(&shared::state(self.ctx).turns.first));
                let turn = if next.is_some() { turn.await } else { Ok(None) };
                if self.occasion == Occasion::Regular && (turn.is_err() || Instant::now() > end) {
                    return Ok(());
                }

                // Each snapshot has its own commit, so an interrupted round keeps those that have arrived.
                let begun = self.begin(&[scope.id()], PointId::random()).await?.pop();
                let Pending { sender, .. } = begun.ok_or_else(replaced)?;
                if let Some(next) = next {
                    let copy = &held.volumes[index];
                    self.send_snapshot(&sender, copy, volume, next, held.point).await?;
                }

                held.volumes[index].snapshots = kept;
                let commit =
                    Step::Commit { contents: held.clone(), taken: None, rest_of_group: Vec::new() };
                sender.request(commit).await?;
            }
        }
        Ok(())
    }

    /// Sends a snapshot of `volume` to its `copy`.
    async fn send_snapshot(
        &self,
        sender: &Sender<'_>,
        copy: &Replicated,
        volume: &Replicated,
        id: SnapshotId,
        base: PointId,
    ) -> Result<()> {
        let ctx = self.ctx;
        // The rounds for other holders would use the same name in the store.
        let _locked = ctx.jobs.lock([Object::named("snapshot", &id.to_string())]).await;

        let store = store(ctx, sender.instance, volume).await?;
        let before = self.snapshot_name(volume, id).await?;
        let source = Source::Snapshot(volume.name.on_host(), before.clone());
        let sent = sender.send_point(&store, source, copy, id.point(), base).await;

        // A snapshot that was renamed or deleted in the meantime may have been read in part.
        if self.snapshot_name(volume, id).await? == before { sent } else { Err(replaced()) }
    }

    /// Returns the present name of a snapshot, or an error if it was deleted or its volume has another path.
    async fn snapshot_name(&self, volume: &Replicated, id: SnapshotId) -> Result<String> {
        let read = self.ctx.db.read_local(|tx| {
            let row = table::by_id(tx, volume.id)?;
            let is_in_place =
                row.is_some_and(|row| row.pool == volume.pool && row.full_name() == volume.name);

            let all = snapshots::of::<Value>(tx, volume.id)?;
            Ok(all.into_iter().find(|snapshot| snapshot.id == id && is_in_place))
        });
        read.await?.map(|snapshot| snapshot.name).ok_or_else(replaced)
    }
}
