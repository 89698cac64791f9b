//! The return of a former owner. It delivers the data that the replica lacked as snapshots, and then deletes its volumes.

use super::guarding::set_mark;
use super::originals;
use base::failpoint::reached;
use base::id::InstanceId;
use futures::FutureExt;
use host::instance::Mark;
use host::storage::volumes::has_snapshot;
use host::storage::volumes::points::{Source, Store};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::failovers::{self, Failover, Original, Remainder};
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::db::tables::snapshots::{self, Snapshot};
use lxd_member::db::tables::volumes::{self, Kind};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_member::peers::lookup;
use lxd_member::tasks::Task;
use lxd_resources::model::cache;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, instance_lock, name_lock, volume_lock};
use lxd_resources::model::root_disk::RootDisk;
use lxd_resources::pools;
use lxd_workloads::data::claims::{self, User};
use lxd_workloads::data::delete::delete_volumes;
use lxd_workloads::data::exports;
use lxd_workloads::instances::forget_container;
use lxd_workloads::replicas::scope::replicated;
use lxd_workloads::replicas::sender::Sender;
use lxd_workloads::replicas::{holder, pool, retention, store, store_error};
use lxd_workloads::volumes::list_delivered;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shared_api::paths;
use std::time::Duration;

const DELIVERING: &str = "Delivering data of instance";

/// The task that delivers and deletes the data of instances that have failed over from this member.
pub struct Salvage;

/// A request to turn a point that a former owner has sent into a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Delivery {
    instance: InstanceId,
    /// The volume whose store has the point.
    volume: Replicated,
    snapshot: Snapshot<Value>,
}

impl Task<Context> for Salvage {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(2));
    const RETRY: Option<Duration> = Some(Duration::from_secs(10));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let pending = cache::list(ctx, |tx, _| failovers::pending(tx)).await?;
        let own = Vec::from_iter(pending.iter().filter(|failover| failover.node == ctx.node.id()));

        let mut result = Ok(());
        for &failover in &own {
            let id = failover.instance;
            // The data is delivered when its disk returns.
            if failover.remains.iter().any(|volume| pools::failure(ctx, &volume.pool).is_some()) {
                continue;
            }
            if originals::await_operator(failover) {
                continue;
            }

            // The instances of a group have failed over at the same time, and can write to each other's volumes.
            let group = own.iter().filter(|other| other.summary.date == failover.summary.date);
            let group = Vec::from_iter(group.map(|other| other.instance));
            if let Err(error) = salvage(ctx, failover.clone(), &group).boxed().await {
                tracing::warn!(%id, "Data from before a failover is still here: {}", error.chain());
                result = Err(error);
            }
        }
        result
    }
}

/// Stores a snapshot of a former owner. It can be repeated.
pub async fn accept_delivery(ctx: &Context, delivery: Delivery) -> Result<()> {
    let Delivery { instance, volume, mut snapshot } = delivery;
    let id = volume.id;
    let point = snapshot.id.point();
    let _locked = ctx.jobs.lock([instance_lock(id.instance()), volume_lock(id)]).await;

    let steps = async |job: &mut Job| {
        let read = |tx: &mut Tx<'_>| {
            Ok((
                volumes::by_id(tx, id)?,
                snapshots::names(tx, id)?,
                snapshots::exists(tx, snapshot.id)?,
            ))
        };
        let (row, names, exists) = ctx.db.read(read).await?;
        let row = row.filter(|row| row.node == ctx.node.id() && row.pool == volume.pool);
        let name =
            row.ok_or_else(|| Error::conflict("The volume was moved in the meantime"))?.on_host();

        let pool = pool(ctx, &volume).await?;
        let store = store(ctx, instance, &volume).await?;
        if !exists {
            // The new owner may have given the name to another snapshot.
            while names.contains(&snapshot.name) || has_snapshot(&pool, &name, &snapshot.name) {
                snapshot.name.push_str("-lost");
            }

            let claim = claims::snapshots(
                job,
                &pool,
                &name,
                vec![snapshot.name.clone()],
                User::Snapshot(snapshot.id),
            )
            .await?;
            holder::require_begun(ctx, instance, point)?;
            store.seal(point).await.map_err(store_error)?;
            store.activate(point, &claim, Some(&snapshot.name)).await.map_err(store_error)?;

            let node = ctx.node.id();
            let is_incomplete = store.incomplete_files(point).map_err(store_error)?.is_some();
            let inserted = ctx.db.write_idempotent(|tx| {
                if is_incomplete {
                    failovers::note_missing_attributes(tx, id)?;
                }
                snapshots::insert_on(tx, &snapshot, node)?;
                list_delivered(tx, instance, &snapshot.created)
            });
            inserted.await?;
        }
        store.prune(&[], &[point]).await.map_err(store_error)
    };
    ctx.jobs.run(ctx, "Receiving snapshot", [data_lock(id)], steps).await
}

