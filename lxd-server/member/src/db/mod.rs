//! The cluster database, which all members share, and the database of this host. All SQL of the daemon is in this
//! module.

pub mod backup;
mod changes;
pub mod credentials;
pub mod inventory;
mod local;
mod outage;
pub mod quorum_wait;
pub mod request_log;
pub mod sql;
pub mod staleness;
pub mod tables;
pub mod testing;

pub use changes::{Changes, Revision};
pub use local::Local;
pub use replicated_sqlite::Tx;

use crate::error::{Error, Kind, Result};
use crate::release;
use base::id::MemberId;
use futures::FutureExt;
use outage::Action;
use replicated_sqlite::{Db, ExpectedSchema, MissingStep, Options, Table};
use request_log::RequestScope;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::error::Error as StdError;
use std::sync::LazyLock;
use tables::preceding;
use tokio::sync::watch;

/// The schema that all queries are written for. During an upgrade, the tables that the database lacks are empty.
static EXPECTED: LazyLock<ExpectedSchema> =
    LazyLock::new(|| ExpectedSchema::new(release::schema()));

/// A replica's view of the members.
pub type Status = replicated_sqlite::Status<MemberId>;

/// Returns the status of a replica.
pub fn status_of(replica: &Db) -> Status {
    replica.status().map_ids(MemberId::new)
}

/// Returns the options with which a replica of the cluster database must be opened.
pub fn replica_options(options: &Options) -> Options {
    Options { schema: Some(&EXPECTED), ..options.clone() }
}

/// Returns the error of a request that some members do not support yet.
pub fn upgrade_unfinished() -> Error {
    Error::unavailable(
        "Not available until all members run the same version; finish the upgrade (see \"lxc cluster upgrade status\")",
    )
}

/// The cluster database, accessed through this member's replica. Errors of the replica are converted into messages for
/// users.
///
/// Joining a cluster replaces the replica with one of the cluster's database.
pub struct Database {
    replicas: watch::Sender<Db>,
    /// The reason why this release must not change the database.
    unsupported: watch::Sender<Option<String>>,
    written: watch::Sender<()>,
}

impl Database {
    /// Creates a database that uses this replica.
    pub fn new(db: Db) -> Self {
        let new = Self {
            replicas: watch::Sender::new(db),
            unsupported: watch::Sender::new(None),
            written: watch::Sender::new(()),
        };
        new.check_schema();
        new
    }

    /// Checks whether this release can serve with the schema. If not, writes fail, and the other members learn the reason.
    /// The replica keeps its vote, because replication does not depend on the meaning of the tables.
    pub fn check_schema(&self) {
        let replica = self.replica();
        let status = replica.status();
        let problem = schema_problem(status.schema.into());
        let former = self.unsupported.send_replace(problem.clone());
        if former == problem {
            return;
        }

        if let Some(problem) = &problem {
            tracing::warn!("This server is {problem}");
        }
        if problem.is_some() || status.problem == former {
            replica.set_problem(problem);
        }
    }

    /// Returns an error until the schema is that of this release, which needs the upgrade of all members.
    pub fn require_own_schema(&self) -> Result<()> {
        let is_own = u64::from(self.status().schema) >= release::schema_version();
        if is_own { Ok(()) } else { Err(upgrade_unfinished()) }
    }

    /// Returns an error if [`Self::check_schema`] has found a schema that this release cannot serve.
    pub fn require_supported(&self) -> Result<()> {
        let error = |problem| Err(Error::unavailable(format_args!("This server is {problem}")));
        self.unsupported.borrow().clone().map_or(Ok(()), error)
    }

    /// Waits until this release supports the schema.
    pub async fn wait_until_supported(&self) {
        // Cannot fail, because the sender exists.
        let _ = self.unsupported.subscribe().wait_for(Option::is_none).await;
    }

    /// Returns the replica that is currently in use.
    pub fn replica(&self) -> Db {
        self.replicas.borrow().clone()
    }

