//! The point of a round: all volumes of its instances at one moment.

use super::super::holder::{Share, Step, Stock, replaced};
use super::super::mirror::{self, Assurance};
use super::super::scope::Scope;
use super::super::sender::{Base, Destination, Sender};
use super::super::{shared, store, store_error};
use super::{Committed, LaterWrites, Occasion, Pending, Round};
use crate::data::round::{self, Receiver, Track, Turn};
use base::id::PointId;
use futures::FutureExt;
use futures::future::BoxFuture;
use host::instance::Mark;
use host::storage::volumes::points::{Capture, Source};
use lxd_member::db::tables::replicas::{PointContents, Replicated};
use lxd_member::error::Result;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{instance_locks, volume_lock};
use shared_api::config::{Devices, device};
use shared_api::instances::identity::{BASE_IMAGE, image_keys};

/// The holder of the replicas while it receives a point.
struct Holder<'a> {
    round: &'a Round<'a>,
    all: &'a [Pending<'a>],
    /// The volumes with the snapshots that the holder has, in the order of their tracks.
    stores: Vec<Destination<'a>>,
    /// Whether only changes are sent of all volumes.
    has_bases: bool,
}

impl Round<'_> {
    /// Sends and commits a point of all volumes.
    pub(super) async fn send_point(&self, usage: Base, later: LaterWrites) -> Result<Committed> {
        // The point is pending before it has files, so the `prune` of another holder's round keeps them.
        let point = PointId::random();
        let all = &self.begin(self.ids, point).await?;

        let mut stocks = Vec::new();
        for Pending { sender, scope } in all {
            let base = self.replica(scope)?.contents.as_ref().map(|held| held.point);
            let begin = Step::Begin { volumes: scope.volumes.clone(), point, base };
            stocks.push((base.filter(|_| usage == Base::Used), sender.request(begin).await?));
        }
        let assurance = self.attach(all, later).boxed().await?;

        let mut holder = Holder { round: self, all, stores: Vec::new(), has_bases: true };
        let mut captures = Vec::new();
        for (Pending { sender, scope }, (base, stocks)) in all.iter().zip(stocks) {
            for (volume, stock) in scope.volumes.iter().zip(stocks) {
                captures.push(holder.add(sender, volume, stock, point, base).await?);
            }
        }

        let mut tracks = Vec::new();
        for (capture, Destination { sender, volume }) in captures.iter_mut().zip(&holder.stores) {
            tracks.push(Track { capture, writer: volume.length.map(|_| sender.instance) });
        }
        let round = round::Round { ctx: self.ctx, users: self.ids, receiver: &holder };
        let taken = round.run(&mut tracks).boxed().await?;

        for capture in captures {
            capture.finish().await.map_err(store_error)?;
        }

        // A disk that has failed during the round can look like an empty volume.
        for Pending { scope, .. } in all {
            self.require_originals(scope, self.replica(scope)?).await?;
        }

        // A link that fails after this check cancels the round, or makes its result stale.
        let tail = assurance.as_ref().map(Assurance::tail).transpose()?.flatten();
        let mut volumes = holder.stores.into_iter().map(|store| store.volume);
        let share = |Pending { scope, .. }: &Pending<'_>| {
            let volumes = volumes.by_ref().take(scope.volumes.len()).collect();
            let disks = disks(&scope.instance.devices);
            let image = Some(image_keys(&scope.instance.row.config));
            let is_in_sync = assurance.is_some();
            let contents = PointContents {
                point,
                volumes,
                disks,
                tail,
                is_in_sync,
                image,
                is_replaced: false,
            };
            Share { instance: scope.id(), contents }
        };
        let shares = Vec::from_iter(all.iter().map(share));

        // If the answer is lost, the database names the point as pending or as complete, and `prune` keeps both.
        let (first, rest_of_group) = shares.split_first().ok_or_else(replaced)?;
        let contents = first.contents.clone();
        let commit =
            Step::Commit { contents, taken: Some(taken), rest_of_group: rest_of_group.to_vec() };
        all[0].sender.request(commit).await?;
        Ok(Committed { shares, taken })
    }

    /// Begins the tail for the point of a pending round, if it is to be in sync.
    async fn attach(&self, all: &[Pending<'_>], later: LaterWrites) -> Result<Option<Assurance>> {
        let [Pending { scope, .. }] = all else { return Ok(None) };

        // The start of the machine only cancels the rounds of complete replicas.
        if later == LaterWrites::None || self.replica(scope)?.complete().is_none() {
            return Ok(None);
        }

        let unlocked = if self.occasion == Occasion::Last { &[] } else { self.ids };
        let _instance = self.ctx.jobs.lock(instance_locks(unlocked)).await;
        self.require_volumes(all).await?;
        mirror::attach(self.ctx, scope, self.holder).await.map(Some)
    }

    /// Locks the instances and their volumes for the capture of a point.
    async fn admit_capture(&self, all: &[Pending<'_>]) -> Result<Turn<'_>> {
        let Self { ctx, ids, .. } = *self;
        let mut instances = Vec::new();
        let mut customs = Vec::new();
        if self.occasion != Occasion::Last {
            instances = instance_locks(ids);
            for Pending { scope, .. } in all {
                customs.extend(scope.volumes.iter().skip(1).map(|volume| volume_lock(volume.id)));
            }
        }
        let _locks = vec![ctx.jobs.lock(instances).await, ctx.jobs.lock(customs).await];

        // The turn precedes the check for a stop, so `end_pauses` waits for each regular round that passes it.
        let _permit = self.wait_for(&shared::state(ctx).turns.captures).await;
        let is_revoked = ids.iter().any(|id| ctx.runtime().mark(*id) == Some(Mark::Revoked));
        if self.occasion == Occasion::Regular && (ctx.stop.is_cancelled() || is_revoked) {
            return Err(replaced());
        }

        self.require_volumes(all).await.map(|()| Turn { _permit, _locks })
    }

    /// Returns an error if a replica has ended, or if the paths of the volumes may belong to other ones by now, or if
    /// an instance has the files of another image.
    async fn require_volumes(&self, all: &[Pending<'_>]) -> Result<()> {
        let present = self.ctx.db.read_local(|tx| self.read(tx)).await?;

        let image = |scope: &Scope| scope.instance.row.config.get(BASE_IMAGE).cloned();
        let is_same = present.iter().zip(all).all(|(now, earlier)| {
            now.has_volumes(&earlier.scope.volumes) && image(now) == image(&earlier.scope)
        });
        if is_same { Ok(()) } else { Err(replaced()) }
    }
}

impl<'a> Holder<'a> {
    /// Begins the capture of a volume. Only the changes since `base` are sent if both members have it.
    async fn add(
        &mut self,
        sender: &'a Sender<'a>,
        volume: &Replicated,
        stock: Stock,
        point: PointId,
        base: Option<PointId>,
    ) -> Result<Capture> {
        let store = store(sender.ctx, sender.instance, volume).await?;
        let base = base.filter(|base| stock.has_base && store.can_send_from(*base));
        let capture = store.begin(Source::Volume(volume.name.on_host()), point, base, stock.format);
        let capture = Box::pin(capture).await.map_err(store_error)?;

        let mut volume = volume.clone();
        volume.snapshots.retain(|id| stock.snapshots.contains(id));
        self.stores.push(Destination { sender, volume });
        self.has_bases &= base.is_some();
        Ok(capture)
    }

    async fn wait_for(&self, step: round::Step) -> Result<Turn<'_>> {
        let turns = &shared::state(self.round.ctx).turns;
        let limit = match step {
            round::Step::Send if self.has_bases => &turns.later,
            round::Step::Send => &turns.first,
            round::Step::Confirm => &turns.checks,
            round::Step::Fix => return self.round.admit_capture(self.all).await,
            round::Step::Reopen => {
                return self.round.require_volumes(self.all).await.map(|()| Turn::default());
            }
        };
        Ok(Turn { _permit: self.round.wait_for(limit).await, ..Turn::default() })
    }
}

impl Receiver for Holder<'_> {
    fn take<'a>(&'a self, track: usize, capture: &'a mut Capture) -> BoxFuture<'a, Result<()>> {
        self.stores[track].take(track, capture)
    }

    fn admit(&self, step: round::Step) -> BoxFuture<'_, Result<Turn<'_>>> {
        self.wait_for(step).boxed()
    }
}

/// Returns the devices that attach custom volumes.
fn disks(devices: &Devices) -> Devices {
    device::volumes(devices).map(|(name, ..)| (name.to_owned(), devices[name].clone())).collect()
}
