//! The leader's side of a round.

use super::calls::{self, Call};
use super::offer::{Contents, Offer};
use super::shared::{self, Outflow};
use super::unit::Unit;
use crate::data::link::{Link, malformed};
use crate::data::round::{Receiver, Round, Step, Track, Turn};
use crate::data::transfer::frames::{self, Frame, Sink};
use crate::data::{shared as data, tracking};
use crate::replicas::retention;
use crate::volumes::capacity;
use base::id::{InstanceId, PointId};
use base::limits;
use futures::FutureExt;
use futures::future::BoxFuture;
use host::storage::volumes::points::{Capture, Description, Present, Store};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::cluster_links::StoredLink;
use lxd_member::db::tables::volumes::{self, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::peers::bandwidth;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::locks::{files_lock, place_lock, volume_lock};
use lxd_resources::pools::{mounted_pool, no_pool};
use shared_api::instances::identity::BASE_IMAGE;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The longest pause after a failed round.
const RETRY_MAX: Duration = Duration::from_secs(300);

/// The latest point that the standby has confirmed of a volume. After a restart, the standby describes its files instead.
#[derive(Clone)]
pub(super) struct Base {
    pub volume: Volume,
    pub store: Store,
    pub point: Option<PointId>,
    /// The settings that the standby has received with the point.
    pub contents: Option<Arc<Contents>>,
    /// The end of the pause after a failed round.
    pub retry_at: Instant,
}

/// The terms on which the units of a project are sent.
pub(super) struct Sender<'a> {
    pub ctx: &'a Context,
    pub project: &'a str,
    pub link: StoredLink,
    pub generation: u32,
    pub outflow: Outflow,
    /// The limit in bytes per second.
    pub rate: Option<NonZeroU64>,
    /// The longest interruption after which a round continues.
    pub patience: Duration,
}

/// The standby while it receives the sections of a unit.
struct Standby<'a> {
    ctx: &'a Context,
    unit: &'a Unit,
    link: &'a Link,
    to: Sink,
}

impl Base {
    /// Returns the bases of a locked unit, in the order of its volumes.
    pub(super) async fn of(ctx: &Context, unit: &Unit) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for volume in &unit.volumes {
            let known = shared::state(ctx).bases.lock().get(&volume.id).cloned();
            let base = match known {
                // The standby has another copy for another name.
                Some(base)
                    if (&base.volume.pool, &base.volume.name) == (&volume.pool, &volume.name) =>
                {
                    base
                }
                moved => {
                    if let Some(former) = moved {
                        former.delete(ctx).await?;
                    }
                    Self::new(ctx, volume).await?
                }
            };
            all.push(Self { volume: volume.clone(), ..base });
        }
        Ok(all)
    }

    /// Returns whether the volume certainly has the files of the point.
    pub(super) async fn is_unchanged(&self) -> Result<bool> {
        let Some(point) = self.usable() else { return Ok(false) };
        self.store.is_unchanged(&self.volume.on_host(), point).await.map_err(host_error)
    }

    /// Deletes the base with its files.
    pub(super) async fn delete(&self, ctx: &Context) -> Result<()> {
        shared::state(ctx).bases.lock().remove(&self.volume.id);
        data::state(ctx).standby_points.lock().remove(&self.volume.id.instance());
        self.store.delete().await.map_err(host_error)
    }

    async fn new(ctx: &Context, volume: &Volume) -> Result<Self> {
        let pool = mounted_pool(ctx, &volume.pool).await?.ok_or_else(no_pool)?;
        let store = Store::for_standby(&pool.with_volume_size(capacity(volume)));
        let volume = volume.clone();
        Ok(Self { volume, store, point: None, contents: None, retry_at: Instant::now() })
    }

    fn usable(&self) -> Option<PointId> {
        self.point.filter(|point| self.store.can_send_from(*point))
    }

    /// Keeps the base for the next round, and deletes all other data in its store.
    async fn keep(self, ctx: &Context) -> Result<()> {
        shared::state(ctx).bases.lock().insert(self.volume.id, self.clone());

        let present = self.store.points().map_err(host_error)?;
        self.store.prune(self.point.as_slice(), &present).await.map_err(host_error)
    }
}