    /// Returns the status of the replica that is currently in use.
    pub fn status(&self) -> Status {
        status_of(&self.replica())
    }

    /// Returns the id of the member that the current replica belongs to.
    pub fn member_id(&self) -> MemberId {
        MemberId::new(self.replica().node())
    }

    /// Switches to another replica and returns the previous one, which is still open.
    pub fn exchange(&self, db: Db) -> Db {
        self.replicas.send_replace(db)
    }

    /// Returns a notification of the writes of this member, also of those that change no row.
    pub fn own_writes(&self) -> watch::Receiver<()> {
        self.written.subscribe()
    }

    /// Runs a transaction and replicates its changes. `step` names it within its request.
    ///
    /// The closure may run more than once, so it must only use its transaction. Times, secrets and ids are created
    /// before and passed in. If the closure fails, nothing is changed.
    ///
    /// If the request has an `Idempotency-Key`, the same transaction records the closure's result under `step`. A
    /// repeated request, at any member of any version, returns that result and changes nothing. Therefore the name of a
    /// step must never change, and results must not contain secrets.
    pub async fn write<T, F>(&self, step: &str, work: F) -> Result<T>
    where
        F: Fn(&mut Tx<'_>) -> Result<T> + Send + Sync,
        T: Serialize + DeserializeOwned + Send + 'static,
    {
        let Some(scope) = RequestScope::current() else {
            return self.write_idempotent(work).await;
        };
        let step = scope.name(step);
        self.write_idempotent(|tx| scope.once(tx, &step, &work)).await
    }

    /// Performs the last write of a request with several steps, whose outcome is `ended`, and returns that outcome.
    ///
    /// If the request is repeated, this and [`Self::finished_result`] return the outcome that was recorded first.
    pub async fn finish_request<F>(&self, ended: Result<()>, work: F) -> Result<()>
    where
        F: Fn(&mut Tx<'_>) -> Result<()> + Send + Sync,
    {
        match RequestScope::current() {
            Some(scope) => scope.end(self, ended, work).await,
            None => self.write_idempotent(work).await.and(ended),
        }
    }

    /// Returns the recorded outcome of the current request, if it is a repetition and an earlier run reached
    /// [`Self::finish_request`]. In that case nothing must be repeated.
    pub fn finished_result(&self) -> Option<Result<()>> {
        RequestScope::current()?.ended()
    }

    /// Returns the member that first received the current request, if the request has an `Idempotency-Key`.
    pub fn begun_at(&self) -> Option<MemberId> {
        RequestScope::current().map(|scope| scope.begun_at())
    }

    /// Like [`Self::write`], but does not record the result. Only for changes that may be repeated.
    pub async fn write_idempotent<T, F>(&self, work: F) -> Result<T>
    where
        F: Fn(&mut Tx<'_>) -> Result<T> + Send + Sync,
        T: Send + 'static,
    {
        self.write_erased(&erase(&work)).boxed().await.map(restore)
    }

    async fn write_erased(&self, work: &Work<'_>) -> Result<Erased> {
        self.require_supported()?;
        let db = self.replica().for_work_since(quorum_wait::begun());
        match db.write(work).await {
            Err(error) if needs_missing_step(&error) => Err(upgrade_unfinished()),
            Err(error) => Err(outage::explain(&db, error, Action::Write).await),
            Ok(result) => {
                self.written.send_replace(());
                Ok(result)
            }
        }
    }

    /// Runs SQL text in one transaction and replicates its changes.
    pub async fn execute(&self, sql: &str) -> Result<Vec<Table>> {
        let db = self.replica();
        match db.execute(sql).await {
            Err(error) => Err(outage::explain(&db, error.into(), Action::Write).await),
            Ok(tables) => Ok(tables),
        }
    }

    /// Runs a linearizable read: it sees every write that was acknowledged before the call.
    ///
    /// If a majority is unreachable, requests that allow stale data ([`staleness::allow`]) read this member's replica
    /// instead.
    pub async fn read<T, F>(&self, work: F) -> Result<T>
    where
        F: Fn(&mut Tx<'_>) -> Result<T> + Send + Sync,
        T: Send + 'static,
    {
        self.read_erased(&erase(&work)).boxed().await.map(restore)
    }

    async fn read_erased(&self, work: &Work<'_>) -> Result<Erased> {
        let db = self.replica().for_work_since(quorum_wait::begun());
        if !staleness::is_stale() {
            match db.read(work).await {
                Err(error) if outage::is_outage(&error) => {
                    let error = outage::explain(&db, error, Action::Read).await;
                    if db.status().is_removed() {
                        // The replica of a removed member no longer reflects any cluster.
                        return Err(error);
                    }
                    staleness::use_stale_data(
                        db.status().current.map(|current| current.elapsed()),
                        error,
                    )?;
                }
                done => return done,
            }
        }
        db.read_local(work).await.map_err(|error| outage::explain_local(&db, error))
    }

    /// Reads this member's replica, which may lag behind. Works without a majority.
    pub async fn read_local<T, F>(&self, work: F) -> Result<T>
    where
        F: Fn(&mut Tx<'_>) -> Result<T> + Send + Sync,
        T: Send + 'static,
    {
        self.read_local_erased(&erase(&work)).boxed().await.map(restore)
    }

    async fn read_local_erased(&self, work: &Work<'_>) -> Result<Erased> {
        let db = self.replica();
        db.read_local(work).await.map_err(|error| outage::explain_local(&db, error))
    }
}

/// The result of a closure without its type.
///
/// The database code is therefore compiled once instead of for each of several hundred closures, which would take most
/// of the build time and a tenth of the binary. Its futures are boxed for the same reason: the compiler would
/// otherwise examine them again for each function that awaits them, however indirectly.
type Erased = Box<dyn Any + Send>;
type Work<'a> = dyn Fn(&mut Tx<'_>) -> Result<Erased> + Send + Sync + 'a;

fn erase<T: Send + 'static>(
    work: &(impl Fn(&mut Tx<'_>) -> Result<T> + Send + Sync),
) -> impl Fn(&mut Tx<'_>) -> Result<Erased> + Send + Sync {
    move |tx| changes::record(tx, work).map(|result| Box::new(result) as Erased)
}

/// Returns the reason why this release cannot serve with a number of schema steps.
fn schema_problem(present: u64) -> Option<String> {
    let supported = release::schema_version();
    let version = release::version();
    if present > supported {
        return Some(format!(
            "waiting for an upgrade, because the database has schema {present} and lxd {version} only supports {supported}"
        ));
    }

    // A replica without a schema has not received the database yet.
    (1..preceding::SCHEMA).contains(&present).then(|| {
        format!(
            "waiting for the upgrade of all members, because the database has schema {present} and lxd {version} only \
             serves beside {0}; upgrade the others now, or return to the former release and upgrade to {0} first",
            preceding::VERSION
        )
    })
}

fn needs_missing_step(error: &Error) -> bool {
    let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.any(|cause| cause.is::<MissingStep>())
}

fn restore<T: 'static>(result: Erased) -> T {
    *result.downcast().expect("the work returned this type")
}

/// Returns a random id for a new row of a kind that has no type in [`base::id`].
pub fn new_id() -> i64 {
    base::id::random()
}

impl From<replicated_sqlite::Error> for Error {
    fn from(error: replicated_sqlite::Error) -> Self {
        use replicated_sqlite::Error as Db;
        let kind = match &error {
            Db::Unavailable { .. } | Db::NotLeader { .. } | Db::Contended | Db::Stopped => {
                Kind::Unavailable
            }
            Db::Lost(_) => Kind::Lost,
            Db::Refused(_) => Kind::Invalid,
            _ => Kind::Internal,
        };
        Self::new(kind, "The cluster's database could not be used").caused_by(error)
    }
}
