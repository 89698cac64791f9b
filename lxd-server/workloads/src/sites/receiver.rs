//! The standby's side of a round. The copies only change when the data of all of them has arrived.

use super::offer::{self, Contents, Offer, OfferedVolume};
use super::replacement::{Arrival, ReplaceCopies};
use super::unit::{self, Unit, copy_locks};
use super::{history, reports, steps};
use crate::data::link::{Link, malformed};
use crate::data::transfer::frames::{self, Frames};
use crate::instances::{self, standby};
use crate::volumes::{self, CUSTOM, NamedVolume};
use base::clock;
use base::failpoint::reached;
use base::id::PointId;
use futures::FutureExt;
use host::storage::{self, volumes::points::Staging};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::cluster_links::StoredLink;
use lxd_member::db::tables::objects::POOLS;
use lxd_member::db::tables::sites::{self, Name, Phase, Record};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::db::tables::{instances as instance_table, profiles};
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::jobs::{Job, Object};
use lxd_member::peers::bandwidth;
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_resources::model::edit::Edit;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::projects::{self, DEFAULT, Place};
use lxd_resources::model::{expand, project_limits};
use lxd_resources::networks::scoped::Scope;
use lxd_resources::owned::{self, Needs};
use shared_api::config::sites::keep_site_keys;
use shared_api::config::{Devices, Map, device, disk_source};
use shared_api::instances::InstanceKind;
use shared_api::size::Size;
use shared_api::volumes::{VolumePut, VolumeSource, VolumesPost};
use std::collections::BTreeSet;

/// A round that has been admitted.
struct Incoming<'a> {
    ctx: &'a Context,
    from: &'a StoredLink,
    link: &'a Link,
    place: Place<'a>,
    /// The record of a new copy. Its time precedes the moment of the point.
    begun: Record,
}

/// Returns the member that has or gets the copies with these names, or `None` if it is this one.
pub(super) async fn holder(
    ctx: &Context,
    from: &StoredLink,
    project: &str,
    names: &[Name],
    has_machine: bool,
) -> Result<Option<OtherMember>> {
    let found = ctx.db.read(|tx| {
        let instances = unit::replicated_instances(tx, project)?;
        let instances = instances.into_iter().map(|row| (Name::Instance(row.name), row.node));
        let volumes = unit::replicated_volumes(tx, project)?;
        let volumes = volumes.into_iter().map(|row| (Name::Volume(row.name), row.node));
        Ok(instances.chain(volumes).find(|(name, _)| names.contains(name)))
    });

    match found.await? {
        Some((_, node)) if node == ctx.node.id() => Ok(None),
        Some((_, node)) => lookup::existing(ctx, node).await.map(Some),
        None => {
            let kind =
                if has_machine { InstanceKind::VirtualMachine } else { InstanceKind::Container };
            let needs = Needs::of(kind, &Scope::default(), &Map::new(), &Devices::new());
            let who = &Caller::of_link(&from.name, project);
            owned::place_instance(ctx, Place { project, who }, None, &needs).await
        }
    }
}

/// Receives a point of the instances and volumes with these names.
pub(super) async fn receive(
    ctx: &Context,
    from: &StoredLink,
    link: &Link,
    project: &str,
    names: &[Name],
    offer: Offer,
) -> Result<()> {
    let begun = Record { since: clock::now(), ..Record::default() };
    let is_unique = BTreeSet::from_iter(names).len() == names.len();
    if !is_unique || offer.contents.names() != names || offer.bases.len() != names.len() {
        return Err(malformed());
    }
    if !*ctx.ready.borrow() {
        return Err(Error::unavailable("Storage has not been started yet"));
    }

    // A promotion changes the mode and then takes these locks, so the mode is read after them.
    let _copies = link.unless_closed(ctx.jobs.lock(copy_locks(project, names))).await?;
    ctx.db.write_idempotent(|tx| reports::admit_round(tx, from, project, offer.generation)).await?;
    project_limits::check_database(&ctx.db, project).await?;

    let who = &Caller::of_link(&from.name, project);
    let incoming = Incoming { ctx, from, link, place: Place { project, who }, begun };
    let result = incoming.run(offer).boxed().await;

    // The next round follows an outage or a concurrent change, and the age of the copies shows if it does not.
    if let Err(error) = &result
        && !matches!(error.kind, Kind::Conflict | Kind::Unavailable | Kind::Unreachable)
    {
        ctx.db.write_idempotent(|tx| record_failure(tx, project, names, error)).await?;
    }
    result
}

