//! The times of rounds. Instances with the same interval are due together, so that they share writes to disk and database.

use super::mirror::Watch;
use super::round::{Occasion, Outcome, Round};
use super::scope::{self, Scope};
use super::shared;
use super::{holders, mirror, replica_lock};
use base::backoff::Backoff;
use base::id::{InstanceId, MemberId};
use futures::FutureExt;
use futures::future::join_all;
use host::instance::Mark;
use lxd_member::context::Context;
use lxd_member::db::Revision;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::tasks::Task;
use parking_lot::MutexGuard;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// The pause after a failed round, unless the interval is shorter.
const BACKOFF: Backoff = Backoff::from_secs(2, 300);
/// Longest time between two choices of the holders. They also depend on the connections, which are not in the database.
const ASSIGNMENT: Duration = Duration::from_secs(10);

/// A replica, by its instance and the node id of its holder.
pub(super) type Key = (InstanceId, MemberId);

/// The task that chooses the holders for the instances of this member, and starts their rounds.
#[derive(Default)]
pub struct Rounds {
    states: HashMap<Key, State>,
    assigned: Option<Assignment>,
}

/// The latest choice of holders.
struct Assignment {
    /// The tables from which they were chosen.
    revision: Revision,
    at: Instant,
}

/// The rounds for one replica.
#[derive(Default)]
struct State {
    running: Option<JoinHandle<Ended>>,
    /// The end of the latest round, as time since the start of the daemon.
    ended: Option<Duration>,
    /// The pause after the latest round, if that has failed.
    retry: Option<Duration>,
    /// The watch over a synchronous machine since the start of the latest round.
    watch: Option<Watch>,
}

/// A regular round that has ended.
struct Ended {
    result: Result<Outcome>,
    watch: Option<Watch>,
}

/// The cost of the latest successful round for a replica.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub duration: Duration,
    pub bytes: u64,
}

impl Task<Context> for Rounds {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(1));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        // Errors of these two steps are returned last, so that they do not prevent any round.
        let recorded = self.collect(ctx).await;
        let assigned = self.assign(ctx).await;

        let scopes = scope::own(ctx).await?;
        let exists = |(id, holder): &Key| {
            let scope = scopes.iter().find(|scope| scope.id() == *id);
            scope.is_some_and(|scope| scope.replicas.iter().any(|one| one.node == *holder))
        };
        // A round is not aborted, because it may have paused its instance. It ends at its next request.
        self.states.retain(|key, state| exists(key) || state.running.is_some());
        costs(ctx).retain(|key, _| exists(key));

        for (scope, holder) in reachable(ctx, &scopes).await? {
            let state = self.states.entry((scope.id(), holder.id)).or_default();
            let is_revoked = || ctx.runtime.mark(scope.id()) == Some(Mark::Revoked);
            if state.is_due(ctx, scope, holder.id) && !is_revoked() {
                let round = run_regular(ctx.clone(), scope.clone(), holder);
                state.running = Some(tokio::spawn(round.boxed()));
            }
        }

        recorded.and(assigned)
    }
}

impl Rounds {
    /// Chooses the holders again if the instances have changed or the latest choice is too old.
    async fn assign(&mut self, ctx: &Context) -> Result<()> {
        if let Some(last) = &self.assigned
            && last.at.elapsed() < ASSIGNMENT
            && ctx.db.is_current(&last.revision)
        {
            return Ok(());
        }

        let assign = async {
            let scopes = scope::own(ctx).await?;
            if scopes.is_empty() { Ok(()) } else { holders::assign(ctx, &scopes).boxed().await }
        };
        let (assigned, revision) = ctx.db.track(assign.boxed()).await;
        assigned?;

        self.assigned = Some(Assignment { revision, at: Instant::now() });
        Ok(())
    }

    /// Records the results of the rounds that have ended.
    async fn collect(&mut self, ctx: &Context) -> Result<()> {
        let mut results = Vec::new();
        for (key, state) in &mut self.states {
            let Some(ended) = state.running.as_mut().and_then(FutureExt::now_or_never) else {
                continue;
            };
            let Ended { result, watch } = ended
                .unwrap_or_else(|panic| Ended { result: Err(Error::internal(panic)), watch: None });

            let pause = BACKOFF.after(state.retry.unwrap_or_default());
            *state = State {
                running: None,
                ended: Some(ctx.started.elapsed()),
                retry: result.is_err().then_some(pause),
                watch,
            };
            results.push((*key, result));
        }

        record(ctx, &results).await
    }
}

