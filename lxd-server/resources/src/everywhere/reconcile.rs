//! Applies the cluster's objects to this host.

use super::delete::{Delete, delete_missed, missed, resume};
use super::gate;
use super::kind::{HostObject, ObjectKind, exists_on};
use crate::model::problems;
use base::id::MemberId;
use futures::{FutureExt, StreamExt, stream};
use lxd_member::context::Context;
use lxd_member::db::Revision;
use lxd_member::db::tables::members;
use lxd_member::db::tables::objects::{Object, State};
use lxd_member::error::{Error, Result};
use lxd_member::peers::notify::{self, Notice};
use lxd_member::tasks::{LastRun, Task};
use shared_api::config::Map;
use shared_api::config::pool::WIPE;
use std::collections::BTreeMap;
use std::future::pending;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// Number of objects that a starting daemon starts concurrently.
const STARTS_AT_ONCE: usize = 16;

/// Creates an object on this host, or starts it with its current keys if it already exists here.
///
/// The database records the object as created on this host after its creation is complete. If the daemon is killed
/// before that, the next start removes the unfinished object.
pub async fn apply_to_host<K: ObjectKind>(ctx: &Context, name: &str) -> Result<()> {
    let rules = K::RULES;
    let node = ctx.node.id();
    delete_missed::<K>(ctx).await?;
    let description = format!("Creating {}", rules.noun);
    let applied = ctx.jobs.run(ctx, &description, [rules.lock(name)], async |job| {
        let _permit = gate::enter(ctx).await?;
        let object = ctx.db.read(|tx| rules.find(tx, name)).await?;
        let mut here = HostObject::of(&object, node);
        if exists_on(&object, node) {
            return K::start(ctx, &here, &K::Lookups::default()).await;
        }
        rules.require_not_deleting(&object)?;
        // Only the request that creates a pool may wipe devices. Later, they can have other contents.
        if object.state != State::Creating {
            here.config.remove(WIPE);
        }
        // The plan fails if there is a conflict, so the undo action only deletes what this job creates.
        let planned = K::plan(ctx, &here).await?;
        let chosen = &(planned != here.config).then(|| rules.split(&object.kind, &planned));
        here.config = planned;
        job.undo(&Delete::<K>::new(here.clone(), Some(object.id))).await?;
        K::create(ctx, &here).await?;
        let written = ctx.db.write_idempotent(|tx| {
            // The object may have been deleted in the meantime.
            let current = rules.find(tx, name)?;
            if current.id != object.id {
                return Err(Error::not_found(rules.missing));
            }
            if let Some((own, shared)) = chosen {
                // The first member chooses missing shared keys for all.
                let mut added = shared.clone();
                added.retain(|key, _| !object.config.contains_key(key));
                if !added.is_empty() {
                    added.extend(current.config);
                    rules.tables.set_config(tx, object.id, MemberId::NONE, &added)?;
                }
                rules.tables.set_config(tx, object.id, node, own)?;
            }
            rules.tables.set_part(tx, object.id, node, State::Created)
        });
        written.await?;
        K::follow_record(ctx, name).await
    });
    applied.await
}

/// Applies an object to the hosts of all members, unless it is still being created.
pub async fn apply_everywhere<K: ObjectKind>(ctx: &Context, name: &str) -> Result<()> {
    let object = ctx.db.read(|tx| K::RULES.find(tx, name)).await?;
    if object.state != State::Created {
        return Ok(());
    }
    K::apply_shared(ctx, &object.kind).await?;
    apply_to_host::<K>(ctx, name).await?;
    notify::members(ctx, Notice::Apply, &(K::RULES.internal_url)(name)).await
}

/// Starts all objects of this host, concurrently because each may wait for a timeout. Failures are reported as warnings.
pub async fn start_all<K: ObjectKind>(ctx: &Context) {
    K::start_together(ctx).await;
    let mut objects = stored::<K>(ctx).await;
    objects.retain(|object| exists_on(object, ctx.node.id()));
    let lookups = &SharedLookups::default();
    let starts = stream::iter(objects).map(|object| start_first::<K>(ctx, object, lookups));
    let problems: Vec<_> = starts.buffer_unordered(STARTS_AT_ONCE).collect().await;
    problems::of(ctx).set_objects(K::RULES.url, problems.into_iter().flatten().collect());
}