fn record_failure(tx: &mut Tx<'_>, project: &str, names: &[Name], error: &Error) -> Result<()> {
    if sites::get(tx, project)?.is_some_and(|site| site.phase == Phase::Standby) {
        for (volume, record) in reports::recorded(tx, project)? {
            if names.contains(&unit::name(&volume)) {
                sites::set_record(
                    tx,
                    volume.id,
                    &Record { error: error.message.clone(), ..record },
                )?;
            }
        }
    }
    Ok(())
}

impl Incoming<'_> {
    async fn run(&self, mut offer: Offer) -> Result<()> {
        let Self { ctx, link, .. } = *self;
        let unit = Box::pin(self.prepare(&mut offer.contents)).await?;

        let _instances = link.unless_closed(ctx.jobs.lock(unit.instance_locks())).await?;
        let steps = async |job: &mut Job| Box::pin(self.refresh(job, &unit, &offer)).await;
        ctx.jobs.run(ctx, "Receiving copies", unit.data_locks(), steps).await
    }

    /// Creates everything that is missing, and adapts the contents to the pools of this site.
    async fn prepare(&self, contents: &mut Contents) -> Result<Unit> {
        let Self { ctx, place, .. } = *self;
        let mut custom = Vec::new();
        for offered in &contents.volumes {
            custom.push(Box::pin(self.prepare_volume(offered)).await?);
        }

        let offered = contents.clone();
        *contents =
            ctx.db.read(|tx| with_own_pools(tx, place.project, offered.clone(), &custom)).await?;
        {
            // The rounds of other units may bring the same objects.
            let _turn = ctx.jobs.lock([Object::named("surroundings of", place.project)]).await;
            Box::pin(contents.surroundings.apply(ctx, place)).await?;
        }

        let mut copies = Vec::new();
        for offered in &contents.instances {
            let name = &offered.request.name;
            if ctx.db.read(|tx| instance_table::by_name(tx, place.project, name)).await?.is_none() {
                Box::pin(standby::create(ctx, place, &offered.request, &self.begun)).await?;
            }
            copies.push(ctx.db.read(|tx| expand::find(tx, place.project, name)).await?);
        }
        ctx.db.read(|tx| Unit::of(tx, copies.clone(), custom.clone())).await
    }

    /// Returns the copy of a volume on this member, with the offered settings. Its size only grows.
    async fn prepare_volume(&self, offered: &OfferedVolume) -> Result<Volume> {
        let Self { ctx, place: Place { project, who }, .. } = *self;
        let VolumesPost { name, description, config, content_type, .. } = offered.request.clone();
        let mut config = offer::portable(config);
        let find = |tx: &mut Tx<'_>| {
            Ok(unit::own_volumes(ctx, tx, project)?.into_iter().find(|own| own.name == name))
        };

        let mut namesakes = ctx.db.read(|tx| unit::replicated_volumes(tx, project)).await?;
        namesakes.retain(|volume| volume.name == name);
        if let [only] = &namesakes[..]
            && only.node != ctx.node.id()
        {
            steps::fetch(ctx, only).boxed().await?;
        }

        let Some(present) = ctx.db.read(find).await? else {
            let pool = &ctx.db.read(|tx| own_pool(tx, project, &offered.pool)).await?;
            let subject = NamedVolume { who, project, pool, kind: CUSTOM, name: &name };
            let request =
                VolumesPost { config, source: VolumeSource::default(), ..offered.request.clone() };
            Box::pin(volumes::create(ctx, subject, request)).await?;

            let created = ctx.db.read(find).await?.context("read the new volume")?;
            ctx.db.write_idempotent(|tx| sites::set_record(tx, created.id, &self.begun)).await?;
            return Ok(created);
        };
        if present.content_type() != content_type {
            return Err(Error::conflict(format_args!(
                "The standby has a volume \"{name}\" with another content type; delete it there"
            )));
        }

        let shared = offer::portable(present.config.clone());
        config.extend(
            present.config.clone().into_iter().filter(|(key, _)| !shared.contains_key(key)),
        );
        keep_site_keys(&mut config, &present.config);
        let size =
            |config: &Map| device::get(config, "size")?.parse::<Size>().ok().map(Size::bytes);
        if size(&config) < size(&present.config) && (size(&config).is_some() || present.is_block) {
            config.extend(
                present.config.get_key_value("size").map(|(key, own)| (key.clone(), own.clone())),
            );
        }
        if (&config, &description) == (&present.config, &present.description) {
            return Ok(present);
        }

        let subject = NamedVolume { who, project, pool: &present.pool, kind: CUSTOM, name: &name };
        let edit = Edit::Replace(VolumePut { config, description, ..VolumePut::default() });
        Box::pin(instances::update_volume(ctx, subject, |_| Ok(()), edit)).await?;
        ctx.db.read(find).await?.context("read the changed volume")
    }

    /// Receives the files of a locked unit as temporary snapshots, and then gives them to the copies.
    async fn refresh(&self, job: &mut Job, unit: &Unit, offer: &Offer) -> Result<()> {
        let Self { ctx, from, place, .. } = *self;
        let arrivals = Box::pin(Arrival::plan(ctx, job, place.who, unit, &offer.contents)).await?;

        let mut stagings = Vec::new();
        let staged = Box::pin(self.stage(&arrivals, &offer.bases, &mut stagings)).await;
        let mut deleted = Ok(());
        for staging in stagings {
            deleted = deleted.and(staging.delete().await.map_err(host_error));
        }
        staged.and(deleted)?;
        reached("standby: received");

        let action = ReplaceCopies::new(arrivals, offer.point, self.begun.since).await?;
        let admit =
            |tx: &mut Tx<'_>| reports::admit_round(tx, from, place.project, offer.generation);
        let project = ctx.db.write_idempotent(admit).await?;
        Box::pin(history::before_change(ctx, job, &project, unit)).await?;
        action.commit(job).await
    }

    /// Stages the sections of all volumes, as the changes since their `bases` or since their present files.
    async fn stage<'s>(
        &self,
        arrivals: &'s [Arrival],
        bases: &[Option<PointId>],
        stagings: &mut Vec<Staging<'s>>,
    ) -> Result<()> {
        let Self { ctx, link, .. } = *self;
        let shared =
            arrivals.iter().zip(bases).map(|(own, base)| own.point.filter(|_| own.point == *base));
        let shared = Vec::from_iter(shared);
        link.send(&Vec::from_iter(shared.iter().map(Option::is_some))).await?;

        for (arrival, base) in arrivals.iter().zip(&shared) {
            let staging = stagings.push_mut(arrival.staging().await?);
            match base {
                Some(base) => Box::pin(staging.continue_from(*base)).await.map_err(host_error)?,
                None => {
                    let present = Box::pin(staging.describe()).await.map_err(host_error)?;
                    link.send_bytes(&present.encode()).await?;
                }
            }
        }

        let mut frames = Frames::new(frames::decode(bandwidth::decompress(link.rest().await)));
        let staged = frames.stage(stagings, 1).await;
        if let Err(storage::Error::NoBase) = staged {
            let forget = |tx: &mut Tx<'_>| {
                arrivals.iter().try_for_each(|own| sites::forget_point(tx, own.id))
            };
            ctx.db.write_idempotent(forget).await?;
        }
        staged.map_err(host_error)?;

        for staging in stagings {
            Box::pin(staging.activate()).await.map_err(host_error)?;
        }
        Ok(())
    }
}

