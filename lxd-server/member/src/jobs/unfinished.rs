//! Unfinished jobs that are not running, because the daemon was killed or an action failed.

use super::Jobs;
use super::job::{Job, Record};
use super::locks::{Locked, Object};
use crate::context::Context;
use crate::db::Local;
use crate::error::Result;
use base::backoff::Backoff;
use futures::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeSet, HashMap};
use uuid::Uuid;

/// Pause before a retry.
const BACKOFF: Backoff = Backoff::from_secs(1, 60);

/// The unfinished jobs, with the number of attempts to complete or undo them.
pub(super) struct Unfinished(Mutex<HashMap<Uuid, (Record, u32)>>);

impl Unfinished {
    /// Reads the unfinished jobs of an earlier run of the daemon. Records that this version cannot read are kept.
    pub(super) async fn read(local: &Local) -> Result<Self> {
        let mut found = HashMap::new();
        for (id, text) in local.jobs().await? {
            match serde_json::from_str(&text) {
                Ok(record) => drop(found.insert(id, (record, 0))),
                Err(error) => tracing::error!(%id, %error, "Could not read the record of a job"),
            }
        }
        Ok(Self(Mutex::new(found)))
    }

    fn jobs(&self) -> MutexGuard<'_, HashMap<Uuid, (Record, u32)>> {
        self.0.lock()
    }

    fn on(&self, objects: &BTreeSet<Object>) -> Option<Uuid> {
        let jobs = self.jobs();
        let mut jobs = jobs.iter();
        let on = |record: &Record| !record.objects.is_disjoint(objects);
        jobs.find(|(_, (record, _))| on(record)).map(|(id, _)| *id)
    }
}

impl Jobs {
    /// Completes or undoes the jobs of an earlier run of the daemon. Returns after one attempt for each. Failed
    /// attempts are retried in the background.
    pub async fn recover(&self, ctx: &Context) {
        let ids = Vec::from_iter(self.0.unfinished.jobs().keys().copied());
        join_all(ids.into_iter().map(|id| self.retry(ctx, id))).await;
    }

    /// Returns whether an earlier job on this object is unfinished.
    pub fn is_unfinished(&self, object: &Object) -> bool {
        self.0.unfinished.on(&BTreeSet::from([object.clone()])).is_some()
    }

    /// Locks the objects after completing or undoing earlier jobs on them.
    ///
    /// # Errors
    /// An earlier job cannot be completed or undone yet.
    pub(super) async fn lock_after_unfinished(
        &self,
        ctx: &Context,
        objects: &BTreeSet<Object>,
    ) -> Result<Locked> {
        loop {
            let locked = self.0.locks.lock(objects).await;
            let Some(id) = self.0.unfinished.on(objects) else { return Ok(locked) };
            drop(locked);
            self.retry(ctx, id).await?;
        }
    }

    /// Keeps a job and schedules its next retry.
    pub(super) fn keep(&self, ctx: &Context, id: Uuid, record: Record, attempts: u32) {
        self.0.unfinished.jobs().insert(id, (record, attempts));
        // There is no runtime while the process is exiting.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let jobs = self.clone();
        let ctx = ctx.clone();
        runtime.spawn(async move {
            tokio::select! {
                () = ctx.stop.cancelled() => return,
                () = tokio::time::sleep(BACKOFF.delay(attempts + 1)) => {}
            }
            // Another job may have retried it and scheduled the next retry.
            let kept = jobs.0.unfinished.jobs().get(&id).map(|(_, attempts)| *attempts);
            if kept == Some(attempts) {
                // The reason is in the log.
                let _ = jobs.retry(&ctx, id).await;
            }
        });
    }

    /// Completes or rolls back an unfinished job, unless that was done in the meantime.
    async fn retry(&self, ctx: &Context, id: Uuid) -> Result<()> {
        let objects = self.0.unfinished.jobs().get(&id).map(|(record, _)| record.objects.clone());
        let Some(objects) = objects else { return Ok(()) };
        let locked = self.0.locks.lock(&objects).await;
        let Some((record, attempts)) = self.0.unfinished.jobs().remove(&id) else { return Ok(()) };
        let description = record.description.clone();
        let mut job = Job::resume(self.clone(), ctx.clone(), id, record, attempts, locked);
        job.complete_or_undo().await.map_err(|error| {
            let text = format!("An earlier job ({description}) is still unfinished");
            tracing::warn!("{text}: {}", error.chain());
            error.prefix(text)
        })
    }
}
