//! Jobs: work that changes this host and the database, in steps that can be undone. See [`Jobs`].

mod actions;
mod former;
mod job;
mod locks;
mod unfinished;

pub use actions::{Action, Finish, Outcome, StoredAction, Undo, finish, undo};
pub use former::{FormerJoin, SharedUndo};
pub use job::Job;
pub use locks::{Locked, Object};

use crate::context::Context;
use crate::db::{Local, quorum_wait};
use crate::error::Result;
use futures::FutureExt;
use job::Record;
use locks::Locks;
use std::collections::BTreeSet;
use std::sync::Arc;
use unfinished::Unfinished;

/// The jobs of this host. Clones share them.
///
/// ```text
/// ctx.jobs.run(ctx, "Creating storage pool", [rules.lock(name)], async |job| {
///     job.undo(&Delete::<Pools>::new(…)).await?; // recorded in local.db, then the step is taken
///     storage::create(&pool).await?;
///     ctx.db.write(…).await // other members see only the state of the object's row
/// })
/// ```
///
/// - **Locks.** A job locks the objects that it changes. Other jobs on these objects wait, and all others run
///   concurrently.
/// - **Failures.** If a step fails, the previous steps are undone, latest first. After a crash, this happens at the
///   next start of the daemon.
/// - **Point of no return.** [`Job::must_finish`] records an action that completes the job. From then on the job is
///   always completed, even after a crash.
/// - **Unfinished jobs.** If an undo action fails, the job stays in `local.db` and is retried after a pause, at the
///   next start, and before the next job on the same objects. That job reports the reason if the retry fails. Actions
///   are only removed from the record after they have succeeded.
/// - **Outages.** Steps wait for a lost quorum ([`quorum_wait`]). A rollback does not, because it is retried.
/// - **Cancellation** takes effect between two steps and rolls the job back ([`Job::follow`]). Steps are never
///   interrupted.
///
/// A job that records no action does not write to the disk. This module does not depend on pools or clusters. The
/// actions are small serialisable types next to the use case that takes the step, and a table (the daemon's `actions.rs`) finds
/// them by name.
#[derive(Clone)]
pub struct Jobs(Arc<Inner>);

struct Inner {
    actions: &'static [Action],
    locks: Locks,
    unfinished: Unfinished,
}

impl Jobs {
    /// Reads the unfinished jobs of an earlier run of the daemon. [`Jobs::recover`] completes or undoes them.
    pub async fn open(actions: &'static [Action], local: &Local) -> Result<Self> {
        let unfinished = Unfinished::read(local).await?;
        Ok(Self(Arc::new(Inner { actions, locks: Locks::default(), unfinished })))
    }

    /// Runs the steps of a job with exclusive access to its objects, and undoes them if one fails.
    ///
    /// # Errors
    /// The error of the failed step, or of an earlier job on these objects that can still not be completed or
    /// undone.
    pub async fn run<T>(
        &self,
        ctx: &Context,
        description: &str,
        objects: impl IntoIterator<Item = Object>,
        steps: impl AsyncFnOnce(&mut Job) -> Result<T>,
    ) -> Result<T> {
        let objects = BTreeSet::from_iter(objects);
        // The boxes keep these futures out of those of all callers, which shortens the build.
        let locked = self.lock_after_unfinished(ctx, &objects).boxed().await?;
        let record = Record::new(description, objects);
        let mut job = Job::new(self.clone(), ctx.clone(), record, locked);
        let done = match quorum_wait::grant(steps(&mut job)).await {
            Ok(value) => job.end().await.map(|()| value),
            failed => failed,
        };
        match done {
            Ok(value) => Ok(value),
            Err(error) => Err(quorum_wait::since(None, job.fail(error)).boxed().await),
        }
    }

    /// Waits until no job has an object, and completes or undoes the unfinished ones.
    ///
    /// # Errors
    /// An earlier job cannot be completed or undone yet.
    pub async fn settle(&self, ctx: &Context, object: Object) -> Result<()> {
        self.lock_after_unfinished(ctx, &BTreeSet::from([object])).boxed().await.map(drop)
    }

    /// Locks objects without a job, for short work that needs no undo.
    pub async fn lock(&self, objects: impl IntoIterator<Item = Object>) -> Locked {
        self.0.locks.lock(&BTreeSet::from_iter(objects)).await
    }

    /// Returns whether the object is locked, by a job or otherwise.
    pub fn is_locked(&self, object: &Object) -> bool {
        self.0.locks.is_locked(object)
    }
}