/// Starts an object and removes its incomplete data. Returns its URL and the reason if the start fails.
async fn start_first<K: ObjectKind>(
    ctx: &Context,
    object: Object,
    lookups: &SharedLookups<K::Lookups>,
) -> Option<(String, String)> {
    match start_with::<K>(ctx, &object, lookups).await {
        Ok(()) => K::clean(ctx, &HostObject::of(&object, ctx.node.id())).await,
        // The object is started because its deletion may need its devices, but it can be incomplete.
        Err(_) if object.state == State::Deleting => {}
        Err(error) => {
            let name = &object.name;
            let noun = K::RULES.noun;
            tracing::error!(name, "Could not start {noun}: {}", error.chain());
            return Some((K::RULES.url_of(name), error.chain()));
        }
    }
    None
}

/// The task that deletes and creates the objects that were deleted and created while this member was unreachable, and
/// repeats creations and starts that failed. Changed keys are also applied, and deletions that began before the start of the
/// daemon are completed. Failures of objects are reported as warnings. Without failures and changes, a run reads nothing.
pub struct Reconciliation<K> {
    /// The keys and the outcome of the last attempt for each object, by its id.
    outcomes: BTreeMap<i64, (Map, Result<(), String>)>,
    /// The objects that were being deleted at the first run.
    interrupted: Option<Vec<Object>>,
    /// The addresses of the members at the last run.
    addresses: BTreeMap<MemberId, String>,
    /// The inputs of the last run, if it has left nothing to do.
    settled: Option<Inputs>,
    kind: PhantomData<fn() -> K>,
}

/// Everything that can give the reconciliation new work.
struct Inputs {
    database: Revision,
    disturbances: u64,
    is_clustered: bool,
}

impl<K> Default for Reconciliation<K> {
    fn default() -> Self {
        let outcomes = BTreeMap::new();
        let addresses = BTreeMap::new();
        Self { outcomes, interrupted: None, addresses, settled: None, kind: PhantomData }
    }
}

impl<K: ObjectKind> Reconciliation<K> {
    /// Reads and applies the objects. Returns whether nothing is left to do.
    async fn reconcile(&mut self, ctx: &Context) -> bool {
        let Some(objects) = read::<K>(ctx).await else { return false };
        let is_applied = self.apply(ctx, &objects).await;

        // Starts are skipped while the gate is closed.
        is_applied && !objects.iter().any(has_recovered) && gate::enter(ctx).await.is_ok()
    }

    /// Applies the stored objects to this host, and reports the failures. Returns whether there were none.
    async fn apply(&mut self, ctx: &Context, objects: &[Object]) -> bool {
        let deleting =
            || objects.iter().filter(|object| object.state == State::Deleting).cloned().collect();
        let interrupted = self.interrupted.get_or_insert_with(deleting);
        let lookups = &SharedLookups::default();
        let mut problems = Vec::new();
        if let Err(error) = delete_recorded::<K>(ctx).await {
            problems.push((K::RULES.url.to_owned(), error.chain()));
        }
        for object in objects {
            complete_recovered::<K>(ctx, object).await;
            let config = object.config_on(ctx.node.id());
            let former = self.outcomes.get(&object.id);
            let is_interrupted = object.state == State::Deleting
                && interrupted.iter().any(|other| other.id == object.id);
            let applied = match exists_on(object, ctx.node.id()) {
                _ if is_interrupted => resume::<K>(ctx, object).await,
                true if !K::REPAIRS && former == Some(&(config.clone(), Ok(()))) => continue,
                true => start_with::<K>(ctx, object, lookups).await,
                false if object.state.is_pending() || object.state == State::Deleting => continue,
                false => apply_to_host::<K>(ctx, &object.name).await,
            };
            let outcome = applied.map_err(|error| error.chain());
            if let Err(reason) = &outcome
                && former.is_none_or(|(_, former)| *former != outcome)
            {
                let name = &object.name;
                let noun = K::RULES.capital_noun();
                tracing::warn!(name, "{noun} not yet up to date on this member: {reason}");
            }
            if let Err(reason) = &outcome {
                problems.push((K::RULES.url_of(&object.name), reason.clone()));
            }
            self.outcomes.insert(object.id, (config, outcome));
        }
        let is_complete = problems.is_empty();
        problems::of(ctx).set_objects(K::RULES.url, problems);
        is_complete
    }
}

impl<K: ObjectKind> Task<Context> for Reconciliation<K> {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let former = std::mem::replace(&mut self.addresses, ctx.db.status().addresses);
        // The inputs are taken before the work, so that a change during it causes another run.
        let disturbances = K::disturbances(ctx).await;
        let is_clustered = ctx.node.is_clustered();
        let is_settled = self.settled.as_ref().is_some_and(|settled| {
            settled.disturbances == disturbances
                && settled.is_clustered == is_clustered
                && ctx.db.is_current(&settled.database)
        });
        let has_failures =
            problems::of(ctx).objects().get(K::RULES.url).is_some_and(|all| !all.is_empty());
        if is_settled && !has_failures {
            return Ok(());
        }