impl State {
    /// Returns whether a new period has begun, or the replica cannot wait for it. Periods that a round has outlasted are skipped.
    fn is_due(&self, ctx: &Context, scope: &Scope, holder: MemberId) -> bool {
        if self.running.is_some() {
            return false;
        }
        let Some(ended) = self.ended else { return true };

        let now = ctx.started.elapsed();
        let period = |time: Duration| time.as_secs() / scope.settings.interval.as_secs();
        if period(now) != period(ended) {
            return true;
        }

        let is_current = |replica: &Replica| {
            if !scope.is_synchronous() {
                return scope.current(replica).is_some();
            }

            // The mirror only carries the writes to the disks.
            scope.has_all_writes(replica)
                && scope.has_all_snapshots(replica)
                && !self.watch.as_ref().is_some_and(Watch::has_seen_change)
        };
        let is_missing = !scope.replicas.iter().any(|one| one.node == holder && is_current(one));
        let is_early = is_missing || mirror::is_long(ctx, scope.id(), holder);

        let pause = self.retry.or(is_early.then_some(BACKOFF.min));
        pause.is_some_and(|pause| now >= ended + pause)
    }
}

/// Runs a round without limits for each replica of the selected instances, whether it is due or not.
pub async fn replicate_now(ctx: &Context, is_selected: impl Fn(InstanceId) -> bool) -> Result<()> {
    let scopes = scope::own(ctx).await?;
    let scopes = Vec::from_iter(scopes.iter().filter(|scope| is_selected(scope.id())).cloned());

    let rounds = reachable(ctx, &scopes).await?.into_iter().map(|(scope, holder)| {
        let key = (scope.id(), holder.id);
        run(ctx.clone(), scope.clone(), holder, Occasion::Shutdown)
            .map(move |result| (key, result))
            .boxed()
    });
    let results = join_all(Vec::from_iter(rounds)).await;

    record(ctx, &results).await?;
    results.into_iter().try_for_each(|(_, result)| result.map(drop))
}

/// Returns the costs of the latest rounds of this member.
pub fn costs(ctx: &Context) -> MutexGuard<'_, HashMap<Key, Cost>> {
    shared::state(ctx).costs.lock()
}

/// Returns the instances with each of their holders that can receive a round now.
async fn reachable<'a>(
    ctx: &Context,
    scopes: &'a [Scope],
) -> Result<Vec<(&'a Scope, OtherMember)>> {
    let members = if scopes.is_empty() { Vec::new() } else { lookup::answering(ctx).await? };

    let mut all = Vec::new();
    for scope in scopes {
        for replica in scope.replicas.iter().filter(|one| !scope.has_remains_on(one.node)) {
            let holder = members.iter().find(|member| member.id == replica.node);
            all.extend(holder.map(|holder| (scope, holder.clone())));
        }
    }
    Ok(all)
}

/// Runs a round that is due. The watch begins first, so each change is either in the point or starts another round.
async fn run_regular(ctx: Context, scope: Scope, holder: OtherMember) -> Ended {
    let watch = Watch::begin(&ctx, &scope).await;
    Ended { result: run(ctx, scope, holder, Occasion::Regular).await, watch }
}

/// Runs one round under the lock of its replica, logs the result and notes the cost.
async fn run(
    ctx: Context,
    mut scope: Scope,
    holder: OtherMember,
    occasion: Occasion,
) -> Result<Outcome> {
    let id = scope.id();
    let _locked = ctx.jobs.lock([replica_lock(id, holder.id)]).await;

    // Another round may have ended in the meantime.
    scope.replicas = ctx.db.read_local(|tx| replicas::of_instance(tx, id)).await?;

    let started = Instant::now();
    let outcome = Round::new(&ctx, id, &holder, occasion).run(&scope).await;

    let instance = &scope.instance.row.name;
    let member = &holder.name;
    match &outcome {
        Ok(Outcome { bytes, .. }) => {
            let duration = started.elapsed();
            tracing::debug!(
                instance,
                member,
                bytes,
                micros = duration.as_micros(),
                "A round has ended"
            );
            costs(&ctx).insert((id, holder.id), Cost { duration, bytes: *bytes });
        }
        Err(error) if is_cancelled(error) => {
            tracing::debug!(instance, member, %error, "A round was cancelled");
        }
        Err(error) => tracing::warn!(instance, member, "A round has failed: {}", error.chain()),
    }
    outcome
}

/// Stores the times and the errors of rounds in one write.
async fn record(ctx: &Context, results: &[(Key, Result<Outcome>)]) -> Result<()> {
    if results.is_empty() {
        return Ok(());
    }

    let owner = ctx.node.id();
    let written = ctx.db.write_idempotent(|tx| {
        for ((id, holder), result) in results {
            match result {
                Ok(outcome) => outcome.confirm(tx, owner)?,
                Err(error) if is_cancelled(error) => {}
                Err(error) => {
                    let Some(replica) = replicas::get(tx, *id, *holder)? else { continue };
                    replicas::store(tx, &Replica { error: error.message.clone(), ..replica })?;
                }
            }
        }
        Ok(())
    });
    written.await
}

/// Returns whether a round has only failed because its instance was changed or deleted.
fn is_cancelled(error: &Error) -> bool {
    matches!(error.kind, Kind::Conflict | Kind::NotFound)
}
