//! Custom volumes that are sent to other clusters and received from them, with the protocol of `data/migration.rs`.
//!
//! The clients of LXD 5.0 also request copies between the members of one cluster in this way. The waiting operation then
//! only names the volume, and the receiver makes an ordinary copy, which restricted clients can do, too.

use super::create::{self, Draft, Origin, announce, build};
use super::data::{block_size, quota};
use super::{NamedVolume, exports, refresh, reload_named, task};
use crate::data::foreign::Foreign;
use crate::data::link::Link;
use crate::data::migration::{self, Offer, OfferedVolume, PROJECT, Wish};
use crate::data::replacement::Supplier;
use base::id::VolumeId;
use host::export::CUSTOM;
use host::storage::volumes::Limits;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::snapshots::{self, SavedVolume};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Kind, Result};
use lxd_member::peers::dial;
use lxd_resources::model::locks::volume_lock;
use lxd_resources::model::project_limits;
use lxd_resources::owned;
use shared_api::exports::Index;
use shared_api::operations::Operation;
use shared_api::paths;
use shared_api::volumes::{ISO, VolumePost, VolumeSource, VolumesPost, is_disk};

const DESCRIPTION: &str = "Migrating storage volume";

/// Sends a volume of this member to another server, or else one of its snapshots.
pub async fn offer(
    ctx: &Context,
    subject: NamedVolume<'_>,
    snapshot: Option<String>,
    request: VolumePost,
) -> Result<Operation> {
    let named = subject.custom(ctx, "Only custom storage volumes can be migrated").await?;
    let present = ctx.db.read(|tx| snapshots::names(tx, named.id)).await?;
    if snapshot.as_ref().is_some_and(|name| !present.contains(name)) {
        return Err(Error::not_found("Snapshot not found"));
    }
    let has_snapshots = snapshot.is_none() && !request.volume_only;
    let own = ctx.clone();
    let task = task(DESCRIPTION, subject.project);
    migration::spawn(ctx, subject.who, request.target, task, move |link| {
        Box::pin(async move {
            Wish::receive(&link).await?;
            let _locked = link.unless_closed(own.jobs.lock([volume_lock(named.id)])).await?;
            let volume = reload_named(&own, &named).await?;
            let index = exports::index(&own, &volume, has_snapshots).await?;
            let offer = Offer { id: volume.id, index, has_snapshots };
            Box::pin(offer.send(&own, &link, &[], snapshot)).await
        })
    })
}

/// Converts a source of type `migration` in this cluster into that of a copy, which checks the permissions of the client.
/// Other sources stay as they are.
pub(super) async fn resolve(
    ctx: &Context,
    who: &Caller,
    source: VolumeSource,
) -> Result<VolumeSource> {
    let own = ctx.tls.public().fingerprint.clone();
    let sender = source.sender().map_err(Error::invalid)?;
    if sender.is_none_or(|peer| dial::fingerprint(&peer).is_some_and(|other| other != own)) {
        return Ok(source);
    }
    let Some(id) = source.operation.rsplit('/').next().and_then(|id| id.parse().ok()) else {
        return Ok(source);
    };
    let owner = owned::operation_owner(ctx, id).await?;
    let path = paths::operation(id.to_string());
    let offered = match &owner {
        Some(owner) => match owner.remote.get::<Operation>(&path).await {
            Err(error) if error.kind == Kind::NotFound => None,
            found => Some(found?),
        },
        None => owned::visible_operation(ctx, id, who),
    };
    let offered = offered.filter(|offered| offered.description == DESCRIPTION);
    let found = offered.and_then(|offered| {
        Some((offered.metadata?.get(PROJECT)?.as_str()?.to_owned(), offered.location))
    });
    // Two clusters can have the same certificate.
    let Some((project, location)) = found else { return Ok(source) };
    // An offer that cannot be cancelled ends when nobody connects.
    let _ = match owner {
        Some(owner) => owner.remote.delete(&path).await,
        None => ctx.operations.cancel(id).await,
    };
    Ok(VolumeSource { kind: "copy".to_owned(), project, location, ..source })
}

