//! Instances that are sent to other clusters and received from them, with the protocol of `data/migration.rs`.

use super::create::{Draft, build};
use super::exports::{self, Restored, attached, disk};
use super::origin::Origin;
use super::snapshots::{self, TemporarySnapshot};
use super::{available_pool, identities, lock_named, migrated_volumes, refresh, task};
use crate::data::foreign::Foreign;
use crate::data::link::Link;
use crate::data::migration::{self, Offer, OfferedVolume, Wish};
use crate::data::replacement::Supplier;
use crate::data::transfer::no_live_migration;
use crate::volumes::exclusive::Selection;
use crate::volumes::substitutes;
use host::storage::volumes::Limits;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::snapshots as table;
use lxd_member::error::{Error, Result};
use lxd_member::operations::Notes;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::project_limits;
use lxd_resources::model::projects::Place;
use lxd_resources::model::root_disk::RootDisk;
use serde_json::json;
use shared_api::config::instance::APPLY_TEMPLATE;
use shared_api::config::{device, interface_names};
use shared_api::exports::Overrides;
use shared_api::instances::identity::remove_own_keys;
use shared_api::instances::{InstanceKind, InstancePost, InstancePut, InstancesPost, ROOT_ONLY};
use shared_api::migration::{Peer, VOLUMES};
use shared_api::name::InstanceName;
use shared_api::operations::Operation;

/// The files that are offered.
enum Offered {
    WithSnapshots,
    Alone,
    /// The snapshot with this name.
    Snapshot(String),
}

/// Sends an instance of this member to another server.
pub async fn send_instance(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    request: InstancePost,
) -> Result<Operation> {
    let row = ctx.db.read_local(|tx| expand::find(tx, place.project, name)).await?.row;
    if request.live == Some(true) && ctx.runtime().is_running(row.id) {
        return Err(no_live_migration(row.kind));
    }
    let is_alone = request.instance_only || request.container_only;
    let offered = if is_alone { Offered::Alone } else { Offered::WithSnapshots };
    let own = ctx.clone();
    let who = place.who.clone();
    let task = task("Migrating instance", place.project, name);
    migration::spawn(ctx, place.who, request.target, task, move |link| {
        Box::pin(send(own, who, link, row, offered))
    })
}

/// Sends a snapshot of an instance of this member to another server, which creates an instance from it.
pub async fn send_snapshot(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    snapshot: &str,
    receiver: Option<Peer>,
) -> Result<Operation> {
    let row = ctx.db.read_local(|tx| expand::find(tx, place.project, name)).await?.row;
    let found = ctx.db.read(|tx| table::by_name(tx, row.id, snapshot)).await?;
    let found = found.ok_or_else(|| snapshots::missing(place.project, name, snapshot))?;
    let own = ctx.clone();
    let who = place.who.clone();
    let task = task("Transferring snapshot", place.project, name);
    migration::spawn(ctx, place.who, receiver, task, move |link| {
        Box::pin(send(own, who, link, row, Offered::Snapshot(found.name)))
    })
}

/// Creates or refreshes an instance of this member with the files that another server sends.
pub fn receive_migration(
    ctx: &Context,
    place: Place<'_>,
    mut request: InstancesPost,
) -> Result<Operation> {
    let _: InstanceKind = request.kind.parse().map_err(Error::invalid)?;
    let _: InstanceName = request.name.parse().map_err(Error::invalid)?;
    let sender = request.source.sender().map_err(Error::invalid)?;
    // A refresh does not create its instance, and a move deletes the original once the copy is stored.
    if request.delete_on_failed_start {
        return Err(Error::invalid("A migration cannot have \"delete_on_failed_start\""));
    }

    exports::forget_host(&mut request.instance.config);
    // The files contain the pending event.
    request.instance.config.remove(APPLY_TEMPLATE);
    let own = ctx.clone();
    let mut draft = Draft::new(&place, request);
    let task = task("Creating instance", &draft.project, &draft.name);
    migration::spawn(ctx, place.who, sender, task, move |link| {
        Box::pin(async move {
            receive(&own, &link, &mut draft).await?;
            migration::confirm(&link).await;
            Box::pin(draft.start_if_requested(&own)).await
        })
    })
}

