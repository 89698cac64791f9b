//! Operations: work that continues after its request was answered, as clients see it. Most of it runs as a job
//! (`jobs/`). Tokens are also shown as operations, but they are rows of the database.

pub mod id;
mod notes;
pub mod sockets;
mod work;

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{BoxFuture, join};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Map, Value};
use shared_api::operations::{Class, Operation, StatusCode};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

pub use notes::Notes;
use sockets::{Expected, Socket, Sockets};
pub use work::Progress;

use crate::access::Permit;
use crate::db::quorum_wait;
use crate::error::{Error, Kind, Result};
use crate::events::Events;
use base::{clock, limits};
use host_system::programs::cancellable;

/// The description of an operation.
#[derive(Clone, Debug, Default)]
pub struct NewOperation {
    /// The description, such as `Creating bootstrap node`.
    pub description: String,
    /// URLs of the affected objects, by kind.
    pub resources: BTreeMap<String, Vec<String>>,
    /// Its project, or `None` for work on the server itself.
    pub project: Option<String>,
    /// Whether a client may cancel it. That kills its workers, such as tar, whose errors end the work. Other work has to
    /// check for it ([`Progress::check_cancelled`]) and return an error.
    pub may_cancel: bool,
}

/// The operations of this member. Clones share them.
#[derive(Clone)]
pub struct Operations(Arc<Inner>);

struct Inner {
    events: Events,
    entries: Mutex<HashMap<Uuid, Entry>>,
    /// The number of running operations.
    running: watch::Sender<usize>,
}

#[derive(Clone)]
struct Entry {
    state: watch::Sender<Operation>,
    project: Option<String>,
    cancel: CancellationToken,
    sockets: Expected,
    /// Whether the list contains it.
    listed: bool,
    /// The decision for the request that has started it.
    permit: Option<Arc<Permit>>,
    /// The reason why that decision no longer holds.
    revocation: Arc<OnceLock<String>>,
}

/// The work of an operation without its type, so that the task around it is compiled only once.
type Work<'a> = Box<dyn FnOnce(Progress) -> BoxFuture<'static, Result<()>> + 'a>;

tokio::task_local! {
    /// The decision for the request that the task serves.
    static PERMIT: Permit;
    /// The sender of which each operation of the request keeps a clone until its work has begun.
    static STARTING: mpsc::Sender<Infallible>;
}

/// Runs the handler of a request. The operations that it starts belong to the holder of the permit.
pub async fn under<T>(permit: Permit, handler: impl Future<Output = T>) -> T {
    PERMIT.scope(permit, begin_operations(handler)).await
}

/// Runs a handler, and waits until the work of each of its operations has reached its first wait. Work that begins with
/// a lock is then ahead of the client's next request.
async fn begin_operations<T>(handler: impl Future<Output = T>) -> T {
    let (starting, mut begun) = mpsc::channel(1);
    let response = STARTING.scope(starting, handler).await;

    begun.recv().await;
    response
}

impl Operations {
    /// Creates an empty registry that publishes each change to `events`.
    pub fn new(events: Events) -> Self {
        let running = watch::Sender::new(0);
        Self(Arc::new(Inner { events, entries: Mutex::default(), running }))
    }

