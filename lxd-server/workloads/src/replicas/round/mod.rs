//! One round: the owner of an instance brings the replica on one holder up to date.

mod snapshots;

use super::holder::{Step, Stock, replaced};
use super::mirror::{self, Assurance, tails};
use super::scope::{self, Scope};
use super::sender::{Base, Sender};
use super::shared;
use super::tracking::{self, Tracked};
use super::{pause_lock, pool, retention, store, store_error};
use crate::data::file_leases::FileLeases;
use crate::data::pause;
use base::clock;
use base::id::{InstanceId, MemberId, PointId, SnapshotId};
use base::limits::{FIRST_ROUNDS_MAX, ROUNDS_MAX};
use futures::FutureExt;
use host::instance::Mark;
use host::storage::Pool;
use host::storage::volumes::replica::{Capture, Part, Source};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::replicas::{self, Contents, Replica};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_member::operations::Progress;
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::locks::{instance_lock, volume_lock};
use shared_api::config::{Devices, device};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Semaphore, SemaphorePermit};

/// A round whose caller holds the `replica_lock` of its holder.
pub(crate) struct Round<'a> {
    ctx: &'a Context,
    id: InstanceId,
    holder: &'a OtherMember,
    occasion: Occasion,
    bytes: Arc<AtomicU64>,
    progress: Option<&'a Progress>,
}

/// The reason for a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The instance is in use.
    Regular,
    /// The host shuts down, so no limit applies.
    Shutdown,
    /// The caller has locked the instance and its volumes, and stopped it for a move. No limit applies.
    Last,
    /// A live move needs the replica in sync. No limit applies.
    LiveMove,
}

/// The writes that a replica gets after its point.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LaterWrites {
    /// They wait for the next round.
    None,
    /// The guest waits until the holder has them.
    Mirrored,
}

/// The result of a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome {
    pub instance: InstanceId,
    /// The node id of the holder.
    pub holder: MemberId,
    pub point: PointId,
    /// The time at which the instance had the data of the point. The database lacks it until [`Self::confirm`].
    pub taken: Timestamp,
    pub bytes: u64,
}

/// A transfer that is pending in the row of the replica.
struct Pending<'a> {
    sender: Sender<'a>,
    /// The instance as the write of that row has read it.
    scope: Scope,
}

/// The volumes of an instance at one moment.
struct Fixed {
    /// The last section of each volume, which has yet to be sent.
    parts: Vec<Part>,
    /// A time just before that moment.
    taken: Timestamp,
}

/// A point that the holder has committed.
struct Committed {
    contents: Contents,
    /// The time at which the instance had this data.
    taken: Timestamp,
}

/// The limits for concurrent rounds of this member. Those without a base take long, so they have their own.
pub(super) struct Turns {
    first: Semaphore,
    later: Semaphore,
    /// For the search for changes.
    checks: Semaphore,
    /// For the capture of a point, during which an instance is locked and may be paused.
    captures: Semaphore,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            first: Semaphore::new(FIRST_ROUNDS_MAX),
            later: Semaphore::new(ROUNDS_MAX),
            checks: Semaphore::new(ROUNDS_MAX),
            captures: Semaphore::new(ROUNDS_MAX),
        }
    }
}

impl Outcome {
    /// Records the time, if the replica still has the point and the member `owner` the instance.
    pub(crate) fn confirm(&self, tx: &mut Tx<'_>, owner: MemberId) -> Result<()> {
        let is_owner = instances::is_on_member(tx, self.instance, owner)?;
        let has_point = |one: &Replica| one.complete().is_some_and(|held| held.point == self.point);

        match replicas::get(tx, self.instance, self.holder)?.filter(has_point) {
            Some(replica) if is_owner => {
                let taken = replica.taken.max(Some(self.taken));
                replicas::store(tx, &Replica { taken, ..replica })
            }
            _ => Ok(()),
        }
    }
}

impl<'a> Round<'a> {
    pub(crate) fn new(
        ctx: &'a Context,
        id: InstanceId,
        holder: &'a OtherMember,
        occasion: Occasion,
    ) -> Self {
        Self { ctx, id, holder, occasion, bytes: Arc::default(), progress: None }
    }

    /// Shows the transfer to the client of an operation.
    pub(crate) fn with_progress(self, progress: &'a Progress) -> Self {
        Self { progress: Some(progress), ..self }
    }

