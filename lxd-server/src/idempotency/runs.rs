//! Runs of requests with an `Idempotency-Key`. A request can be new, complete, or in progress here or at another
//! member. If the member that processed it has failed, it continues after the last recorded write.

use base::id::MemberId;
use base::limits;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::request_log::RequestScope;
use lxd_member::db::tables::requests::{self, Runner, Stored};
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::peers::{Method, Remote, lookup};
use lxd_member::tasks::Task;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shared_api::paths;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use uuid::Uuid;

pub use lxd_member::db::tables::requests::Request;

/// Longest time before a member responds whether it is still processing a request.
const WAIT_SLICE: Duration = Duration::from_secs(3);

/// The requests with an `Idempotency-Key` that this member is processing.
pub struct RunningRequests {
    /// Identifies this run of the daemon, to detect requests that were interrupted by a restart.
    run: Uuid,
    entries: Arc<Mutex<HashMap<String, RunningEntry>>>,
}

struct RunningEntry {
    digest: String,
    /// Closed when the request completes.
    end: watch::Receiver<()>,
}

/// A response, or a reference from which it can be built again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordedResponse {
    /// The original response: HTTP status, relevant headers and body.
    Whole { status: u16, headers: Vec<(String, String)>, body: String },
    /// An operation with its current state. Secrets are stored in the token's row.
    Operation(Uuid),
}

/// The next step for a request.
pub enum Start {
    /// The request is complete, and this is its response.
    Completed(RecordedResponse),
    /// The caller must run the request.
    Run(Run),
}

/// A request that this member is processing, until this is dropped.
pub struct Run {
    id: String,
    scope: Arc<RequestScope>,
    _guard: Guard,
}

impl Default for RunningRequests {
    fn default() -> Self {
        Self { run: Uuid::new_v4(), entries: Arc::default() }
    }
}

/// Starts a request. If it is already in progress here or at another member, this waits for that run. If the other
/// member has failed, this run takes over.
///
/// A wrong failure detection is harmless, because each write takes effect once even if two runs overlap.
///
/// # Errors
/// Mismatch if the key was used for another request. Busy if too many requests are recorded for this caller.
/// Conflict if the request is still in progress.
pub async fn begin(ctx: &Context, running: &RunningRequests, request: &Request) -> Result<Start> {
    let deadline = Instant::now() + limits::JOIN_REQUEST_TIMEOUT;
    let guard = running.register(request, deadline).await?;
    let own = Runner { node: ctx.node.id(), run: running.run };
    let mut failed = None;
    loop {
        match claim(ctx, request, &own, failed.as_ref()).await? {
            Claim::Completed(recorded) => {
                let recorded =
                    serde_json::from_str(&recorded).context("read the recorded response")?;
                return Ok(Start::Completed(recorded));
            }
            Claim::Own { begun_at, end } => {
                let scope = RequestScope::new(&request.id, begun_at, end.as_deref())?;
                let run = Run { id: request.id.clone(), scope, _guard: guard };
                return Ok(Start::Run(run));
            }
            Claim::At(runner) => {
                wait_at(ctx, &runner, &request.id, deadline).await?;
                failed = Some(runner);
            }
        }
    }
}

impl Run {
    /// Runs the request's work. Each of its writes takes effect once.
    pub async fn run<F: Future>(&self, work: F) -> F::Output {
        self.scope.clone().run(work).await
    }

    /// Stores the response. Returns the stored one, which is another run's if that was faster. Returns `None` if
    /// another run has completed the request's writes in the meantime, so this one has to run again.
    pub async fn record_response(
        &mut self,
        ctx: &Context,
        recorded: RecordedResponse,
    ) -> Result<Option<RecordedResponse>> {
        let text = serde_json::to_string(&recorded).context("record the response")?;
        let scope = &self.scope;
        let text = &text;
        let write = ctx.db.write_idempotent(|tx| scope.record_response(tx, text));
        if let Some(first) = write.await? {
            return serde_json::from_str(&first).context("read the recorded response").map(Some);
        }
        let id = &self.id;
        let stored = ctx.db.read(|tx| requests::get(tx, id)).await?;
        let stored = stored.context("find the request")?;
        self.scope = RequestScope::new(id, stored.begun_at, stored.end.as_deref())?;
        Ok(None)
    }
}

/// The task that deletes expired requests while this member is the leader.
///
/// Minutes are counted with the monotonic clock of the leader, and a new leader starts with a full one. A wrong wall
/// clock therefore never deletes requests too early.
pub struct Expiry;