    /// Starts the work in a separate task and returns its running operation. After its end it stays in the
    /// list for [`limits::OPERATION_LINGER`] and is known for [`limits::OPERATION_RESULT`].
    ///
    /// # Errors
    /// Busy if there are [`limits::OPERATIONS_MAX`] operations, or a restricted client has its share of them.
    pub fn spawn<W, F>(&self, task: NewOperation, work: W) -> Result<Operation>
    where
        W: FnOnce(Progress) -> F,
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let entry = self.insert(task, Class::Task, None, Expected::default())?;
        Ok(self.start(entry, Box::new(|progress| Box::pin(work(progress)))))
    }

    /// Like [`Self::spawn`], for work with WebSockets that the client has to connect. `metadata` receives their secrets
    /// in the order in which the work gets the sockets.
    pub fn spawn_with_sockets<W, F>(
        &self,
        task: NewOperation,
        count: usize,
        metadata: impl FnOnce(Vec<String>) -> Metadata,
        work: W,
    ) -> Result<Operation>
    where
        W: FnOnce(Progress, Sockets) -> F,
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let (expected, sockets, secrets) = Expected::new(count);
        let entry = self.insert(task, Class::Websocket, Some(metadata(secrets)), expected)?;
        Ok(self.start(entry, Box::new(|progress| Box::pin(work(progress, sockets)))))
    }

    fn start(&self, entry: Entry, work: Work<'_>) -> Operation {
        let progress = Progress::new(self.0.events.clone(), entry.clone());
        progress.set_status(StatusCode::Running);
        let running = entry.state.borrow().clone();
        let work = cancellable(entry.cancel.clone(), quorum_wait::grant(work(progress.clone())));
        let registry = self.clone();
        let id = running.id;
        let starting = STARTING.try_with(mpsc::Sender::clone).ok();
        tokio::spawn(async move {
            // `join` polls the work first.
            join(work::run(work, &progress), async { drop(starting) }).await;
            registry.0.running.send_modify(|running| *running -= 1);
            tokio::time::sleep(limits::OPERATION_LINGER).await;
            if let Some(entry) = registry.entries().get_mut(&id) {
                entry.listed = false;
            }
            tokio::time::sleep(limits::OPERATION_RESULT - limits::OPERATION_LINGER).await;
            registry.entries().remove(&id);
        });
        running
    }

    /// Returns the sender that passes the WebSocket with this secret to its operation.
    pub fn socket(&self, id: Uuid, secret: &str) -> Result<oneshot::Sender<Socket>> {
        self.entry(id)?.sockets.take(secret)
    }

    /// Returns the current state of an operation.
    pub fn get(&self, id: Uuid) -> Result<Operation> {
        Ok(self.entry(id)?.state.borrow().clone())
    }

    /// Returns the project of an operation of this member, if it has one.
    pub fn project(&self, id: Uuid) -> Option<String> {
        self.entries().get(&id)?.project.clone()
    }

    /// Returns the decision for the request that has started an operation of this member.
    pub fn permit(&self, id: Uuid) -> Option<Permit> {
        self.entries().get(&id)?.permit.as_deref().cloned()
    }

    /// Records why the sockets of an operation are closed, for [`Progress::check_revoked`].
    pub fn record_revocation(&self, id: Uuid, cause: &Error) {
        if let Some(entry) = self.entries().get(&id) {
            entry.revocation.get_or_init(|| cause.message.clone());
        }
    }

    /// Returns the operations of a project and those without a project, or all, oldest first.
    pub fn list(&self, project: Option<&str>) -> Vec<Operation> {
        let shown = |entry: &&Entry| match (project, &entry.project) {
            (Some(wanted), Some(project)) => entry.listed && wanted == project,
            _ => entry.listed,
        };
        let mut list: Vec<_> = self
            .entries()
            .values()
            .filter(shown)
            .map(|entry| entry.state.borrow().clone())
            .collect();
        list.sort_by_key(|operation| operation.created_at);
        list
    }

    /// Waits for the end of an operation, but at most for `limit`, and returns its state.
    pub async fn wait(&self, id: Uuid, limit: Option<Duration>) -> Result<Operation> {
        let mut state = self.entry(id)?.state.subscribe();
        let ended = async {
            // The sender is dropped with its entry, after which the state is final.
            let _ = state.wait_for(|operation| operation.status_code.is_final()).await;
        };
        match limit {
            Some(limit) => drop(timeout(limit, ended).await),
            None => ended.await,
        }
        let operation = state.borrow().clone();
        Ok(operation)
    }

    /// Cancels an operation, and waits for its end.
    ///
    /// # Errors
    /// Invalid if the operation is not running or cannot be cancelled.
    pub async fn cancel(&self, id: Uuid) -> Result<()> {
        let entry = self.entry(id)?;
        let operation = entry.state.borrow().clone();
        if operation.status_code.is_final() {
            return Err(Error::invalid("Only running operations can be cancelled"));
        }
        if !operation.may_cancel {
            return Err(Error::invalid("This operation can't be cancelled"));
        }
        work::Progress::new(self.0.events.clone(), entry).cancel();
        self.wait(id, None).await.map(drop)
    }

    /// Returns the number of running operations.
    pub fn running(&self) -> usize {
        *self.0.running.borrow()
    }

    /// Waits until no operation is running, for a graceful shutdown.
    pub async fn idle(&self) {
        let mut running = self.0.running.subscribe();
        // The sender is in self.
        let _ = running.wait_for(|running| *running == 0).await;
    }

    /// Adds a pending operation.
    fn insert(
        &self,
        task: NewOperation,
        class: Class,
        metadata: Option<Metadata>,
        sockets: Expected,
    ) -> Result<Entry> {
        let entry = Entry::new(&self.0.events, task, class, metadata, sockets);
        let operation = entry.state.borrow().clone();
        {
            let mut entries = self.entries();
            let free = limits::OPERATIONS_MAX.saturating_sub(entries.len());
            if free == 0 || entry.has_used_share(&entries, free) {
                return Err(Error::new(Kind::Busy, "Too many operations"));
            }
            entries.insert(operation.id, entry.clone());
        }
        self.0.running.send_modify(|running| *running += 1);
        self.0.events.operation(&operation, entry.project.as_deref());
        Ok(entry)
    }

    fn entry(&self, id: Uuid) -> Result<Entry> {
        let entry = self.entries().get(&id).cloned();
        entry.ok_or_else(|| Error::not_found("Operation not found"))
    }

    fn entries(&self) -> MutexGuard<'_, HashMap<Uuid, Entry>> {
        self.0.entries.lock()
    }
}

