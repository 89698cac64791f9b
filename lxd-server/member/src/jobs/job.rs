//! A running job. It records how to undo its steps, and completes or rolls back.

use super::Jobs;
use super::actions::{Finish, Outcome, StoredAction, Undo};
use super::locks::{Locked, Object};
use crate::context::Context;
use crate::error::{Error, ErrorContext, Result};
use crate::operations::Progress;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// A job as `local.db` stores it until it has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// The description, such as `Joining cluster`.
    pub(super) description: String,
    pub(super) objects: BTreeSet<Object>,
    /// Actions that undo the steps taken so far, latest last.
    pub(super) undo: Vec<StoredAction>,
    /// The action that completes the job, if it is past its point of no return.
    pub(super) finish: Option<StoredAction>,
}

/// A running job, which is passed to the code that takes its steps.
///
/// If it is dropped before its end, for example because its task panicked, it is rolled back in the background.
pub struct Job {
    jobs: Jobs,
    ctx: Context,
    id: Uuid,
    record: Record,
    /// Whether the record may be in `local.db`.
    is_stored: bool,
    /// Number of attempts to complete or roll it back after a failure.
    attempts: u32,
    progress: Option<Progress>,
    _locked: Locked,
}

impl Record {
    pub(super) fn new(description: &str, objects: BTreeSet<Object>) -> Self {
        Self { description: description.to_owned(), objects, undo: Vec::new(), finish: None }
    }
}

impl Job {
    /// Makes the job part of an operation, whose client may cancel it.
    ///
    /// # Errors
    /// Conflict if the operation has already been cancelled.
    pub fn follow(&mut self, progress: &Progress) -> Result<()> {
        self.progress = Some(progress.clone());
        self.check_cancelled()
    }

    /// Returns an error if the job has been cancelled. Called between steps that do not record an undo action.
    pub fn check_cancelled(&self) -> Result<()> {
        self.progress.as_ref().map_or(Ok(()), Progress::check_cancelled)
    }

    /// Records how to undo the next step. The step may be taken after this has returned.
    ///
    /// # Errors
    /// The job has been cancelled, or the record could not be written.
    pub async fn undo<A: Undo>(&mut self, action: &A) -> Result<()> {
        self.check_cancelled()?;
        self.record.undo.push(StoredAction::undo(action)?);
        self.save().await
    }

    /// Drops the undo action of a step that the job has reversed itself. The action may still run after a crash.
    pub fn forget<A: Undo>(&mut self, action: &A) -> Result<()> {
        let action = StoredAction::undo(action)?;
        self.record.undo.retain(|other| *other != action);
        Ok(())
    }

    /// Records the action that completes the job, then runs it. From now on the job is not rolled back unless
    /// completing it proves impossible.
    ///
    /// # Errors
    /// The job cannot be completed, or not yet. In the latter case it is retried in the background.
    pub async fn must_finish<A: Finish>(&mut self, action: A) -> Result<()> {
        self.check_cancelled()?;
        self.record.finish = Some(StoredAction::finish(&action)?);
        if let Err(error) = self.save().await {
            self.record.finish = None;
            return Err(error);
        }
        match action.finish(&self.ctx).await? {
            Outcome::Complete => Ok(()),
            Outcome::Impossible(error) => {
                self.give_up().await?;
                Err(error)
            }
        }
    }

    pub(super) fn new(jobs: Jobs, ctx: Context, record: Record, locked: Locked) -> Self {
        let id = Uuid::new_v4();
        let is_stored = false;
        let attempts = 0;
        let progress = None;
        Self { jobs, ctx, id, record, is_stored, attempts, progress, _locked: locked }
    }

    /// Resumes an unfinished job, see [`super::unfinished`].
    pub(super) fn resume(
        jobs: Jobs,
        ctx: Context,
        id: Uuid,
        record: Record,
        attempts: u32,
        locked: Locked,
    ) -> Self {
        let is_stored = true;
        let progress = None;
        Self { jobs, ctx, id, record, is_stored, attempts, progress, _locked: locked }
    }

    /// Deletes the record of the job, because it is complete or rolled back.
    pub(super) async fn end(&mut self) -> Result<()> {
        if self.is_stored {
            self.ctx.local.delete_job(self.id).await?;
            self.is_stored = false;
        }
        Ok(())
    }

    /// Rolls the job back after this error, unless it has to be completed. Returns the error for the client.
    pub(super) async fn fail(mut self, mut error: Error) -> Error {
        if self.record.finish.is_some() {
            error.message.push_str("; lxd continues to retry this in the background");
        } else if let Err(undo_error) = self.complete_or_undo().await {
            tracing::warn!(
                "Could not roll back {:?}, which will be retried: {}",
                self.record.description,
                undo_error.chain()
            );
            let text =
                format!("; the rollback failed, too, and will be retried: {}", undo_error.message);
            error.message.push_str(&text);
        }
        error
    }

    /// Completes the job or rolls it back, depending on its record.
    pub(super) async fn complete_or_undo(&mut self) -> Result<()> {
        self.attempts = self.attempts.saturating_add(1);
        if let Some(action) = &self.record.finish {
            match self.jobs.finish(&self.ctx, action).await? {
                Outcome::Complete => return self.end().await,
                Outcome::Impossible(reason) => {
                    tracing::warn!(
                        "Rolling back {:?}: {}",
                        self.record.description,
                        reason.chain()
                    );
                    self.give_up().await?;
                }
            }
        }
        while let Some(action) = self.record.undo.last() {
            self.jobs.undo(&self.ctx, action).await?;
            self.record.undo.pop();
            self.save().await?;
        }
        self.end().await
    }

    /// Allows the rollback, once that is stored. After a crash, the completing action would otherwise run again on data
    /// that the rollback has partly deleted.
    async fn give_up(&mut self) -> Result<()> {
        let finish = self.record.finish.take();
        self.save().await.inspect_err(|_| self.record.finish = finish)
    }

    async fn save(&mut self) -> Result<()> {
        let text = serde_json::to_string(&self.record).context("record a job")?;
        self.is_stored = true;
        self.ctx.local.save_job(self.id, text).await
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if self.is_stored {
            self.jobs.keep(&self.ctx, self.id, self.record.clone(), self.attempts);
        }
    }
}