impl Task<Context> for Expiry {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(60));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        if !ctx.db.status().leads() {
            return Ok(());
        }
        count_minute(ctx).await.inspect_err(|error| {
            tracing::debug!("Could not delete expired requests: {}", error.chain());
        })
    }
}

/// Increases the age of all requests by one minute and deletes expired ones.
async fn count_minute(ctx: &Context) -> Result<()> {
    if !ctx.db.read_local(requests::any).await? {
        return Ok(());
    }
    ctx.db.write_idempotent(requests::count_minute).await?;
    while ctx.db.write_idempotent(requests::delete_expired).await? {}
    Ok(())
}

impl RunningRequests {
    /// Returns whether this member is processing a request. Waits a few seconds for its completion.
    pub async fn contains(&self, id: &str) -> bool {
        let end = self.entries.lock().get(id).map(|entry| entry.end.clone());
        let Some(mut end) = end else { return false };
        timeout(WAIT_SLICE, end.changed()).await.is_err()
    }

    /// Registers a request, after waiting for any other run of it on this member.
    async fn register(&self, request: &Request, deadline: Instant) -> Result<Guard> {
        loop {
            let mut end = match self.entries.lock().entry(request.id.clone()) {
                Entry::Vacant(slot) => {
                    let (sender, end) = watch::channel(());
                    slot.insert(RunningEntry { digest: request.digest.clone(), end });
                    let entries = self.entries.clone();
                    return Ok(Guard { id: request.id.clone(), entries, _end: sender });
                }
                Entry::Occupied(entry) if entry.get().digest != request.digest => {
                    return Err(mismatch());
                }
                Entry::Occupied(entry) => entry.get().end.clone(),
            };
            timeout_at(deadline, end.changed())
                .await
                .map_err(|_| in_progress())?
                .unwrap_or_default();
        }
    }
}

/// Removes a request from the running ones when dropped.
struct Guard {
    id: String,
    entries: Arc<Mutex<HashMap<String, RunningEntry>>>,
    /// Dropped after the entry is removed.
    _end: watch::Sender<()>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.entries.lock().remove(&self.id);
    }
}

/// The state of a request in the database.
enum Claim {
    Completed(String),
    Own { begun_at: MemberId, end: Option<String> },
    At(Runner),
}

/// Stores a new request, or takes over one whose runner has `failed` or was an earlier run of this daemon.
async fn claim(
    ctx: &Context,
    request: &Request,
    own: &Runner,
    failed: Option<&Runner>,
) -> Result<Claim> {
    let write = ctx.db.write_idempotent(|tx| {
        let Some(stored) = requests::get(tx, &request.id)? else {
            return insert(tx, request, own);
        };
        if stored.digest != request.digest {
            return Err(mismatch());
        }
        let Stored { begun_at, runner, end, response, .. } = stored;
        if let Some(response) = response {
            return Ok(Claim::Completed(response));
        }
        if runner.node != own.node && failed != Some(&runner) {
            return Ok(Claim::At(runner));
        }
        if runner != *own {
            requests::take_over(tx, &request.id, own)?;
        }
        Ok(Claim::Own { begun_at, end })
    });
    write.await
}

fn insert(tx: &mut Tx<'_>, request: &Request, own: &Runner) -> Result<Claim> {
    if requests::count(tx, &request.caller)? >= limits::REQUESTS_MAX {
        return Err(Error::new(
            Kind::Busy,
            format_args!(
                "Too many requests with an Idempotency-Key: {} are kept for ten minutes each",
                limits::REQUESTS_MAX
            ),
        ));
    }
    requests::insert(tx, request, own)?;
    Ok(Claim::Own { begun_at: own.node, end: None })
}

/// Waits until another member no longer processes the request, or is unreachable.
async fn wait_at(ctx: &Context, runner: &Runner, id: &str, deadline: Instant) -> Result<()> {
    let Some(member) = lookup::by_id(ctx, runner.node).await? else { return Ok(()) };
    loop {
        let is_running_there = tokio::select! {
            is_running = is_running_at(&member.remote, id) => is_running,
            () = lookup::lost(ctx, runner.node) => false,
        };
        if !is_running_there {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(in_progress());
        }
    }
}

/// Returns whether a member reports that it is processing the request.
async fn is_running_at(remote: &Remote, id: &str) -> bool {
    let path = paths::internal_request(id);
    let response = timeout(limits::PEER_TIMEOUT, remote.notify(Method::GET, &path, None)).await;
    matches!(response, Ok(Ok(Value::Bool(true))))
}

fn mismatch() -> Error {
    Error::new(Kind::Mismatch, "The Idempotency-Key was used for another request")
}

fn in_progress() -> Error {
    Error::conflict("A request with this Idempotency-Key is still in progress")
}
