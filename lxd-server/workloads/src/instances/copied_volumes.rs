//! The attached volumes that are copied together with their instance.

use super::copy::Wanted;
use super::create::{self, Draft, Origin};
use super::origin::RequestedOrigin;
use super::snapshots::{TemporarySnapshot, expand_saved};
use crate::data::original::Original;
use crate::volumes::exclusive::{self, Disk, Selection};
use crate::volumes::parts::{self, Part};
use crate::volumes::{self, AttachedCopy, attached, devices_of};
use base::id::{InstanceId, MemberId, VolumeId};
use lxd_member::access::{Action, Caller};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::snapshots::{self, Saved, Snapshot};
use lxd_member::db::tables::volumes::{self as table, Kind, Volume};
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{instance_lock, volume_lock};
use lxd_resources::model::placement::Together;
use lxd_resources::model::projects::{self, Place};
use lxd_resources::model::volume_users::users_of;
use serde::{Deserialize, Serialize};
use shared_api::config::project::VOLUMES;
use shared_api::config::{Devices, Map, disk_source};
use shared_api::instances::ROOT_ONLY;

/// The volumes that the copy of an instance gets.
pub(super) struct CopiedVolumes {
    original: Instance,
    all: Vec<AttachedCopy>,
    /// The block volumes that are neither copied nor attached.
    omitted: Vec<Volume>,
    warnings: Vec<String>,
    /// The name of the snapshot that was taken for the copy.
    temporary: Option<String>,
}

impl CopiedVolumes {
    /// Chooses the volumes, and attaches their copies to the draft. Returns `None` if no volume is copied. Otherwise the
    /// caller has to call [`Self::end`].
    pub(super) async fn begin(
        ctx: &Context,
        draft: &mut Draft,
        source: &RequestedOrigin,
        progress: &Progress,
    ) -> Result<Option<Self>> {
        let RequestedOrigin::Copy(wanted) = source else { return Ok(None) };
        let node = ctx.node.id();
        let planned = ctx.db.read(|tx| Self::plan(tx, draft, wanted, node)).await?;
        let Some(mut new) = planned else { return Ok(None) };

        draft.request.instance.devices = ctx.db.read_local(|tx| new.devices(tx, draft)).await?;
        new.warnings.iter().for_each(|text| Notes::new(progress).add(text.clone()));
        if new.all.is_empty() {
            return Ok(None);
        }

        if wanted.snapshot.is_none() {
            new.capture(ctx).await?;
        }
        Ok(Some(new))
    }

    /// Pairs the volumes of an original with those of its existing copy.
    pub(super) fn existing(original: Instance, all: Vec<AttachedCopy>) -> Self {
        Self { original, all, omitted: Vec::new(), warnings: Vec::new(), temporary: None }
    }

    /// Takes the temporary snapshot, if the original can change while its volumes are copied.
    pub(super) async fn capture(&mut self, ctx: &Context) -> Result<()> {
        // The lock of a stopped instance of this member keeps it from starting, which saves the snapshot.
        let may_change =
            self.original.node != ctx.node.id() || ctx.runtime().is_running(self.original.id);
        if self.all.is_empty() || !may_change {
            return Ok(());
        }

        self.temporary = Some(TemporarySnapshot::begin(ctx, &self.original).await?);
        self.all.iter_mut().for_each(|copy| copy.snapshot.clone_from(&self.temporary));
        Ok(())
    }

    /// Lets the copy take its root disk from the same moment as its volumes, and its snapshots refer to these.
    pub(super) async fn adapt(&self, ctx: &Context, original: &mut Original<Saved>) -> Result<()> {
        original.snapshot = original.snapshot.take().or_else(|| self.temporary.clone());
        original.snapshots.retain(|snapshot| Some(&snapshot.name) != self.temporary.as_ref());

        let read = ctx.db.read_local(|tx| {
            let stored: Vec<Snapshot> = snapshots::of_instance(tx, self.original.id)?;
            let rows =
                stored.iter().map(|snapshot| snapshot.saved.applied_to(&self.original)).collect();
            Ok(Vec::from_iter(expand::expand_all(tx, rows)?.into_iter().zip(stored)))
        });
        let stored = read.await?;

        for copy in &mut original.snapshots {
            if let Some((expanded, source)) =
                stored.iter().find(|(_, snapshot)| snapshot.name == copy.name)
            {
                self.redirect(&mut copy.saved, &expanded.devices, parts::listed(&source.saved))?;
            }
        }
        Ok(())
    }

    /// Brings the existing copies of the volumes up to date.
    pub(super) async fn refresh(
        &self,
        ctx: &Context,
        who: &Caller,
        progress: &Progress,
    ) -> Result<()> {
        for copy in &self.all {
            Box::pin(copy.refresh(ctx, who, progress)).await.map_err(|error| {
                error.prefix(format_args!("Failed to refresh volume \"{}\"", copy.name))
            })?;
        }
        Ok(())
    }

