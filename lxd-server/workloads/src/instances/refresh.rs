//! Bringing a copy of an instance up to date: `lxc copy --refresh`.

use super::copied_volumes::CopiedVolumes;
use super::copy::{Wanted, is_disk_of, require_kind};
use super::snapshots::announce_deletion;
use super::{admission, available_pool, require_name, task};
use crate::data::replacement::{Replacement, Supplier, compare};
use crate::volumes::AttachedCopy;
use crate::volumes::exclusive::{Disk, Selection, disks_of};
use crate::volumes::substitutes::{self, Destination};
use host::storage::volumes::ANY_DISK_BYTES;
use lxd_member::access::{Action, Caller, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::snapshots::{self as table, Saved};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::history::Entry;
use lxd_member::operations::Notes;
use lxd_member::volume_names::instance_volume;
use lxd_resources::model::delete_protection;
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::{data_lock, files_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::placement::Together;
use lxd_resources::model::project_limits;
use lxd_resources::model::root_disk::RootDisk;
use shared_api::config::{Devices, device, disk_source};
use shared_api::instances::{ALL_EXCLUSIVE, ROOT_ONLY};
use shared_api::operations::Operation;

/// Replaces the files of a stopped instance of this member by those of the original. It gets the snapshots that it lacks, and
/// loses those that the original does not have, unless only the instance is wanted. Clients give it the `devices` of
/// their request afterwards.
pub(super) fn refresh(
    ctx: &Context,
    who: &Caller,
    wanted: Wanted,
    copy: Instance,
    devices: Devices,
) -> Result<Operation> {
    let task = task("Creating instance", &copy.project, &copy.name);
    let who = who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(task, move |progress| async move {
        let planned = ctx.db.read(|tx| Plan::new(tx, &who, &wanted, &copy, devices.clone()));
        let Plan { mut volumes, warnings } = planned.await?;
        let includes_volumes = wanted.volumes == Some(Selection::All);
        if includes_volumes {
            Box::pin(volumes.capture(&ctx)).await?;
        }

        let refreshed = async {
            let mut original = wanted.find(&ctx, copy.id, &progress).await?;
            let _locked = original.take_locks();
            volumes.adapt(&ctx, &mut original).await?;

            let original = Supplier::Member(Box::new(original));
            Box::pin(replace(&ctx, &who, &copy, wanted.has_snapshots, original)).await?;
            if includes_volumes { volumes.refresh(&ctx, &who, &progress).await } else { Ok(()) }
        };
        let refreshed = refreshed.await;
        Box::pin(volumes.end(&ctx, &progress)).await;
        refreshed?;

        warnings.into_iter().for_each(|text| Notes::new(&progress).add(text));
        Ok(())
    })
}

/// The effect of a refresh on the attached volumes.
struct Plan {
    /// The volumes of the copy that stand for those of the original.
    volumes: CopiedVolumes,
    warnings: Vec<String>,
}

impl Plan {
    /// Checks that the copy does not get the volumes of the original with its new `devices`.
    fn new(
        tx: &mut Tx<'_>,
        who: &Caller,
        wanted: &Wanted,
        copy: &Instance,
        mut devices: Devices,
    ) -> Result<Self> {
        let original = wanted.read(tx)?;
        let present = expand::by_id(tx, copy.id)?;
        let own = disks_of(tx, &present, &Together::alone(copy.id))?;
        disk_source::keep_copied(&copy.name, &copy.devices, &mut devices);

        let mut pairs = Vec::new();
        let mut warnings = Vec::new();
        let mut disks = disks_of(tx, &original, &Together::alone(original.row.id))?;
        disks.retain(|disk| disk.is_part_of(original.row.id) && original.row.id != copy.id);
        for disk in disks {
            let new = devices.get(&disk.name);
            let is_kept = |disk: &&Disk| {
                let Volume { pool, name, .. } = &disk.volume;
                disk.is_part_of(copy.id) && new.is_some_and(|new| is_disk_of(new, pool, name))
            };
            let Volume { pool, name, .. } = &disk.volume;
            let Some(Disk { volume: kept, .. }) = own.iter().find(is_kept) else {
                if wanted.volumes != Some(Selection::None)
                    && new.is_some_and(|new| is_disk_of(new, pool, name))
                {
                    return Err(Error::conflict(format_args!(
                        "The copy has no counterpart of the storage volume \"{name}\"; delete it and copy the instance \
                         again, or attach the volume by its name with --disk-volumes {ROOT_ONLY}"
                    )));
                }
                continue;
            };

            match wanted.volumes {
                Some(Selection::All) => {
                    disk.authorize(who, Action::ManageBackups)?;
                    authorize(who, Action::Edit, &crate::volumes::object(kept))?;
                }
                Some(_) => {}
                None => warnings.push(describe_kept(&kept.name)),
            }
            pairs.push(AttachedCopy {
                original: disk.volume,
                id: kept.id,
                name: kept.name.clone(),
                snapshot: None,
                has_snapshots: wanted.has_snapshots,
            });
        }

        let attached = Vec::from_iter(device::volumes(&copy.devices));
        devices
            .retain(|_, disk| !attached.iter().any(|(_, pool, name)| is_disk_of(disk, pool, name)));
        let to = Destination { node: copy.node, project: &copy.project, devices: &devices };
        let found = wanted.substitutes(tx, to)?;
        warnings.extend(found.iter().map(|volume| substitutes::describe(&copy.name, volume)));
        Ok(Self { volumes: CopiedVolumes::existing(original.row, pairs), warnings })
    }
}

/// Returns the warning about a volume of the copy that a refresh has left out without the client's choice.
pub(super) fn describe_kept(volume: &str) -> String {
    format!(
        "Storage volume \"{volume}\" keeps its present contents; to refresh it too, use --disk-volumes {ALL_EXCLUSIVE}"
    )
}

/// Refreshes a copy that the caller has locked. Unless `has_snapshots` is set, it keeps its snapshots.
pub(super) async fn replace(
    ctx: &Context,
    who: &Caller,
    copy: &Instance,
    has_snapshots: bool,
    mut original: Supplier<Saved>,
) -> Result<()> {
    let object = Object::instance(&copy.project, &copy.name);
    authorize(who, Action::Edit, &object)?;

    let id = copy.id;
    let objects = [data_lock(id.volume()), files_lock(id)];
    let replaced = ctx.jobs.run(ctx, "Refreshing instance", objects, async |job| {
        let read = ctx.db.read(|tx| Ok((expand::by_id(tx, id)?, table::of_instance(tx, id)?)));
        let (found, present) = read.await?;
        require_name(&found.row, copy)?;
        if found.row.node != ctx.node.id() {
            return Err(Error::not_found("Instance not found"));
        }
        delete_protection::check(&found, "refresh it")?;
        if ctx.runtime().is_running(id) {
            let text = "Failed getting exclusive access to instance: Instance is running";
            return Err(Error::invalid(text));
        }
        let mut outdated = compare(original.snapshots(), &present);
        let missing = original.snapshots().clone();
        outdated.retain(|_| has_snapshots);
        if !outdated.is_empty() {
            authorize(who, Action::ManageSnapshots, &object)?;
        }
        let project = copy.project.as_str();
        let name = copy.name.as_str();
        ctx.db
            .read_local(|tx| {
                admission::check_snapshots(tx, who, project, copy.kind, name, &missing)
            })
            .await?;

        let disk = RootDisk::of(&found).receiving(disk_length(ctx, &original, copy).await?);
        let quota = ctx
            .db
            .read_local(|tx| project_limits::quota(tx, project, &found.row.pool, disk.room()))
            .await?;
        disk.check_recorded(quota)?;

        let pool = disk.pool_with(&available_pool(ctx, &found).await?, &missing, quota);
        let volume = instance_volume(&copy.project, &copy.name);
        let new = Replacement::new(id.volume(), &pool, &volume, disk.limit(), &missing, &outdated)?
            .of_instance(id);
        new.receive(ctx, job, &pool, &original).await?;
        new.check_disk(&pool, disk, quota).await?;

        // The helpers of the instance would still use the old files.
        ctx.runtime().close_files(id).await;
        new.activate(job, &pool).await?;
        for old in outdated {
            announce_deletion(ctx, who, copy, &old.name);
        }
        ctx.events.record(Entry::new("instance-refreshed", instance_url(project, name), who));
        Ok(())
    });
    replaced.await
}

/// Returns the length of the original's block disk, if it is known. Rejects an original of this cluster with another type.
async fn disk_length(
    ctx: &Context,
    original: &Supplier<Saved>,
    copy: &Instance,
) -> Result<Option<u64>> {
    match original {
        Supplier::Member(original) => {
            let id = original.row.id.instance();
            let source = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
            require_kind(source.row.kind, copy.kind)?;
            Ok(RootDisk::of(&source).length())
        }
        Supplier::Server { sizes, .. } => {
            Ok(sizes.block_bytes.filter(|bytes| *bytes < ANY_DISK_BYTES))
        }
        Supplier::Backup { .. } => Ok(None),
    }
}
