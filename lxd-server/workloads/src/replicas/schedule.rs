//! The times of rounds. Instances with the same interval are due together, so that they share writes to disk and database.

use super::mirror::Watch;
use super::round::{Occasion, Outcome, Round};
use super::scope::{self, Scope};
use super::shared;
use super::{group, holders, mirror, replica_locks};
use base::backoff::Backoff;
use base::id::{InstanceId, MemberId};
use base::timers::scaled;
use futures::FutureExt;
use futures::future::join_all;
use host::instance::Mark;
use lxd_member::context::Context;
use lxd_member::db::Revision;
use lxd_member::db::tables::replicas::{self, Replica};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::tasks::Task;
use lxd_resources::model::host_parts::OnHost;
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
    /// The rounds of each group, by the replica of its first instance.
    states: HashMap<Key, State>,
    assigned: Option<Assignment>,
}

/// The latest choice of holders.
struct Assignment {
    /// The tables from which they were chosen.
    revision: Revision,
    at: Instant,
}

/// The instances of a group with one of their holders.
struct Route {
    scopes: Vec<Scope>,
    holder: OtherMember,
}

/// The result of a round for these instances.
struct Conclusion {
    ids: Vec<InstanceId>,
    holder: MemberId,
    result: Result<Outcome>,
}

/// The rounds for one [`Route`].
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
    conclusion: Conclusion,
    watch: Option<Watch>,
}

/// The cost of the latest successful round for a replica, including that for the other instances of its group.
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
            scope.is_some_and(|scope| scope.replicas.iter().any(|replica| replica.node == *holder))
        };
        // A round is not aborted, because it may have paused its instance. It ends at its next request.
        self.states.retain(|key, state| exists(key) || state.running.is_some());
        costs(ctx).retain(|key, _| exists(key));

        for (scopes, holder) in reachable(ctx, &scopes).await? {
            let state = self.states.entry((scopes[0].id(), holder.id)).or_default();
            let is_revoked = |scope: &&Scope| ctx.runtime().mark(scope.id()) == Some(Mark::Revoked);
            if state.is_due(ctx, &scopes, holder.id) && !scopes.iter().any(is_revoked) {
                let round = run_regular(ctx.clone(), Route::new(&scopes, holder));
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
            && last.at.elapsed() < scaled(ASSIGNMENT)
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
        for (&(id, holder), state) in &mut self.states {
            let Some(ended) = state.running.as_mut().and_then(FutureExt::now_or_never) else {
                continue;
            };
            let Ended { conclusion, watch } = ended.unwrap_or_else(|panic| {
                let result = Err(Error::internal(panic));
                Ended { conclusion: Conclusion { ids: vec![id], holder, result }, watch: None }
            });

            let pause = BACKOFF.after(state.retry.unwrap_or_default());
            *state = State {
                running: None,
                ended: Some(ctx.started.elapsed()),
                retry: conclusion.result.is_err().then_some(pause),
                watch,
            };
            results.push(conclusion);
        }

        record(ctx, &results).await
    }
}

impl Route {
    fn new(scopes: &[&Scope], holder: OtherMember) -> Self {
        Self { scopes: scopes.iter().copied().cloned().collect(), holder }
    }
}

impl State {
    /// Returns whether a new period has begun, or the replica cannot wait for it. Periods that a round has outlasted are skipped.
    fn is_due(&self, ctx: &Context, scopes: &[&Scope], holder: MemberId) -> bool {
        if self.running.is_some() {
            return false;
        }
        let Some(ended) = self.ended else { return true };

        let now = ctx.started.elapsed();
        let period = |time: Duration| time.as_secs() / scopes[0].settings.interval.as_secs();
        if period(now) != period(ended) {
            return true;
        }

        let is_current = |scope: &&Scope| {
            let Some(replica) = scope.replica_on(holder) else { return false };
            if !scope.is_synchronous() {
                return scope.unreplaced(replica).is_some();
            }

            // The mirror only carries the writes to the disks.
            scope.has_all_writes(replica)
                && scope.has_all_snapshots(replica)
                && !self.watch.as_ref().is_some_and(Watch::has_seen_change)
        };
        let is_missing =
            !scopes.iter().all(is_current) || !group::is_one_moment(scopes.iter().copied(), holder);
        let is_early = is_missing || mirror::is_long(ctx, scopes[0].id(), holder);

        let pause = self.retry.or(is_early.then_some(BACKOFF.min));
        pause.is_some_and(|pause| now >= ended + pause)
    }
}