    /// Creates the volumes and then the instance, or none of them.
    pub(super) async fn build(
        &self,
        ctx: &Context,
        draft: &Draft,
        mut origin: Origin,
        progress: &Progress,
    ) -> Result<()> {
        if let Origin::Copy(original) = &mut origin {
            self.adapt(ctx, original).await?;
            if original.snapshot.is_none() && ctx.runtime().is_running(self.original.id) {
                return Err(Error::conflict("The instance was started in the meantime"));
            }
        }

        let place = Place { who: &draft.who, project: &draft.project };
        let steps = async |job: &mut Job| {
            for copy in &self.all {
                job.undo(&DiscardCopy { instance: draft.id, volume: copy.id }).await?;
                Box::pin(copy.create(ctx, place, progress)).await.map_err(|error| {
                    error.prefix(format_args!("Failed to copy volume \"{}\"", copy.original.name))
                })?;
            }
            Box::pin(create::build(ctx, draft, &origin)).await
        };
        ctx.jobs.run(ctx, "Copying instance", [], steps).await
    }

    /// Deletes the temporary snapshot. The original must no longer be locked.
    pub(super) async fn end(self, ctx: &Context, progress: &Progress) {
        if let Some(name) = self.temporary {
            TemporarySnapshot::end(ctx, &self.original, name, progress).await;
        }
    }

    /// Returns `None` if the original is missing, which the search for the origin reports.
    fn plan(
        tx: &mut Tx<'_>,
        draft: &Draft,
        wanted: &Wanted,
        node: MemberId,
    ) -> Result<Option<Self>> {
        let Some(row) = instances::by_name(tx, &wanted.project, &wanted.name)? else {
            return Ok(None);
        };
        let present = expand::by_id(tx, row.id)?;
        let taken = wanted.snapshot.as_ref().map(|name| snapshots::by_name(tx, row.id, name));
        let taken = match taken.transpose()? {
            Some(None) => return Ok(None),
            taken => taken.flatten(),
        };
        let source = match &taken {
            Some(taken) => expand_saved(tx, vec![taken.saved.applied_to(&row)])?.remove(0),
            None => present.clone(),
        };

        let devices = draft.devices(tx)?;
        let listed = taken.as_ref().map(|taken| parts::listed(&taken.saved)).unwrap_or_default();
        let id = row.id;
        let mut new = Self::existing(row, Vec::new());
        for disk in exclusive::disks_of(tx, &source, &Together::alone(id))? {
            // A snapshot still has its part of a volume that another instance has attached since.
            let is_own = disk.is_part_of(id) || listed.contains_key(&disk.name);
            let original = &disk.volume;
            if !is_own || disks_of(&devices, original).is_empty() {
                continue;
            }

            if wanted.volumes != Some(Selection::None) {
                new.add(tx, draft, wanted, &disk, taken.as_ref(), &present)?;
            } else if original.is_block && !is_vacant(tx, draft, node, original)? {
                let name = &original.name;
                new.warnings.push(format!("The copy lacks the storage volume \"{name}\""));
                new.omitted.push(disk.volume);
            }
        }

        // The creation of the instance would only notice this after the volumes were copied.
        if !new.all.is_empty() && instances::by_name(tx, &draft.project, &draft.name)?.is_some() {
            return Err(Error::conflict(format_args!(
                "Instance \"{}\" already exists",
                draft.name
            )));
        }
        Ok(Some(new))
    }

    /// Plans the copy of a volume of the instance `present`, or of its snapshot `taken`.
    fn add(
        &mut self,
        tx: &mut Tx<'_>,
        draft: &Draft,
        wanted: &Wanted,
        disk: &Disk,
        taken: Option<&Snapshot>,
        present: &Expanded,
    ) -> Result<()> {
        let original = disk.volume.clone();
        let part = taken.map(|taken| Part::find(tx, &original, taken)).transpose()?;
        let snapshot = part.flatten().map(|part| part.snapshot.name);

        if let Some(taken) = taken.filter(|_| snapshot.is_none()) {
            // The copy can attach a volume that the original has given up.
            if wanted.volumes.is_none() && !present.uses_volume(&original.pool, &original.name) {
                return Ok(());
            }
            // The disks of a machine can form one file system.
            if wanted.volumes.is_some() || original.is_block {
                return Err(not_included(taken, disk));
            }
            self.warnings.push(format!(
                "The copy has the present contents of the storage volume \"{}\", because the snapshot does not include it",
                original.name
            ));
        }

        disk.authorize(&draft.who, Action::ManageBackups)?;
        let planned = Vec::from_iter(
            self.all.iter().map(|volume| (volume.original.pool.clone(), volume.name.clone())),
        );
        let name = free_name(tx, draft, &original.pool, &original.name, &planned)?;
        let id = VolumeId::random();
        let has_snapshots = wanted.has_snapshots;
        self.all.push(AttachedCopy { original, id, name, snapshot, has_snapshots });
        Ok(())
    }

