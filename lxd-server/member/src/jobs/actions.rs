//! Actions that jobs record. They are stored by name and looked up in a table.

use super::Jobs;
use crate::context::Context;
use crate::error::{Error, ErrorContext, Result};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Undoes one step of a job.
///
/// It runs after a failure or a crash, and again if it fails. The step may have been completed, started or not started.
/// If the result of the job is already in use according to the database, it does nothing, because the daemon was killed
/// between the last step and the end of the job.
pub trait Undo: Serialize + DeserializeOwned + Send + 'static {
    /// The action in `local.db` and in the log, such as `delete storage pool`. It must never change.
    const NAME: &'static str;

    /// Undoes the step.
    fn undo(self, ctx: &Context) -> impl Future<Output = Result<()>> + Send;
}

/// Completes a job that is past its point of no return.
///
/// It runs again after a crash or an error, until it has an outcome.
pub trait Finish: Serialize + DeserializeOwned + Send + 'static {
    /// The action in `local.db` and in the log, such as `activate member`. It must never change.
    const NAME: &'static str;

    /// Completes the job.
    ///
    /// # Errors
    /// Any error means that the outcome is not known yet.
    fn finish(self, ctx: &Context) -> impl Future<Output = Result<Outcome>> + Send;
}

/// The outcome of completing a job.
#[derive(Debug)]
pub enum Outcome {
    /// It is complete.
    Complete,
    /// It cannot be completed for this reason, so it is rolled back.
    Impossible(Error),
}

/// An entry of the table of actions.
pub struct Action {
    name: &'static str,
    run: Run,
}

type Runner<T> = fn(Context, Value) -> BoxFuture<'static, Result<T>>;

enum Run {
    Undo(Runner<()>),
    Finish(Runner<Outcome>),
}

/// An action as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAction {
    pub(super) action: String,
    pub(super) arguments: Value,
}

/// Returns the table's entry for an undo action.
pub const fn undo<A: Undo>() -> Action {
    let run =
        Run::Undo(|ctx, arguments| async move { decode::<A>(arguments)?.undo(&ctx).await }.boxed());
    Action { name: A::NAME, run }
}

/// Returns the table's entry for an action that completes jobs.
pub const fn finish<A: Finish>() -> Action {
    let run = Run::Finish(|ctx, arguments| {
        async move { decode::<A>(arguments)?.finish(&ctx).await }.boxed()
    });
    Action { name: A::NAME, run }
}

fn decode<A: DeserializeOwned>(arguments: Value) -> Result<A> {
    serde_json::from_value(arguments).context("read a recorded action")
}

impl StoredAction {
    /// Stores an undo action.
    pub fn undo<A: Undo>(action: &A) -> Result<Self> {
        Self::new(A::NAME, action)
    }

    /// Returns the action if it is of this type.
    pub fn read<A: Undo>(&self) -> Option<A> {
        let arguments = (self.action == A::NAME).then(|| self.arguments.clone())?;
        serde_json::from_value(arguments).ok()
    }

    pub(super) fn finish<A: Finish>(action: &A) -> Result<Self> {
        Self::new(A::NAME, action)
    }

    fn new(name: &str, action: &impl Serialize) -> Result<Self> {
        let arguments = serde_json::to_value(action).context("record an action")?;
        Ok(Self { action: name.to_owned(), arguments })
    }
}

impl Jobs {
    /// Runs a stored undo action.
    pub async fn undo(&self, ctx: &Context, stored: &StoredAction) -> Result<()> {
        tracing::info!("Undoing a step: {}", stored.action);
        let done = match self.find(stored) {
            Some(Run::Undo(run)) => run(ctx.clone(), stored.arguments.clone()).await,
            _ => Err(unknown()),
        };
        done.map_err(|error| error.prefix(format_args!("Failed to {}", stored.action)))
    }

    /// Runs a stored action that completes a job.
    pub(super) async fn finish(&self, ctx: &Context, stored: &StoredAction) -> Result<Outcome> {
        tracing::info!("Completing a job: {}", stored.action);
        let done = match self.find(stored) {
            Some(Run::Finish(run)) => run(ctx.clone(), stored.arguments.clone()).await,
            _ => Err(unknown()),
        };
        done.map_err(|error| error.prefix(format_args!("Failed to {}", stored.action)))
    }

    fn find(&self, stored: &StoredAction) -> Option<&'static Run> {
        let mut actions = self.0.actions.iter();
        actions.find(|action| action.name == stored.action).map(|action| &action.run)
    }
}

fn unknown() -> Error {
    Error::internal("this version of lxd does not support the action")
}