/// Creates or refreshes a volume of this member with the files that another server sends.
pub(super) async fn receive(
    ctx: &Context,
    subject: NamedVolume<'_>,
    request: &VolumesPost,
) -> Result<Operation> {
    let sender = request.source.sender().map_err(Error::invalid)?;
    let copy = match refresh::find(ctx, subject, &request.source).await? {
        Some(copy) => Receiver::Existing(copy),
        None => {
            let mut config = request.config.clone();
            let description = request.description.clone();
            exports::forget_storage(&mut config);
            super::check_foreign_values(ctx, subject, &config).await?;
            Receiver::New(
                Draft::new(ctx, subject, config, description, &request.content_type).await?,
            )
        }
    };
    let own = ctx.clone();
    let who = subject.who.clone();
    let is_alone = request.source.volume_only;
    let task = task("Copying storage volume", subject.project);
    migration::spawn(ctx, subject.who, sender, task, move |link| {
        Box::pin(async move {
            let mut offer = Offer::receive(&link, &[CUSTOM], Wish::default()).await?;
            if is_alone || !offer.has_snapshots {
                offer.omit_snapshots();
            }
            match copy {
                Receiver::New(draft) => Box::pin(create(&own, &who, &link, draft, &offer)).await?,
                Receiver::Existing(copy) => {
                    let offered = OfferedVolume::of(&link);
                    let planned = OfferedRefresh::plan(&own, &offer, &offer.index, offered, copy);
                    Box::pin(planned.await?.run(&own, &who)).await?;
                }
            }
            migration::confirm(&link).await;
            Ok(())
        })
    })
}

/// The volume that receives the files.
enum Receiver {
    New(Draft),
    Existing(Volume),
}

async fn create(
    ctx: &Context,
    who: &Caller,
    link: &Link,
    mut draft: Draft,
    offer: &Offer,
) -> Result<()> {
    draft.adapt_to(&original(offer.id, &offer.index, draft.row(ctx.node.id())));
    let row = draft.row(ctx.node.id());
    create::check(&row)?;
    let (parts, snapshots) = exports::contents(&offer.index, &row)?;
    let data = Foreign::Server(OfferedVolume::of(link));
    let origin = Origin::Backup { data, parts, snapshots, original: Some(offer.id) };
    build(ctx, &draft, &origin).await?;
    announce(ctx, who, &draft, &ctx.events.location());
    Ok(())
}

/// The refresh of a volume from another cluster.
pub(crate) struct OfferedRefresh {
    copy: Volume,
    has_snapshots: bool,
    supplier: Supplier<SavedVolume>,
}

impl OfferedRefresh {
    /// Checks that a copy can receive the volume of an offer that `index` describes.
    pub(crate) async fn plan(
        ctx: &Context,
        offer: &Offer,
        index: &Index,
        offered: OfferedVolume,
        copy: Volume,
    ) -> Result<Self> {
        refresh::check(&original(offer.id, index, copy.clone()), &copy)?;
        let (_, snapshots) = exports::contents(index, &copy)?;

        let read =
            |tx: &mut Tx<'_>| project_limits::quota(tx, &copy.project, &copy.pool, quota(&copy));
        let quota = ctx.db.read(read).await?.of_backup();
        let sizes = Limits { quota, block_bytes: block_size(&copy) };

        let supplier = Supplier::Server { offered, snapshots, sizes };
        Ok(Self { copy, has_snapshots: offer.has_snapshots, supplier })
    }

    pub(crate) async fn run(self, ctx: &Context, who: &Caller) -> Result<()> {
        let Self { copy, has_snapshots, supplier } = self;
        let supplier = Box::pin(async { Ok(supplier) });
        refresh::replace(ctx, who, &copy, has_snapshots, None, supplier).await
    }
}

/// Returns the row of a copy with this id, and with the content type and the keys of an offered volume.
fn original(id: VolumeId, index: &Index, copy: Volume) -> Volume {
    let described = index.config.as_ref().and_then(|config| config.volume.clone());
    let described = described.unwrap_or_default();
    let is_block = is_disk(&described.content_type);
    let is_iso = described.content_type == ISO;
    Volume { id, is_block, is_iso, config: described.config, ..copy }
}
