//! Writing the backups of one moment to a repository: one for each instance of a group, or that of a single object.
//!
//! A pool without snapshots is read twice: while its instances run, and then only for the changes while they are paused.
//! The changes of disks are copied to live copies instead, so that machines continue before restic begins.

use super::access::Access;
use super::catalog::{Entry, Position};
use super::contents::{Batch, Item, LockedBatch};
use super::manifest::{DATABASE, MANIFEST, Manifest};
use super::view::{self, Capture, Layouts, View};
use super::{PROGRESS, report, unchecked};
use base::clock;
use base::failpoint::reached;
use base::limits::BACKUP_PAUSE_MAX;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use host::restic::{NewSnapshot, Stored};
use lxd_control::cluster;
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::operations::{Metadata, Progress};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::member;
use lxd_workloads::data::{exports, pause};
use serde_json::json;
use shared_api::backups::{TRANSFER, Transfer};
use shared_api::size::Size;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use tokio::time::timeout;

/// The number of instances of a group that restic reads at once. Each process first needs time to open the repository.
const PASSES_AT_ONCE: usize = 4;

const UNFROZEN: &str =
    "The agent of a guest has not frozen its file systems, so they are as after a power failure";

/// The backups of one run.
pub(super) struct Writer<'a> {
    pub ctx: &'a Context,
    pub access: &'a Access,
    pub items: &'a [Item],
    pub is_scheduled: bool,
    pub progress: &'a Progress,
}

/// A snapshot of restic that a backup has written.
struct Pass {
    stored: Stored,
    layouts: Layouts,
}

