//! Records the writes of a request with an `Idempotency-Key`. Each is stored by name, with its result, in its own
//! transaction, so that a repeat of the request skips it.

use crate::db::tables::requests::{self, END, RESPONSE};
use crate::db::{Database, Tx};
use crate::error::{Error, ErrorContext, Kind, Result};
use base::id::MemberId;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

tokio::task_local! {
    static CURRENT: Arc<RequestScope>;
}

/// One run of a request. Its writes are recorded under the id of the request.
pub struct RequestScope {
    /// The request's id.
    request: String,
    begun_at: MemberId,
    /// Number of writes in this run by name.
    steps: Mutex<HashMap<String, u32>>,
    /// The outcome of the final write in an earlier run.
    end: Option<Outcome>,
    /// Whether this run has reached the final write.
    knows_end: AtomicBool,
}

/// The outcome of a request's final write: success, or an error.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Outcome(Option<(Kind, String)>);

impl RequestScope {
    /// Creates a run of a stored request. `begun_at` is the node id of the member that received it first, and `end` the
    /// recorded outcome of its final write.
    pub fn new(request: &str, begun_at: MemberId, end: Option<&str>) -> Result<Arc<Self>> {
        let end = end.map(decode::<Outcome>).transpose()?;
        Ok(Arc::new(Self {
            request: request.to_owned(),
            begun_at,
            steps: Mutex::default(),
            knows_end: AtomicBool::new(end.is_some()),
            end,
        }))
    }

    /// Runs `work` as part of this request. Tasks that it spawns are not included.
    pub async fn run<F: Future>(self: Arc<Self>, work: F) -> F::Output {
        CURRENT.scope(self, work).await
    }

    /// Records the response, unless another run was first. Returns the recorded one. Returns `None` if another run has
    /// completed the writes and this one did not see their outcome, so it has to run again.
    pub fn record_response(&self, tx: &mut Tx<'_>, response: &str) -> Result<Option<String>> {
        if let Some(first) = requests::step(tx, &self.request, RESPONSE)? {
            return Ok(Some(first));
        }
        let knows_end = self.knows_end.load(Ordering::Relaxed);
        if !knows_end && requests::step(tx, &self.request, END)?.is_some() {
            return Ok(None);
        }
        requests::record(tx, &self.request, RESPONSE, response)?;
        Ok(Some(response.to_owned()))
    }

    pub fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    pub fn begun_at(&self) -> MemberId {
        self.begun_at
    }

    pub fn ended(&self) -> Option<Result<()>> {
        self.end.clone().map(Outcome::into_result)
    }

    /// Returns the name under which the next write of this step is recorded: `step`, then `step 2` and so on.
    pub fn name(&self, step: &str) -> String {
        debug_assert!(![END, RESPONSE].contains(&step), "{step:?} is reserved");
        let mut steps = self.steps.lock();
        let count = steps.entry(step.to_owned()).or_default();
        *count += 1;
        if *count == 1 { step.to_owned() } else { format!("{step} {count}") }
    }

    pub async fn end<F>(&self, db: &Database, ended: Result<()>, work: F) -> Result<()>
    where
        F: Fn(&mut Tx<'_>) -> Result<()> + Send + Sync,
    {
        let end = Outcome::of(&ended);
        let work = |tx: &mut Tx<'_>| work(tx).map(|()| end.clone());
        let first = db.write_idempotent(|tx| self.once(tx, END, &work)).await?;
        self.knows_end.store(true, Ordering::Relaxed);
        // An error of this run is returned itself, because it still has its cause.
        if first == end { ended } else { first.into_result() }
    }

    /// Runs the closure and records its result. If there is a recorded result, returns that instead.
    pub(crate) fn once<T>(
        &self,
        tx: &mut Tx<'_>,
        step: &str,
        work: &impl Fn(&mut Tx<'_>) -> Result<T>,
    ) -> Result<T>
    where
        T: Serialize + DeserializeOwned,
    {
        if let Some(value) = requests::step(tx, &self.request, step)? {
            return decode(&value);
        }
        let value = work(tx)?;
        let text = serde_json::to_string(&value).context("record the result of a write")?;
        requests::record(tx, &self.request, step, &text)?;
        Ok(value)
    }
}

impl Outcome {
    fn of(result: &Result<()>) -> Self {
        Self(result.as_ref().err().map(|error| (error.kind, error.message.clone())))
    }

    fn into_result(self) -> Result<()> {
        self.0.map_or(Ok(()), |(kind, message)| Err(Error::new(kind, message)))
    }
}

fn decode<T: DeserializeOwned>(value: &str) -> Result<T> {
    serde_json::from_str(value).context("read the result of a write")
}

#[cfg(test)]
mod tests;