    /// Sends the changes of the volumes, and then the missing snapshots. `scope` may be outdated.
    pub(crate) async fn run(&self, scope: &Scope) -> Result<Outcome> {
        let replica = self.replica(scope)?;
        self.require_originals(scope, replica).await?;

        // After an error, only a round that reaches the holder shows that its replica is intact.
        let mut current = scope.current(replica).filter(|_| replica.error.is_empty());
        let mut later = LaterWrites::None;
        if scope.is_synchronous() || self.occasion == Occasion::LiveMove {
            let is_ready = mirror::is_ready(self.ctx, self.id, self.holder.id).await?;
            if !is_ready || replica.complete().is_none() {
                // A replica catches up before the guest has to wait for it.
                self.update(scope, current.take(), LaterWrites::None).boxed().await?;
            }
            current = current.filter(|held| held.is_in_sync);
            later = LaterWrites::Mirrored;
        }

        let Committed { contents, taken } = self.update(scope, current, later).boxed().await?;
        let point = contents.point;
        self.send_snapshots(scope, contents).boxed().await?;

        let bytes = self.bytes.load(Ordering::Relaxed);
        Ok(Outcome { instance: self.id, holder: self.holder.id, point, taken, bytes })
    }

    /// Sends a new point, unless the volumes still have the data of the `current` one.
    async fn update(
        &self,
        scope: &Scope,
        current: Option<&Contents>,
        later: LaterWrites,
    ) -> Result<Committed> {
        // The time precedes the search for changes, so an unchanged replica has all writes up to it.
        let now = clock::now();
        if let Some(held) = current
            && self.is_unchanged(scope, held).await?
        {
            return Ok(Committed { contents: held.clone(), taken: now });
        }

        let instance = &scope.instance.row.name;
        let send = |usage| self.send_point(usage, later).boxed();
        let sent = Base::with_fallback(instance, &self.holder.name, send).await;

        // The point of a failed round stays pending until the next one.
        self.prune(scope).await?;
        sent
    }