/// Runs a round without limits for each replica of the selected instances and their groups, whether it is due or not.
pub async fn replicate_now(ctx: &Context, is_selected: impl Fn(InstanceId) -> bool) -> Result<()> {
    let scopes = scope::own(ctx).await?;
    let selected = scopes.iter().filter(|scope| scope.group.ids.iter().any(|id| is_selected(*id)));
    let scopes = Vec::from_iter(selected.cloned());

    let mut rounds = Vec::new();
    for (scopes, holder) in reachable(ctx, &scopes).await? {
        rounds.push(run(ctx.clone(), Route::new(&scopes, holder), Occasion::Shutdown).boxed());
    }
    let results = join_all(rounds).await;

    record(ctx, &results).await?;
    results.into_iter().try_for_each(|conclusion| conclusion.result.map(drop))
}

/// Returns the costs of the latest rounds of this member.
pub fn costs(ctx: &Context) -> MutexGuard<'_, HashMap<Key, Cost>> {
    shared::state(ctx).costs.lock()
}

/// Returns the groups with each of their holders that can receive a round now.
async fn reachable<'a>(
    ctx: &Context,
    scopes: &'a [Scope],
) -> Result<Vec<(Vec<&'a Scope>, OtherMember)>> {
    let members = if scopes.is_empty() { Vec::new() } else { lookup::answering(ctx).await? };

    let mut all = Vec::new();
    for group in group::divide(scopes, |scope| scope) {
        let first = group[0];
        for replica in first.replicas.iter().filter(|replica| !first.has_remains_on(replica.node)) {
            let holder = members.iter().find(|member| member.id == replica.node);
            all.extend(holder.map(|holder| (group.clone(), holder.clone())));
        }
    }
    Ok(all)
}

/// Runs a round that is due. The watch begins first, so each change is either in the point or starts another round.
async fn run_regular(ctx: Context, route: Route) -> Ended {
    let watch = Watch::begin(&ctx, &route.scopes[0]).await;
    Ended { conclusion: run(ctx, route, Occasion::Regular).await, watch }
}

/// Runs one round under the locks of its replicas, logs the result and notes the cost.
async fn run(ctx: Context, Route { mut scopes, holder }: Route, occasion: Occasion) -> Conclusion {
    let ids = Vec::from_iter(scopes.iter().map(Scope::id));
    let _locked = ctx.jobs.lock(replica_locks(&ids, holder.id)).await;

    let started = Instant::now();
    let outcome = async {
        // Another round may have ended in the meantime.
        for scope in &mut scopes {
            let id = scope.id();
            scope.replicas = ctx.db.read_local(|tx| replicas::of_instance(tx, id)).await?;
        }
        Round::new(&ctx, &ids, &holder, occasion).run(&scopes).await
    };
    let outcome = outcome.await;

    let instance = &scopes[0].instance.row.name;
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
            let cost = Cost { duration, bytes: *bytes };
            costs(&ctx).extend(ids.iter().map(|id| ((*id, holder.id), cost)));
        }
        Err(error) if is_cancelled(error) => {
            tracing::debug!(instance, member, %error, "A round was cancelled");
        }
        Err(error) => tracing::warn!(instance, member, "A round has failed: {}", error.chain()),
    }
    Conclusion { ids, holder: holder.id, result: outcome }
}

/// Stores the times and the errors of rounds in one write.
async fn record(ctx: &Context, results: &[Conclusion]) -> Result<()> {
    if results.is_empty() {
        return Ok(());
    }

    let owner = ctx.node.id();
    let written = ctx.db.write_idempotent(|tx| {
        for Conclusion { ids, holder, result } in results {
            for id in ids {
                match result {
                    Ok(outcome) => outcome.confirm(tx, *id, owner)?,
                    Err(error) if is_cancelled(error) => {}
                    Err(error) => {
                        let Some(replica) = replicas::get(tx, *id, *holder)? else { continue };
                        replicas::store(tx, &Replica { error: error.message.clone(), ..replica })?;
                    }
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