impl Sender<'_> {
    /// Sends a point of a locked unit, and returns a time just before its moment.
    pub(super) async fn send(
        &self,
        unit: &Unit,
        contents: &Arc<Contents>,
        bases: Vec<Base>,
    ) -> Result<Timestamp> {
        let ctx = self.ctx;
        let offer = Offer {
            generation: self.generation,
            point: PointId::random(),
            contents: Contents::clone(contents),
            bases: bases.iter().map(Base::usable).collect(),
        };
        track(ctx, unit, offer.bases.iter().flatten().copied().chain([offer.point]).collect());

        let begun = Instant::now();
        let sent = self.call(unit, &offer, &bases).boxed().await;

        // A round that fails at its end would otherwise fill the link without a pause.
        let retry_at = Instant::now() + begun.elapsed().min(RETRY_MAX);
        let mut kept = Ok(());
        for base in bases {
            let point = Some(offer.point);
            let contents = Some(Arc::clone(contents));
            let next = match sent {
                Ok(_) => Base { point, contents, ..base },
                Err(_) => Base { retry_at, ..base },
            };
            kept = kept.and(next.keep(ctx).await);
        }

        if sent.is_ok() {
            track(ctx, unit, vec![offer.point]);
        }
        for id in unit.instance_ids() {
            tracking::forget_unused(ctx, id).await;
        }
        sent.and_then(|taken| kept.map(|()| taken))
    }

    async fn call(&self, unit: &Unit, offer: &Offer, bases: &[Base]) -> Result<Timestamp> {
        require_originals(self.ctx, unit).await?;
        let has_machine = unit.instances.iter().any(|one| one.row.kind.needs_hypervisor());
        let call =
            Call::Round { project: self.project.to_owned(), names: unit.names(), has_machine };

        let mut taken = Timestamp::UNIX_EPOCH;
        let work = async |link: Link| {
            link.send(offer).await?;
            let captures = Box::pin(begin(&link, offer, bases)).await?;
            taken = self.stream(&link, unit, captures).boxed().await?;
            link.receive().await
        };
        let cancel = self.outflow.cancel.child_token();
        calls::run(self.ctx, &self.link, call, self.patience, cancel, work).await?;
        Ok(taken)
    }

    /// Captures the volumes at one moment, and sends their sections.
    async fn stream(&self, link: &Link, unit: &Unit, captures: Vec<Capture>) -> Result<Timestamp> {
        let (to, sent) = frames::channel();
        let mut data = bandwidth::compress(frames::encode(sent));
        if let Some(rate) = self.rate {
            data = self.outflow.budget.limit(data, rate);
        }

        let standby = Standby { ctx: self.ctx, unit, link, to };
        let read = standby.read(captures).boxed();
        let (read, sent) = tokio::join!(read, link.unless_closed(link.send_all(data)));
        sent?.and(read)
    }
}

impl Standby<'_> {
    /// Runs the round, and ends the stream.
    async fn read(self, mut captures: Vec<Capture>) -> Result<Timestamp> {
        let Self { ctx, unit, .. } = self;
        let mut tracks = Vec::new();
        for (capture, volume) in captures.iter_mut().zip(&unit.volumes) {
            tracks.push(Track { capture, writer: writer(unit, volume) });
        }
        let round = Round { ctx, users: &unit.instance_ids(), receiver: &self };
        let taken = round.run(&mut tracks).boxed().await?;

        for capture in captures {
            capture.finish().await.map_err(host_error)?;
        }
        // A disk that has failed during the round can look like an empty volume.
        require_originals(ctx, unit).await?;
        self.to.send(Frame::Complete).await.map(|()| taken)
    }

    /// Locks the unit for the capture of its point, which does not wait for the link.
    async fn lock(&self) -> Result<Turn<'_>> {
        let Self { ctx, unit, link, .. } = self;
        let custom = Vec::from_iter(unit.custom().iter().map(|volume| volume_lock(volume.id)));
        let instances = link.unless_closed(ctx.jobs.lock(unit.instance_locks())).await?;
        let _locks = vec![instances, link.unless_closed(ctx.jobs.lock(custom)).await?];

        require_same(ctx, unit).await.map(|()| Turn { _locks, ..Turn::default() })
    }
}