async fn send(
    ctx: Context,
    who: Caller,
    link: Link,
    row: Instance,
    offered: Offered,
) -> Result<()> {
    let has_volumes =
        Wish::receive(&link).await?.has_volumes && !matches!(offered, Offered::Snapshot(_));

    // The receiver requests one volume after the other, and all have to be from one moment.
    let mut temporary = None;
    if has_volumes
        && ctx.runtime().is_running(row.id)
        && !migrated_volumes::own(&ctx, row.id).await?.is_empty()
    {
        temporary = Some(Box::pin(TemporarySnapshot::begin(&ctx, &row)).await?);
    }

    let sender =
        Sender { who: &who, link: &link, offered, has_volumes, temporary: temporary.clone() };
    let sent = Box::pin(sender.send(&ctx, &row)).await;

    if let Some(name) = temporary {
        Box::pin(TemporarySnapshot::end(&ctx, &row, name, link.progress())).await;
    }
    sent
}

/// The side that offers an instance.
struct Sender<'a> {
    who: &'a Caller,
    link: &'a Link,
    offered: Offered,
    /// Whether the offer includes the volumes that only the instance uses.
    has_volumes: bool,
    /// The snapshot that stands for the present files of all volumes.
    temporary: Option<String>,
}

impl Sender<'_> {
    async fn send(self, ctx: &Context, named: &Instance) -> Result<()> {
        let Self { who, link, offered, has_volumes, temporary } = self;
        let (_locked, found) = link.unless_closed(lock_named(ctx, named)).await??;
        let found = match offered {
            Offered::Snapshot(_) => found,
            _ => exports::from_backup::read_complete(ctx, named.id).await?,
        };

        let has_snapshots = matches!(offered, Offered::WithSnapshots);
        let pool = available_pool(ctx, &found).await?;
        let mut index = exports::index(ctx, &found, &pool.driver, !has_snapshots).await?;
        let contents = if let Offered::Snapshot(name) = offered { Some(name) } else { None };
        // The disk of a snapshot can have another length.
        index.disk_bytes = index.disk_bytes.filter(|_| contents.is_none());
        let mut offer = Offer { id: named.id.volume(), index, has_snapshots };

        let disks =
            if has_volumes { migrated_volumes::own(ctx, named.id).await? } else { Vec::new() };
        if !disks.is_empty() && temporary.is_none() && ctx.runtime().is_running(named.id) {
            return Err(Error::conflict("The instance was started in the meantime"));
        }
        let _volumes = migrated_volumes::offer(ctx, who, link, &disks, &mut offer).await?;
        offer.retain_snapshots(|name| Some(name) != temporary.as_ref());

        let attached = Vec::from_iter(disks.iter().map(|disk| disk.volume.id));
        Box::pin(offer.send(ctx, link, &attached, contents.or(temporary))).await
    }
}