impl Entry {
    /// Describes a pending operation of the present request.
    fn new(
        events: &Events,
        task: NewOperation,
        class: Class,
        metadata: Option<Metadata>,
        sockets: Expected,
    ) -> Self {
        let now = clock::now();
        let permit = PERMIT.try_with(Permit::clone).ok();
        let resources = task.resources.into_iter().map(|(kind, urls)| (kind, Some(urls))).collect();
        let operation = Operation {
            id: id::new(events.node()),
            class,
            description: task.description,
            created_at: now,
            updated_at: now,
            status: StatusCode::Pending.text().to_owned(),
            status_code: StatusCode::Pending,
            resources: Some(resources).filter(|resources: &BTreeMap<_, _>| !resources.is_empty()),
            metadata,
            may_cancel: task.may_cancel,
            err: String::new(),
            location: events.location(),
            requestor: permit.as_ref().map(|permit| permit.who.requestor()),
        };
        Self {
            state: watch::Sender::new(operation),
            project: task.project,
            cancel: CancellationToken::new(),
            sockets,
            listed: true,
            permit: permit.map(Arc::new),
            revocation: Arc::default(),
        }
    }

    /// Returns whether the entry is of a restricted client that has as many operations as there are free places.
    fn has_used_share(&self, entries: &HashMap<Uuid, Self>, free: usize) -> bool {
        let Some(client) = self.permit.as_ref().and_then(|permit| permit.who.restricted_id())
        else {
            return false;
        };

        let is_own = |entry: &&Self| {
            let owner = entry.permit.as_ref().and_then(|permit| permit.who.principal());
            owner.is_some_and(|owner| owner.id == client)
        };
        entries.len() >= free && entries.values().filter(is_own).count() >= free
    }
}

/// The metadata of a running operation, such as its progress.
pub type Metadata = Map<String, Value>;

#[cfg(test)]
mod tests;