/// Lets the disks of an offer name the pools of this site. `copies` are those of its custom volumes.
fn with_own_pools(
    tx: &mut Tx<'_>,
    project: &str,
    mut contents: Contents,
    copies: &[Volume],
) -> Result<Contents> {
    for disk in contents.devices().flat_map(Devices::values_mut) {
        let Some(former) = device::get(disk, "pool") else { continue };
        let pool = match copies.iter().find(|copy| Some(&*copy.name) == disk_source::volume(disk)) {
            Some(copy) => copy.pool.clone(),
            None => own_pool(tx, project, former)?,
        };
        disk.insert("pool".to_owned(), pool);
    }
    Ok(contents)
}

/// Returns the pool for data from a pool of the leader: its namesake, that of the profile `default`, or the only one.
fn own_pool(tx: &mut Tx<'_>, project: &str, former: &str) -> Result<String> {
    let all = Vec::from_iter(POOLS.list(tx)?.into_iter().map(|pool| pool.name));
    let home = projects::home(tx, project)?.id;
    let devices = profiles::by_name(tx, home, DEFAULT)?.unwrap_or_default().devices;
    let usual = device::root(&devices).ok().and_then(|(_, root)| root.get("pool"));

    let found = all.iter().find(|name| *name == former).or(usual);
    found.or(all.first().filter(|_| all.len() == 1)).cloned().ok_or_else(|| {
        Error::not_found(format_args!(
            "The standby has no storage pool \"{former}\"; give the profile \"default\" of its project a root disk"
        ))
    })
}