/// Delivers the data that this member still has of an instance that has failed over, deletes it here, and ends the failover.
/// The `group` includes the instance.
async fn salvage(ctx: &Context, failover: Failover, group: &[InstanceId]) -> Result<()> {
    let id = failover.instance;
    for &user in group {
        // The failover of another instance may have ended since the list was read.
        let is_pending = |tx: &mut Tx<'_>| failovers::is_pending(tx, user, failover.node);
        if user == id || ctx.db.read_local(is_pending).await? {
            set_mark(ctx, user, Some(Mark::Revoked)).await?;
        }
    }

    // The marks have ended the instances, so the data no longer changes.
    let names = failover.remains.iter().map(|volume| name_lock(&volume.name.on_host()));
    let names = Vec::from_iter(names);
    let data =
        failover.remains.iter().flat_map(|volume| [data_lock(volume.id), volume_lock(volume.id)]);
    let data = Vec::from_iter(data);

    let steps = async |_: &mut Job| {
        ctx.runtime().close_files(id).await;
        // The root volume is the last. Its snapshot stands for those of the others, even if it has no newer data.
        let mut newer_data = None;
        for volume in failover.remains.iter().rev() {
            let is_needed = newer_data.is_some() && volume.id == id.volume();
            Salvaged { ctx, instance: id, volume, is_needed }.run().await?;
            if newer_data.is_none()
                && ctx.db.read(|tx| snapshots::exists(tx, volume.lost.id)).await?
            {
                newer_data = Some(&volume.lost.name);
            }
        }

        // A volume may have been deleted, have got another id, or have become unique since the failover was read.
        if !ctx.db.read(failovers::pending).await?.contains(&failover) {
            return Ok(());
        }

        let mut delivered = failover.clone();
        if let Some(snapshot) = newer_data {
            delivered.summary.snapshot.clone_from(snapshot);
        }
        if originals::keep(&mut delivered) {
            let kept = ctx.db.write_idempotent(|tx| {
                let is_current = failovers::pending(tx)?.contains(&failover);
                if is_current { failovers::store(tx, &delivered) } else { Ok(()) }
            });
            return kept.await;
        }

        forget_container(ctx, id).await?;
        delivered.remains.clear();
        ctx.db.write_idempotent(|tx| failovers::store(tx, &delivered)).await?;

        // The mark stays until the failover has ended in the database, which would otherwise renew it.
        set_mark(ctx, id, None).await
    };

    // Unfinished jobs on these objects end first. The order of the locks is that of a renaming.
    let locked = async |_: &mut Job| {
        let _locked = ctx.jobs.lock([instance_lock(id)]).await;
        ctx.jobs.run(ctx, DELIVERING, data, steps).await
    };
    ctx.jobs.run(ctx, DELIVERING, names, locked).await
}

/// A volume that has stayed on this member.
struct Salvaged<'a> {
    ctx: &'a Context,
    instance: InstanceId,
    volume: &'a Remainder,
    /// Whether its contents become a snapshot even if the replica had all of them.
    is_needed: bool,
}

impl Salvaged<'_> {
    async fn run(&self) -> Result<()> {
        let Self { ctx, volume: Remainder { id, pool: pool_name, name, .. }, .. } = *self;
        let read = ctx.db.read(|tx| Ok((volumes::by_id(tx, *id)?, volumes::list(tx)?)));
        let (present, all) = read.await?;

        // Another volume can have the place if an earlier attempt has deleted the data.
        if all.iter().any(|volume| {
            volume.node == ctx.node.id() && volume.pool == *pool_name && volume.full_name() == *name
        }) {
            return Ok(());
        }
        if self.volume.is_deleted {
            exports::delete_all(ctx, *id)?;
            return delete_volumes(ctx, pool_name, &name.on_host(), *id).await;
        }

        // The volume may have been lost with its new owner. A warning leads to `lxd recover`.
        let Some(present) = present else { return Ok(()) };
        if self.volume.original != Original::Kept {
            self.deliver(&present).await?;
        }
        if ctx.db.read(|tx| originals::must_stay(tx, self.volume)).await? {
            return Ok(());
        }

        if let Some(reason) = retention::last_copy(ctx, &[*id], &[]).await? {
            return Err(Error::unavailable(reason));
        }
        reached("salvage: delivered");
        delete_volumes(ctx, pool_name, &name.on_host(), *id).await
    }

    /// Sends the missing snapshots and the contents to the member that has the volume now.
    async fn deliver(&self, present: &volumes::Volume) -> Result<()> {
        let Self { ctx, instance, volume, is_needed } = *self;
        let Some(point) = volume.point else { return Ok(()) };
        let mut target = replicated(present, Vec::new());
        if present.kind == Kind::Container {
            let read = ctx.db.read_local(|tx| expand::by_id(tx, instance));
            let disk = RootDisk::of(&read.await?);
            target.size = disk.capacity();
            target.length = disk.length();
        }

        let pool = pool(ctx, &Replicated { pool: volume.pool.clone(), ..target.clone() }).await?;
        let store = Store::new(&pool, instance, &volume.name.on_host());
        let mut sources = Vec::new();
        for snapshot in volume
            .snapshots
            .iter()
            .filter(|snapshot| has_snapshot(&pool, &volume.name.on_host(), &snapshot.name))
        {
            sources
                .push((Source::Snapshot(volume.name.on_host(), snapshot.name.clone()), snapshot));
        }

        let is_unchanged = async || {
            Ok::<_, Error>(
                store.can_send_from(point)
                    && store
                        .is_unchanged(&volume.name.on_host(), point)
                        .await
                        .map_err(store_error)?,
            )
        };
        // A link to a volume that is not mounted must lead to an error.
        if volume.name.on_host().path(&pool.path()).symlink_metadata().is_ok()
            && (is_needed || !is_unchanged().await?)
        {
            sources.push((Source::Volume(volume.name.on_host()), &volume.lost));
        }

        let receiver = &lookup::existing(ctx, present.node).await?;
        let sender = Sender {
            ctx,
            instance,
            receiver,
            round: None,
            is_urgent: false,
            bytes: Default::default(),
            progress: None,
        };
        for (source, snapshot) in sources {
            if !ctx.db.read(|tx| snapshots::exists(tx, snapshot.id)).await? {
                sender.send_point(&store, source, &target, snapshot.id.point(), point).await?;
                let delivery =
                    Delivery { instance, volume: target.clone(), snapshot: snapshot.clone() };
                sender.post::<()>(paths::INTERNAL_FAILOVER_DATA, &delivery).await?;
            }
        }
        Ok(())
    }
}