    /// Returns the own devices with which the copy uses its volumes instead of those of the original.
    fn devices(&self, tx: &mut Tx<'_>, draft: &Draft) -> Result<Devices> {
        let mut own = draft.request.instance.devices.clone();
        if self.all.is_empty() && self.omitted.is_empty() {
            return Ok(own);
        }

        let expanded = draft.devices(tx)?;
        for copy in &self.all {
            for name in disks_of(&expanded, &copy.original) {
                let mut disk = expanded[&name].clone();
                disk_source::set_volume(&mut disk, &copy.name);
                own.insert(name, disk);
            }
        }

        // A device of the type `none` also hides the disk of a profile.
        for name in self.omitted.iter().flat_map(|volume| disks_of(&expanded, volume)) {
            own.insert(name, Map::from([("type".to_owned(), "none".to_owned())]));
        }
        Ok(own)
    }

    /// Lets a copied snapshot refer to the copied volumes. `listed` has the parts of its original, and `inherited` the
    /// devices that it has with those of its profiles.
    fn redirect(&self, saved: &mut Saved, inherited: &Devices, mut listed: Map) -> Result<()> {
        let mut redirected = Vec::new();
        for copy in &self.all {
            let is_original =
                |name: &String| saved.volumes.get(name).is_none_or(|id| *id == copy.original.id);
            let mut names = disks_of(inherited, &copy.original);
            names.retain(|name| is_original(name) && !redirected.contains(name));

            for name in names {
                let disk =
                    saved.devices.entry(name.clone()).or_insert_with(|| inherited[&name].clone());
                disk_source::set_volume(disk, &copy.name);
                saved.volumes.insert(name.clone(), copy.id);
                redirected.push(name);
            }
        }

        // The other parts belong to the original.
        listed.retain(|name, _| redirected.contains(name));
        parts::set_listed(saved, &listed)
    }
}

/// Deletes the copy of a volume, unless the copy of its instance was completed and uses it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DiscardCopy {
    instance: InstanceId,
    volume: VolumeId,
}

impl Undo for DiscardCopy {
    const NAME: &'static str = "discard copied volume";

    async fn undo(self, ctx: &Context) -> Result<()> {
        // The interrupted creations end first, because they decide whether the volume exists and has a user.
        ctx.jobs.settle(ctx, instance_lock(self.instance)).await?;
        ctx.jobs.settle(ctx, volume_lock(self.volume)).await?;

        volumes::discard(ctx, self.volume).await
    }
}

/// Returns the first one of `VOLUME`, `INSTANCE-VOLUME`, `INSTANCE-VOLUME-2` … that no member uses, and that is not among
/// the `planned` pools and names. A namesake on another member would prevent moves and replicas.
pub(super) fn free_name(
    tx: &mut Tx<'_>,
    draft: &Draft,
    pool: &str,
    volume: &str,
    planned: &[(String, String)],
) -> Result<String> {
    let home = projects::owner(tx, &draft.project, VOLUMES)?.name;
    let prefixed = format!("{}-{volume}", draft.name);
    let numbered = (2..u32::MAX).map(|number| format!("{prefixed}-{number}"));

    for name in [volume.to_owned(), prefixed.clone()].into_iter().chain(numbered) {
        let namesakes = table::by_name(tx, Kind::Custom, pool, &home, &name)?;
        if namesakes.is_empty() && !planned.contains(&(pool.to_owned(), name.clone())) {
            return Ok(name);
        }
    }
    Err(Error::conflict("Volume by that name already exists"))
}

/// Returns the names of the devices that attach a volume.
fn disks_of(devices: &Devices, volume: &Volume) -> Vec<String> {
    devices_of(devices, &volume.pool, &volume.name)
}

/// Returns whether the place of a copy has a volume with the name of this one that no instance uses.
fn is_vacant(tx: &mut Tx<'_>, draft: &Draft, node: MemberId, volume: &Volume) -> Result<bool> {
    let Some(found) = attached(tx, node, &draft.project, &volume.pool, &volume.name)? else {
        return Ok(false);
    };
    Ok(users_of(tx, found.id)?.iter().all(|user| user.instance.is_none()))
}

fn not_included(taken: &Snapshot, Disk { name, volume, .. }: &Disk) -> Error {
    Error::invalid(format_args!(
        "Snapshot \"{}\" does not include the storage volume \"{}\"; leave it out with --device {name},type=none, \
         choose another one with --device {name},source=VOLUME, or copy with --disk-volumes {ROOT_ONLY}",
        taken.name, volume.name
    ))
}