/// The state of the second passes at the end of their pause.
enum SecondPass<'a> {
    Done(Result<Vec<Stored>>),
    /// The passes have not begun, and only read copies.
    Fixed(BoxFuture<'a, Result<Vec<Stored>>>),
    /// The passes still read files that can change.
    Late(BoxFuture<'a, Result<Vec<Stored>>>),
}

impl<'a> SecondPass<'a> {
    /// Runs the passes for the longest time that their instances may be paused.
    async fn during_pause(mut passes: BoxFuture<'a, Result<Vec<Stored>>>) -> Self {
        let in_time = timeout(BACKUP_PAUSE_MAX, &mut passes).await;
        in_time.map_or(Self::Late(passes), Self::Done)
    }
}

impl Writer<'_> {
    /// Stores each object in one pass, or in two if a pool has no snapshots. `parents` has an earlier backup of each.
    pub(super) async fn write(&self, parents: &[Option<String>]) -> Result<Vec<Stored>> {
        let ctx = self.ctx;
        let LockedBatch { locked, batch } = self.lock().await?;
        for contents in &batch.0 {
            contents.flush().await?;
        }

        let mut entries = self.entries(&batch);
        let mut is_partial = false;
        let mut is_unfrozen = false;
        let views = ctx.jobs.run(ctx, "Backing up", batch.data_locks(), async |job| {
            let captures = Capture::begin_all(ctx, &batch, &[]).boxed().await?;

            is_partial = !captures.iter().all(Capture::is_fixed);
            let views = Capture::finish_all(captures).boxed();
            if is_partial {
                return views.await;
            }

            let users = batch.users();
            let freezes = pause::freeze_guests(ctx, &users).boxed().await;
            is_unfrozen = freezes.has_failed;
            pause::during(ctx, job, &users, &batch.pools(), views).await
        });
        let views = views.await?;

        // The instances can be stopped, moved and deleted during the upload.
        drop(locked);

        // A first pass is tagged as partial, so a crash before the second one leaves no inconsistent backup.
        entries.iter_mut().for_each(|entry| entry.is_partial = is_partial);
        let passes = self.store_all(views, &entries, &batch, parents).await?;
        let mut all = match is_partial {
            true => self.complete(passes, &mut is_unfrozen).boxed().await?,
            false => passes.into_iter().map(|pass| pass.stored).collect(),
        };

        if is_unfrozen {
            all.iter_mut().for_each(|stored| stored.problems.push(UNFROZEN.to_owned()));
        }
        Ok(all)
    }

    /// Reads the changes since the first passes. A slow repository must not keep the instances paused and locked.
    /// `is_unfrozen` is set if a guest fails to freeze.
    async fn complete(&self, first: Vec<Pass>, is_unfrozen: &mut bool) -> Result<Vec<Stored>> {
        let ctx = self.ctx;
        let LockedBatch { locked, batch } = self.lock().await?;
        let users = batch.users();
        let layouts = Vec::from_iter(first.iter().map(|pass| &pass.layouts));
        let parents = Vec::from_iter(first.iter().map(|pass| Some(pass.stored.id.clone())));

        let second = ctx.jobs.run(ctx, "Backing up", batch.data_locks(), async |job| {
            let captures = Capture::begin_all(ctx, &batch, &layouts).boxed().await?;

            let step = self.begin_second_pass(captures, &batch, &parents).boxed();
            let freezes = pause::freeze_guests(ctx, &users).boxed().await;
            *is_unfrozen = freezes.has_failed;
            pause::during(ctx, job, &users, &batch.pools(), step).await
        });
        let passes = match second.await? {
            SecondPass::Done(stored) => return stored,
            SecondPass::Fixed(passes) => {
                drop(locked);
                return passes.await;
            }
            SecondPass::Late(passes) => passes,
        };

        let is_running = || users.iter().any(|id| ctx.runtime().is_running(*id));
        // Stopped instances stay locked, so that their backup has no flaw.
        let was_running = is_running();
        let _locked = (!was_running).then_some(locked);
        finish_late(passes, || was_running || is_running()).await
    }

    /// Takes the views during the pause, and stores them for a limited time if they need the pause for that.
    async fn begin_second_pass<'a>(
        &'a self,
        captures: Vec<Capture<'a>>,
        batch: &'a Batch,
        parents: &'a [Option<String>],
    ) -> Result<SecondPass<'a>> {
        let is_fixed = captures.iter().all(Capture::is_fixed);
        let views = Capture::finish_all(captures).await?;

        let passes = async move {
            let passes = self.store_all(views, &self.entries(batch), batch, parents).await?;
            Ok(passes.into_iter().map(|pass| pass.stored).collect())
        };
        let passes = passes.boxed();
        if is_fixed {
            return Ok(SecondPass::Fixed(passes));
        }

        Ok(SecondPass::during_pause(passes).await)
    }

    /// Locks and describes the objects, unless the operation is cancelled first.
    async fn lock(&self) -> Result<LockedBatch> {
        report(self.progress, "Taking a snapshot");
        self.progress.unless_cancelled(Batch::read(self.ctx, self.items).boxed()).await?
    }

    /// Describes the backups of a batch, which all have the present time.
    fn entries(&self, batch: &Batch) -> Vec<Entry> {
        let now = clock::now();
        let count = self.items.len();

        let mut entries = Vec::new();
        for (index, (item, contents)) in self.items.iter().zip(&batch.0).enumerate() {
            entries.push(Entry {
                mounts: contents.mounts.clone(),
                project_id: contents.project,
                policy: contents.policy.clone(),
                run: self.access.run_name().to_owned(),
                needs_notice: true,
                position: (count > 1).then_some(Position { index, count }),
                ..item.entry(self.ctx, self.is_scheduled, now)
            });
        }
        entries
    }

    /// Stores the views of a batch. A failure ends no other pass, because each deletes its view.
    async fn store_all(
        &self,
        views: Vec<View>,
        entries: &[Entry],
        batch: &Batch,
        parents: &[Option<String>],
    ) -> Result<Vec<Pass>> {
        let mut passes = Vec::new();
        for (index, view) in views.into_iter().enumerate() {
            let parent = parents[index].as_deref();
            passes
                .push(self.store(view, &entries[index], &batch.0[index].manifest, parent).boxed());
        }

        let all: Vec<_> = stream::iter(passes).buffered(PASSES_AT_ONCE).collect().boxed().await;
        all.into_iter().collect()
    }

    /// Stores a view, and deletes it.
    async fn store(
        &self,
        view: View,
        entry: &Entry,
        manifest: &Manifest,
        parent: Option<&str>,
    ) -> Result<Pass> {
        reached("backup: captured");
        let ctx = self.ctx;
        let stored = async {
            let trees = view.trees().await?;
            let directory = exports::unfinished(ctx)?;
            let files = directory.path();
            let text = serde_json::to_vec_pretty(manifest);
            fs::set_permissions(files, Permissions::from_mode(0o700))
                .and_then(|()| fs::write(files.join(MANIFEST), text?))
                .context("describe the backup")?;

            if matches!(self.items, [Item::Database]) && member::is_clustered(ctx) {
                cluster::write_backup(ctx, &files.join(DATABASE)).await?;
            }

            // The mark follows the copy of the database, which would otherwise describe itself as unchecked.
            if !entry.is_partial {
                unchecked::mark(ctx, self.access, &entry.run).await?;
            }

            let tags = &entry.tags();
            let new =
                NewSnapshot { trees: &trees, files, tags, parent, time: entry.backup.created_at };
            let stored = self.access.repository.store(new, |transfer| self.show(transfer));
            let stored = stored.await.map_err(|error| self.access.error(&error))?;
            Ok(Pass { stored, layouts: view::layouts(trees) })
        };
        let stored = stored.boxed().await;

        if let Err(error) = view.delete().await {
            tracing::warn!("A temporary snapshot remains until the next start: {}", error.chain());
        }
        stored
    }

    /// Reports the progress of the upload in the metadata of the operation.
    fn show(&self, transfer: Transfer) {
        let size = |bytes| Size::from_bytes(bytes).unwrap_or(Size::MAX).rounded(1);
        let text = format!("{} of {}", size(transfer.done), size(transfer.total));

        let values = [(PROGRESS, text.into()), (TRANSFER, json!(transfer))];
        let values = values.map(|(key, value)| (key.to_owned(), value));
        self.progress.update_metadata(Metadata::from_iter(values));
    }
}