        if !former.is_empty() && former != self.addresses {
            K::start_together(ctx).await;
        }

        let (is_complete, database) = ctx.db.track(self.reconcile(ctx).boxed()).await;
        self.settled = is_complete.then_some(Inputs { database, disturbances, is_clustered });
        Ok(())
    }

    /// Waits for a change of the members' addresses, because networks connect the members.
    async fn wake_up(&mut self, ctx: &Context, _: LastRun) {
        let mut status = ctx.db.replica().watch();
        let known = self.addresses.iter().map(|(id, address)| (id.get(), address.clone()));
        let known = BTreeMap::from_iter(known);

        let is_closed = status.wait_for(|now| now.addresses != known).await.is_err();
        if is_closed {
            pending::<()>().await;
        }
    }
}

/// Returns whether all members have created their parts of an object, although that failed at first.
fn has_recovered(object: &Object) -> bool {
    object.state == State::Errored && object.parts.iter().all(|part| part.state == State::Created)
}

/// Marks an object as created if it has recovered.
async fn complete_recovered<K: ObjectKind>(ctx: &Context, object: &Object) {
    if !has_recovered(object) {
        return;
    }
    let name = object.name.as_str();
    let rules = K::RULES;
    let complete = ctx.db.write_idempotent(|tx| match rules.tables.by_name(tx, name)? {
        Some(now) if has_recovered(&now) => rules.tables.set_state(tx, now.id, State::Created),
        _ => Ok(()),
    });
    if let Err(error) = complete.await {
        tracing::warn!(name, "A complete {} is still errored: {}", rules.noun, error.chain());
    }
}

/// Deletes objects that were deleted while this member was offline. Only needs a quorum if there are any.
async fn delete_recorded<K: ObjectKind>(ctx: &Context) -> Result<()> {
    let node = ctx.node.id();
    if ctx.db.read_local(|tx| missed::<K>(tx, node)).await?.is_empty() {
        return Ok(());
    }
    delete_missed::<K>(ctx).await
}

/// Reads the objects from this member's database replica, which needs no quorum. Returns none if this server is a witness
/// or was removed from its cluster.
pub(crate) async fn stored<K: ObjectKind>(ctx: &Context) -> Vec<Object> {
    read::<K>(ctx).await.unwrap_or_default()
}

/// Like [`stored`], but returns `None` after a failure.
async fn read<K: ObjectKind>(ctx: &Context) -> Option<Vec<Object>> {
    let node = ctx.node.id();
    let noun = K::RULES.noun;
    let read = ctx.db.read_local(|tx| match members::get(tx, node)? {
        Some(own) if !own.witness => K::RULES.tables.list(tx),
        _ => Ok(Vec::new()),
    });
    read.await
        .inspect_err(|error| tracing::warn!("Could not read the {noun}s: {}", error.chain()))
        .ok()
}

/// Applies the keys in this member's database replica to an object that exists on this host.
pub(crate) async fn start<K: ObjectKind>(ctx: &Context, object: &Object) -> Result<()> {
    start_with::<K>(ctx, object, &SharedLookups::default()).await
}

/// The lookups of several starts. A change of the database replaces them, so that no start undoes a later request.
#[derive(Default)]
struct SharedLookups<L>(parking_lot::Mutex<(Option<Revision>, Arc<L>)>);

impl<L: Default> SharedLookups<L> {
    fn current(&self, ctx: &Context) -> Arc<L> {
        let mut shared = self.0.lock();
        let (revision, lookups) = &mut *shared;
        if !revision.as_ref().is_some_and(|revision| ctx.db.is_current(revision)) {
            *revision = Some(ctx.db.revision());
            *lookups = Arc::default();
        }
        lookups.clone()
    }
}

async fn start_with<K: ObjectKind>(
    ctx: &Context,
    object: &Object,
    lookups: &SharedLookups<K::Lookups>,
) -> Result<()> {
    let _locked = ctx.jobs.lock([K::RULES.lock(&object.name)]).await;
    let Ok(_permit) = gate::enter(ctx).await else { return Ok(()) };

    // The object may have been deleted in the meantime.
    let current = ctx.db.read_local(|tx| K::RULES.tables.by_name(tx, &object.name)).await?;
    match current.filter(|current| current.id == object.id && exists_on(current, ctx.node.id())) {
        Some(current) => {
            K::start(ctx, &HostObject::of(&current, ctx.node.id()), &lookups.current(ctx)).await
        }
        None => Ok(()),
    }
}