impl Receiver for Standby<'_> {
    fn take<'a>(&'a self, track: usize, capture: &'a mut Capture) -> BoxFuture<'a, Result<()>> {
        self.to.take(track, capture)
    }

    fn admit(&self, step: Step) -> BoxFuture<'_, Result<Turn<'_>>> {
        match step {
            Step::Fix => self.lock().boxed(),
            Step::Send | Step::Confirm | Step::Reopen => self.to.admit(step),
        }
    }
}

/// Reads which files the standby has, and begins the capture of each volume.
async fn begin(link: &Link, offer: &Offer, bases: &[Base]) -> Result<Vec<Capture>> {
    let has_bases: Vec<bool> = link.receive().await?;
    if has_bases.len() != bases.len() {
        return Err(malformed());
    }

    let mut captures = Vec::new();
    for ((base, offered), has_base) in bases.iter().zip(&offer.bases).zip(has_bases) {
        let present = match offered.filter(|_| has_base) {
            Some(point) => Present::Point(point),
            None => {
                let bytes = link.receive_bytes(limits::CHECKSUMS_BYTES_MAX).await?;
                Present::Described(Description::decode(&bytes).ok_or_else(malformed)?)
            }
        };
        let volume = base.volume.on_host();
        let capture = base.store.begin_for_standby(&volume, offer.point, present);
        captures.push(capture.await.map_err(host_error)?);
    }
    Ok(captures)
}

/// Returns an error unless this member still has the data of a unit.
pub(super) async fn require_originals(ctx: &Context, unit: &Unit) -> Result<()> {
    require_same(ctx, unit).await?;

    let ids = Vec::from_iter(unit.volumes.iter().map(|volume| volume.id));
    retention::last_copy(ctx, &ids, &[]).await?.map_or(Ok(()), |reason| Err(Error::invalid(reason)))
}

/// Returns a conflict if the paths of the volumes may have other data than the offer describes.
async fn require_same(ctx: &Context, unit: &Unit) -> Result<()> {
    let place = |volume: &Volume| (volume.node, volume.pool.clone(), volume.full_name());
    let is_same = ctx.db.read(|tx| {
        for volume in &unit.volumes {
            if volumes::by_id(tx, volume.id)?.as_ref().map(place) != Some(place(volume)) {
                return Ok(false);
            }
        }
        for Expanded { row, devices, .. } in &unit.instances {
            let now = expand::by_id(tx, row.id)?;
            if now.devices != *devices
                || now.row.config.get(BASE_IMAGE) != row.config.get(BASE_IMAGE)
            {
                return Ok(false);
            }
        }
        Ok(true)
    });

    let locks = unit.instance_ids().into_iter().flat_map(|id| [files_lock(id), place_lock(id)]);
    if !is_same.await? || locks.into_iter().any(|lock| ctx.jobs.is_unfinished(&lock)) {
        return Err(Error::conflict("The instance or volume was changed during the round"));
    }
    Ok(())
}

/// Returns the only instance that writes to a block volume.
fn writer(unit: &Unit, volume: &Volume) -> Option<InstanceId> {
    let mut users = unit.instances.iter().filter(|instance| match volume.kind {
        volumes::Kind::Container => instance.row.id.volume() == volume.id,
        volumes::Kind::Custom => instance.uses_volume(&volume.pool, &volume.name),
    });
    users.next().filter(|_| volume.is_block && users.next().is_none()).map(|user| user.row.id)
}

/// Lets the machines of a unit record the changes of their disks since some points.
fn track(ctx: &Context, unit: &Unit, points: Vec<PointId>) {
    let machines = unit.instances.iter().filter(|one| one.row.kind.has_block_disks());
    data::state(ctx).standby_points.lock().extend(machines.map(|one| (one.row.id, points.clone())));
}