    /// Returns the holder's replica, or an error if this member may no longer send rounds to it.
    fn replica<'s>(&self, scope: &'s Scope) -> Result<&'s Replica> {
        let replica = scope.replicas.iter().find(|replica| replica.node == self.holder.id);
        let is_own = scope.instance.row.node == self.ctx.node.id();
        replica.filter(|_| is_own && !scope.has_remains_on(self.holder.id)).ok_or_else(replaced)
    }

    /// Returns an error if this member lacks data that the round would send, replace or drop.
    async fn require_originals(&self, scope: &Scope, replica: &Replica) -> Result<()> {
        let mut ids = replica.volume_ids();
        ids.extend(scope.volumes.iter().map(|volume| volume.id));
        ids.sort_unstable();
        ids.dedup();

        match retention::last_copy(self.ctx, &ids, &[]).await? {
            // A job may be renaming the data.
            Some(_) if self.ctx.jobs.is_locked(&instance_lock(self.id)) => Err(replaced()),
            Some(reason) => Err(Error::invalid(reason)),
            None => Ok(()),
        }
    }

    /// Returns whether all volumes still have the data of the point `held`.
    async fn is_unchanged(&self, scope: &Scope, held: &Contents) -> Result<bool> {
        let _turn = self.wait_for(&shared::state(self.ctx).turns.checks).await;

        for volume in &scope.volumes {
            let store = store(self.ctx, self.id, volume).await?;
            if !store.can_send_from(held.point) {
                return Ok(false);
            }

            let name = volume.name.on_host();
            if !store.is_unchanged(&name, held.point).await.map_err(store_error)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes a new round the pending one of the replica, which ends all earlier ones.
    async fn begin(&self) -> Result<Pending<'a>> {
        let Self { ctx, id, holder, .. } = *self;
        let round = Some(PointId::random());
        let begun = ctx.db.write_idempotent(|tx| {
            let scope = scope::by_id(tx, id)?;
            replicas::store(tx, &Replica { pending: round, ..self.replica(&scope)?.clone() })?;
            Ok(scope)
        });
        let scope = begun.await?;

        let sender = Sender {
            ctx,
            instance: id,
            receiver: holder,
            round,
            is_urgent: self.occasion != Occasion::Regular,
            bytes: Arc::clone(&self.bytes),
            progress: self.progress,
        };
        Ok(Pending { sender, scope })
    }

    /// Sends and commits a point of all volumes.
    async fn send_point(&self, usage: Base, later: LaterWrites) -> Result<Committed> {
        // The point is pending before it has files, so the `prune` of another holder's round keeps them.
        let Pending { sender, scope } = &self.begin().await?;
        let held = self.replica(scope)?.contents.as_ref().map(|held| held.point);
        let point = sender.round.ok_or_else(replaced)?;

        let begin = Step::Begin { volumes: scope.volumes.clone(), point, base: held };
        let stocks = sender.request(begin).await?;
        let assurance = self.attach(scope, later).boxed().await?;

        let base = held.filter(|_| usage == Base::Used);
        let mut volumes = scope.volumes.clone();
        let mut captures = Vec::new();
        let mut pools = Vec::new();
        let mut has_bases = true;
        for (volume, Stock { has_base, snapshots, format }) in volumes.iter_mut().zip(stocks) {
            let store = store(self.ctx, self.id, volume).await?;
            let base = base.filter(|base| has_base && store.can_send_from(*base));
            let capture = store.begin(Source::Volume(volume.name.on_host()), point, base, format);
            captures.push(capture.await.map_err(store_error)?);
            pools.push(pool(self.ctx, volume).await?);
            volume.snapshots.retain(|id| snapshots.contains(id));
            has_bases &= base.is_some();
        }

        // The live passes would wait for one lease after the other, and keep their turn meanwhile.
        let mut leases = FileLeases::new(self.ctx, std::slice::from_ref(&self.id), &pools);
        leases.recall().await?;

        let turns = &shared::state(self.ctx).turns;
        let turns = if has_bases { &turns.later } else { &turns.first };
        let turn = self.wait_for(turns).await;
        for (capture, volume) in captures.iter_mut().zip(&volumes) {
            sender.send_live(capture, volume).await?;
        }

        // A second pause has to capture all volumes again, which drivers that copy them cannot do.
        if self.ctx.runtime.is_running(self.id) && captures.iter().all(Capture::is_live) {
            for capture in &mut captures {
                capture.skip_quiet().await.map_err(store_error)?;
            }
        }

        // Another job can lock the instance for a long time.
        drop(turn);
        let (taken, _turn) = loop {
            let Fixed { parts, taken } = self.fix(scope, &pools, &mut captures).await?;
            let is_complete = self.confirm_all(&mut captures).await?;

            let turn = self.wait_for(turns).await;
            for ((capture, volume), part) in captures.iter_mut().zip(&volumes).zip(parts) {
                sender.send(capture, volume, part).await?;
            }
            if is_complete {
                break (taken, turn);
            }

            // The second pause skips nothing, so it is the last.
            self.require_volumes(scope).await?;
            for (capture, volume) in captures.iter_mut().zip(&volumes) {
                capture.reopen();
                sender.send_live(capture, volume).await?;
            }
        };
        for capture in captures {
            capture.finish().await.map_err(store_error)?;
        }

        // A disk that has failed during the round can look like an empty volume.
        self.require_originals(scope, self.replica(scope)?).await?;

        // A link that fails after this check cancels the round, or makes its result stale.
        let tail = assurance.as_ref().map(Assurance::tail).transpose()?.flatten();
        let disks = disks(&scope.instance.devices);
        let contents = Contents { point, volumes, disks, tail, is_in_sync: assurance.is_some() };

        // If the answer is lost, the database names the point as pending or as complete, and `prune` keeps both.
        sender.request(Step::Commit { contents: contents.clone(), taken: Some(taken) }).await?;
        Ok(Committed { contents, taken })
    }

    /// Begins the tail for the point of a pending round, if it is to be in sync.
    async fn attach(&self, scope: &Scope, later: LaterWrites) -> Result<Option<Assurance>> {
        // The start of the machine only cancels the rounds of complete replicas.
        if later == LaterWrites::None || self.replica(scope)?.complete().is_none() {
            return Ok(None);
        }

        let lock = (self.occasion != Occasion::Last).then(|| instance_lock(self.id));
        let _instance = self.ctx.jobs.lock(lock).await;
        self.require_volumes(scope).await?;
        mirror::attach(self.ctx, scope, self.holder).await.map(Some)
    }

    /// Waits for a turn under one of the limits, which only apply to regular rounds.
    async fn wait_for<'t>(&self, turns: &'t Semaphore) -> Option<SemaphorePermit<'t>> {
        if self.occasion == Occasion::Regular { turns.acquire().await.ok() } else { None }
    }

    /// Captures all volumes at one moment. The instance is paused if it has several, or if a pool needs that.
    async fn fix(&self, scope: &Scope, pools: &[Pool], captures: &mut [Capture]) -> Result<Fixed> {
        let Self { ctx, id, .. } = *self;
        let is_locked = self.occasion == Occasion::Last;
        let _instance = ctx.jobs.lock((!is_locked).then(|| instance_lock(id))).await;
        let customs = scope.volumes.iter().skip(1).filter(|_| !is_locked);
        let _volumes = ctx.jobs.lock(Vec::from_iter(customs.map(|one| volume_lock(one.id)))).await;

        // The turn precedes the check for a stop, so `end_pauses` waits for each regular round that passes it.
        let _turn = self.wait_for(&shared::state(ctx).turns.captures).await;
        let is_revoked = ctx.runtime.mark(id) == Some(Mark::Revoked);
        if self.occasion == Occasion::Regular && (ctx.stop.is_cancelled() || is_revoked) {
            return Err(replaced());
        }

        self.require_volumes(scope).await?;
        let mut tracked = Vec::new();
        for (capture, volume) in captures.iter_mut().zip(&scope.volumes) {
            capture.prepare().await.map_err(store_error)?;
            tracked.push(Tracked::begin(ctx, id, volume, capture.part).await);
        }

        let needs_pause = captures.len() > 1 || captures.iter().any(Capture::needs_pause);
        let paused = Vec::from_iter(needs_pause.then_some(id));
        let locks = (needs_pause && !pause::is_indefinite(ctx, id)).then(|| pause_lock(id));
        let fixed = async {
            let mut parts = Vec::new();
            let taken = clock::now();
            for (capture, tracked) in captures.iter_mut().zip(tracked) {
                parts.push(tracking::fix(capture, tracked).await?);
            }
            Ok(Fixed { parts, taken })
        };

        let steps = async |job: &mut Job| pause::during(ctx, job, &paused, pools, fixed).await;
        ctx.jobs.run(ctx, "Reading instance", locks, steps).await
    }

    /// Returns whether the last sections of all captures complete the point.
    async fn confirm_all(&self, captures: &mut [Capture]) -> Result<bool> {
        for capture in captures.iter_mut().filter(|capture| capture.is_live()) {
            let _turn = self.wait_for(&shared::state(self.ctx).turns.checks).await;
            if !capture.confirm().await.map_err(store_error)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns an error if the replica has ended, or if the paths of its volumes may belong to other ones by now.
    async fn require_volumes(&self, scope: &Scope) -> Result<()> {
        let id = self.id;
        let present = self.ctx.db.read_local(|tx| scope::by_id(tx, id)).await?;

        self.replica(&present)?;
        if present.has_volumes(&scope.volumes) { Ok(()) } else { Err(replaced()) }
    }

    /// Deletes the points of this member that no holder has or receives.
    async fn prune(&self, scope: &Scope) -> Result<()> {
        for volume in &scope.volumes {
            let store = store(self.ctx, self.id, volume).await?;
            // A point is in the database before it has files, so the files are listed first. Likewise, this member
            // only gets a new tail after its database names another owner.
            let present = store.points().map_err(store_error)?;
            let segments = store.segments().map_err(store_error)?;
            let scope = self.ctx.db.read_local(|tx| scope::by_id(tx, self.id)).await?;

            if scope.instance.row.node == self.ctx.node.id() {
                let needed = needed_points(&scope);
                store.prune(&needed, &present).await.map_err(store_error)?;
                tracking::keep(self.ctx, self.id, &needed).await;

                // This member may have been a holder before.
                tails::blocking(move || store.prune_tails(None, &segments)).await?;
            }
        }
        Ok(())
    }
}

/// Waits until no round pauses an instance. None begins after the daemon was asked to stop.
pub async fn end_pauses(ctx: &Context) {
    for _ in 0..ROUNDS_MAX {
        if let Ok(turn) = shared::state(ctx).turns.captures.acquire().await {
            turn.forget();
        }
    }
}

/// Returns the points that the owner of an instance keeps: the bases of its holders, and everything that may be on its way.
fn needed_points(scope: &Scope) -> Vec<PointId> {
    let bases = scope.replicas.iter().filter_map(|replica| Some(replica.contents.as_ref()?.point));
    let pending = scope.replicas.iter().filter_map(|replica| replica.pending);

    let own = scope.volumes.iter().flat_map(|volume| volume.snapshots.iter().copied());
    let remains = scope.failovers.iter().flat_map(|failover| &failover.remains);
    let expected = remains.flat_map(|one| one.snapshots.iter().chain([&one.lost]));
    let snapshots = own.chain(expected.map(|snapshot| snapshot.id));

    bases.chain(pending).chain(snapshots.map(SnapshotId::point)).collect()
}

/// Returns the devices that attach custom volumes.
fn disks(devices: &Devices) -> Devices {
    device::volumes(devices).map(|(name, ..)| (name.to_owned(), devices[name].clone())).collect()
}