async fn receive(ctx: &Context, link: &Link, draft: &mut Draft) -> Result<()> {
    let found = ctx.db.read(|tx| instances::by_name(tx, &draft.project, &draft.name)).await?;
    let copy = found.filter(|_| draft.request.source.refresh);

    // A refresh only overwrites volumes on request.
    let usual = if copy.is_some() { Selection::None } else { Selection::All };
    let mode = &draft.request.source.disk_volumes_mode;
    let has_volumes = Selection::parse("source.disk_volumes_mode", mode, usual)? == Selection::All;
    let offer = receive_offer(link, draft, Wish { has_volumes }).await?;

    let original = exports::configuration(&offer.index)?;
    exports::check_changes(&original, &draft.request.instance)?;
    // Other clients leave out all volatile keys.
    let mut names = original.config.clone();
    names.retain(|key, _| interface_names::device_of(key).is_some());
    for (key, name) in names {
        draft.request.instance.config.entry(key).or_insert(name);
    }
    disk::add_length(&mut draft.request.instance.config, &offer.index);

    draft.id = copy.as_ref().map_or(draft.id, |copy| copy.id);
    if draft.id.volume() == offer.id {
        return Err(Error::invalid("The instance is its own copy"));
    }
    let mut snapshots = exports::saved(draft, &offer.index)?;
    let is_new = !keeps_identity(&original, &draft.request.instance);
    let mut changes = Overrides::between(&original, &draft.request.instance);
    for table::Snapshot { saved, .. } in &mut snapshots {
        changes.apply_to_snapshot(&original, &mut saved.devices, &mut saved.profiles);
        if is_new {
            remove_own_keys(&mut saved.config);
        }
    }

    if let Some(copy) = copy {
        return Box::pin(update(ctx, link, draft, &copy, &offer, snapshots)).await;
    }

    if draft.request.source.disk_volumes_mode == ROOT_ONLY {
        changes.choose_volumes(&draft.request.instance.devices);
    } else {
        // A disk with other changes still names the volume of the original.
        for (disk, options) in &mut changes.devices {
            let former = original.devices.get(disk).and_then(|old| device::get(old, "source"));
            options.retain(|key, value| key != "source" || Some(value.as_str()) != former);
        }
    }

    let data = Foreign::Server(OfferedVolume::of(link));
    let added = attached::add(ctx, draft, &offer.index, &data, &changes, &mut snapshots);
    let added = Box::pin(added).await?;
    let found = Box::pin(exports::find_substitutes(ctx, draft, &offer.index, &changes)).await?;
    let disk_bytes = disk::limit_of(ctx, draft).await?;
    let template_event = is_new.then(|| "copy".to_owned());
    let origin = Origin::Backup(Box::new(Restored { data, snapshots, template_event, disk_bytes }));
    Box::pin(build(ctx, draft, &origin)).await?;
    substitutes::report(link.progress(), &draft.name, &found);
    identities::report_released(ctx, draft, &Notes::new(link.progress())).await;
    added.warnings.into_iter().for_each(|note| Notes::new(link.progress()).add(note));
    link.progress().add_metadata(VOLUMES, json!(added.volumes));

    draft.disks.iter().for_each(|disk| disk.announce(ctx, &draft.who));
    let url = instance_url(&draft.project, &draft.name);
    ctx.events.lifecycle_in(&draft.project, "instance-created", url, &draft.who, None);
    Ok(())
}

/// Refreshes an existing copy, and then the counterparts of the offered volumes.
async fn update(
    ctx: &Context,
    link: &Link,
    draft: &Draft,
    copy: &Instance,
    offer: &Offer,
    snapshots: Vec<table::Snapshot>,
) -> Result<()> {
    exports::from_backup::require_same_type(copy, &offer.index)?;
    let (_locked, found) = link.unless_closed(lock_named(ctx, copy)).await??;
    let volumes = Box::pin(migrated_volumes::plan_refresh(ctx, link, draft, offer)).await?;

    let size = RootDisk::of(&found).room();
    let quota =
        ctx.db.read(|tx| project_limits::quota(tx, &copy.project, &copy.pool, size)).await?;
    let block_bytes = disk::limit(copy.kind, offer.index.disk_bytes);
    let sizes = Limits { quota: quota.of_backup(), block_bytes };
    let supplier = Supplier::Server { offered: OfferedVolume::of(link), snapshots, sizes };
    Box::pin(refresh::replace(ctx, &draft.who, copy, offer.has_snapshots, supplier)).await?;

    for volume in volumes {
        Box::pin(volume.run(ctx, &draft.who)).await?;
    }
    if draft.request.source.disk_volumes_mode.is_empty() {
        for disk in migrated_volumes::own(ctx, copy.id).await? {
            Notes::new(link.progress()).add(refresh::describe_kept(&disk.volume.name));
        }
    }
    Ok(())
}

/// Returns the offer of the sender. A request without a type, such as that for a snapshot, gets the offered one.
async fn receive_offer(link: &Link, draft: &mut Draft, wish: Wish) -> Result<Offer> {
    let InstancesPost { kind, source, .. } = &mut draft.request;
    let any = [InstanceKind::Container, InstanceKind::VirtualMachine].map(InstanceKind::name);
    let kinds = if kind.is_empty() { any.to_vec() } else { vec![kind.as_str()] };

    let mut offer = Offer::receive(link, &kinds, wish).await?;
    kind.clone_from(&offer.index.kind);
    if source.instance_only || source.container_only || !offer.has_snapshots {
        offer.omit_snapshots();
    }
    Ok(offer)
}

/// Returns whether the new instance takes the place of the original. Clients only pass on the UUID then.
fn keeps_identity(original: &InstancePut, new: &InstancePut) -> bool {
    let uuid = new.config.get(identities::UUID);
    uuid.is_some() && uuid == original.config.get(identities::UUID)
}