/// Completes the passes that have outlasted their pause. They have a flaw if an instance has run in the meantime.
async fn finish_late(
    passes: BoxFuture<'_, Result<Vec<Stored>>>,
    has_run: impl FnOnce() -> bool,
) -> Result<Vec<Stored>> {
    let mut all = passes.await?;

    if has_run() {
        let seconds = BACKUP_PAUSE_MAX.as_secs();
        let problem = format!(
            "The files are not from one moment, because their changes took more than {seconds} seconds to read"
        );
        all.iter_mut().for_each(|stored| stored.problems.push(problem.clone()));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use tokio::sync::oneshot;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_slow_pass_ends_its_pause_and_gives_running_instances_a_flaw() {
        let stored = Stored { id: "ab".into(), problems: Vec::new(), sizes: BTreeMap::new() };
        for has_run in [true, false] {
            let (finish, finished) = oneshot::channel();
            let passes = async { finished.await.unwrap() };

            let began = Instant::now();
            let SecondPass::Late(rest) = SecondPass::during_pause(passes.boxed()).await else {
                panic!("the passes have not ended");
            };
            assert_eq!(began.elapsed().as_secs(), 60);

            finish.send(Ok(vec![stored.clone(); 2])).unwrap();
            let all = finish_late(rest, || has_run).await.unwrap();
            let is_flawed =
                |stored: &Stored| stored.problems.concat().contains("not from one moment");
            assert_eq!(Vec::from_iter(all.iter().map(is_flawed)), [has_run; 2]);
        }
    }
}
