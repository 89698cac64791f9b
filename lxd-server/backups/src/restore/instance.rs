//! Restoring an instance with its attached volumes.

use super::Restore;
use super::surroundings::{self, Created, DiscardRestored};
use crate::manifest::{INSTANCE, SavedVolume};
use crate::report;
use base::failpoint::reached;
use base::id::{InstanceId, VolumeId};
use lxd_member::access::{Action, Entity};
use lxd_member::db::Tx;
use lxd_member::db::tables::profiles;
use lxd_member::db::tables::volumes::Volume;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::placement::Together;
use lxd_resources::model::projects::{self, Place};
use lxd_workloads::instances::exports::from_backup::{self, Downloads};
use lxd_workloads::instances::state;
use lxd_workloads::volumes::{self, attached};
use shared_api::backups::RestorePost;
use shared_api::config::scheduled;
use shared_api::config::{Devices, Map, device, disk_source};
use shared_api::exports::Index;
use shared_api::instances::Instance;
use shared_api::profiles::Profile;

/// The place of a volume of the backup.
#[derive(Clone)]
pub(super) struct Attachment {
    pub saved: SavedVolume,
    pub pool: String,
    pub name: String,
    pub fate: Fate,
}

/// The effect of a restore on a volume of the backup.
#[derive(Clone)]
pub(super) enum Fate {
    Created(VolumeId),
    Replaced(Box<Volume>),
    /// An existing volume is attached as it is.
    Reused,
    /// Another instance of the group has restored it.
    Shared,
}

/// The instance in a backup.
pub(super) struct Described {
    pub index: Index,
    pub instance: Instance,
    pub profiles: Vec<Profile>,
}

/// The places of a restored instance's data.
struct Destination {
    /// The pool of the root volume.
    pool: String,
    attachments: Vec<Attachment>,
}

impl Attachment {
    /// Checks that a replaced volume can receive the saved files.
    fn check(&self) -> Result<()> {
        let Fate::Replaced(present) = &self.fate else { return Ok(()) };
        volumes::from_backup::check_fit(present, &self.saved.volume).map_err(|error| {
            error.prefix(format_args!("Failed to restore volume \"{}\"", self.name))
        })
    }
}

impl Restore<'_> {
    /// Creates the instance, or replaces the present one. Returns the places of its volumes.
    pub(super) async fn instance(
        &self,
        request: &RestorePost,
        present: Option<&Expanded>,
    ) -> Result<Vec<Attachment>> {
        let ctx = self.ctx;
        let Place { who, project } = self.place;
        let Described { mut index, mut instance, profiles } = self.described()?;
        if let Some(found) = present {
            from_backup::require_same_type(&found.row, &index)?;
        }

        index.name = super::restored(self.place, request).name;
        let original = self.backup.current_subject();
        if present.is_none() && (original.name != index.name || original.project != project) {
            scheduled::pause(&mut instance.config);
        }

        let id = present.map_or_else(InstanceId::random, |found| found.row.id);

        let read = ctx.db.read(|tx| {
            let pool = match present {
                Some(found) => found.row.pool.clone(),
                None => {
                    surroundings::pool(tx, project, request.pool_for(&index.pool), &index.pool)?
                }
            };
            let attachments = self.attachments(tx, request, &index.name, present)?;
            Ok(Destination { pool, attachments })
        });
        let Destination { pool, attachments } = read.await?;
        attachments.iter().try_for_each(Attachment::check)?;
        index.pool = pool;

        // The instance comes last, because it needs its volumes and profiles. If a crash follows its creation, the
        // rollback keeps those that it uses.
        let restored = ctx.jobs.run(ctx, "Restoring backup", [], async |job| {
            self.create_volumes(job, id, &attachments).await?;
            self.create_profiles(job, id, &profiles).await?;

            let inherited = ctx.db.read(|tx| inherited(tx, project, &instance)).await?;
            instance.devices = own_devices(&instance, &inherited, &index.pool, &attachments);
            index.config.get_or_insert_default().container = Some(instance);

            report(self.progress, "Downloading the instance");
            let files = self.files(INSTANCE.into());
            let Some(found) = present else {
                return Box::pin(from_backup::create(ctx, self.place, id, &index, files)).await;
            };

            let replaced = attachments.iter().filter_map(|attachment| match &attachment.fate {
                Fate::Replaced(row) => {
                    Some((Volume::clone(row), self.files(attachment.saved.tree())))
                }
                Fate::Created(_) | Fate::Reused | Fate::Shared => None,
            });
            let attached = Vec::from_iter(replaced);
            let downloads = Downloads { root: files, attached, touched: self.touched.clone() };
            Box::pin(from_backup::replace(ctx, who, self.progress, &found.row, &index, downloads))
                .await
        });
        restored.await?;

        match present {
            None => self.inherit(request, VolumeId::new(self.backup.object), id.volume()).await?,
            Some(found) if found.row.node != ctx.node.id() => self.notes.add(format!(
                "The former root disk, its snapshots and the former volumes have stayed on \"{}\"",
                found.row.member
            )),
            Some(_) => {}
        }
        for attachment in &attachments {
            self.conclude(request, attachment).await?;
        }

        if request.start && !ctx.runtime().is_running(id) {
            Box::pin(state::start_new(ctx, who, id)).await?;
        }
        Ok(attachments)
    }

    /// Gives a restored volume its backups, or reports an unexpected fate.
    async fn conclude(&self, request: &RestorePost, attachment: &Attachment) -> Result<()> {
        let Attachment { saved, pool, name, fate } = attachment;
        let old = saved.key();
        match fate {
            Fate::Reused if !request.reuse_volumes => {
                self.notes.add(format!(
                    "Volume \"{old}\" was not replaced, because it is shared with others"
                ));
            }
            Fate::Created(_) if *name != saved.volume.name => {
                self.notes.add(format!("Volume \"{old}\" was restored as \"{pool}/{name}\""));
            }
            Fate::Created(id) => self.inherit(request, saved.id, *id).await?,
            Fate::Reused | Fate::Replaced(_) | Fate::Shared => {}
        }
        Ok(())
    }

    /// Returns the instance in the backup, or an error if the manifest has none.
    pub(super) fn described(&self) -> Result<Described> {
        let index = self.manifest.instance.clone().unwrap_or_default();
        let config = index.config.clone().unwrap_or_default();
        let missing = || Error::invalid("The backup has no configuration of an instance");
        let instance = config.container.ok_or_else(missing)?;
        Ok(Described { index, instance, profiles: config.profiles })
    }

    /// Creates the new ones among the volumes of an instance.
    pub(super) async fn create_volumes(
        &self,
        job: &mut Job,
        instance: InstanceId,
        all: &[Attachment],
    ) -> Result<()> {
        let Place { who, project } = self.place;
        for Attachment { saved, pool, name, fate } in all {
            let Fate::Created(id) = *fate else { continue };
            report(self.progress, format!("Downloading volume {name}"));
            job.undo(&DiscardRestored { instance, object: Created::Volume(id) }).await?;

            let new = volumes::NamedVolume { who, project, pool, kind: volumes::CUSTOM, name };
            let files = self.files(saved.tree());
            let created =
                volumes::from_backup::create(self.ctx, new, id, &saved.volume, files).await;
            created.map_err(|error| {
                error.prefix(format_args!("Failed to restore volume \"{name}\""))
            })?;
        }
        reached("restore: volumes restored");
        Ok(())
    }

    /// Decides where the volumes of the backup go. Only those that the present instance or its restored group alone uses
    /// are replaced.
    fn attachments(
        &self,
        tx: &mut Tx<'_>,
        request: &RestorePost,
        instance: &str,
        present: Option<&Expanded>,
    ) -> Result<Vec<Attachment>> {
        let node = self.ctx.node.id();
        let project = self.place.project;
        let mut own = present.map(|found| own_volumes(tx, found)).transpose()?.unwrap_or_default();
        // An instance that stays on this member keeps its copies of ISO volumes.
        let stays = present.is_some_and(|found| found.row.node == node);
        own.retain(|row| row.is_available_on(node) || stays);

        let identity = |saved: &SavedVolume| self.lineage.follow(saved.id, self.backup.created_at);
        let saved_ids = Vec::from_iter(self.manifest.volumes.iter().map(identity));
        let is_own_backup = present
            .is_some_and(|found| found.row.id.volume() == self.lineage.identity(&self.backup));

        let mut all: Vec<Attachment> = Vec::new();
        for saved in &self.manifest.volumes {
            if let Some(known) =
                self.of_group.iter().flatten().find(|attachment| attachment.saved.id == saved.id)
            {
                all.push(Attachment { fate: Fate::Shared, ..known.clone() });
                continue;
            }

            let wanted = request.volume_names.get(&saved.key()).unwrap_or(&saved.volume.name);
            let prefixed = format!("{instance}-{wanted}");
            let pool = surroundings::pool(tx, project, request.pool_for(&saved.pool), &saved.pool)?;

            // A volume that has only taken the name of the saved one keeps its data. The copies of an ISO rely on that.
            let is_elsewhere =
                is_own_backup && self.lineage.existing.contains_key(&identity(saved));
            let is_named = |row: &Volume| {
                let has_name = row.pool == pool && [wanted, &prefixed].contains(&&row.name);
                has_name && !row.is_iso && !is_elsewhere && !saved_ids.contains(&row.id)
            };
            let same = own.iter().position(|row| row.id == identity(saved));
            let position = same.or_else(|| own.iter().position(is_named));

            if let Some(position) = position
                && let Some(found) = present
            {
                let row = own.swap_remove(position);
                let pool = row.pool.clone();
                let name = row.name.clone();
                let users = match self.of_group {
                    Some(_) => Together::of(tx, found)?,
                    None => Together::alone(found.row.id),
                };
                let is_kept = request.reuse_volumes
                    || !row.is_available_on(node)
                    || !self.place.who.may(Action::Operate, Entity::Project(&row.project))
                    || users.carrier_of(tx, row.id)?.is_none();
                let fate = if is_kept { Fate::Reused } else { Fate::Replaced(Box::new(row)) };
                all.push(Attachment { saved: saved.clone(), pool, name, fate });
                continue;
            }

            let numbered = (2..).map(|number| format!("{prefixed}-{number}"));
            for name in [wanted.clone(), prefixed.clone()].into_iter().chain(numbered) {
                let is_planned =
                    all.iter().any(|other| (&other.pool, &other.name) == (&pool, &name));
                let fate = match attached(tx, node, project, &pool, &name)? {
                    _ if is_planned => continue,
                    Some(_) if request.reuse_volumes => Fate::Reused,
                    Some(_) => continue,
                    None => Fate::Created(VolumeId::random()),
                };
                all.push(Attachment { saved: saved.clone(), pool, name, fate });
                break;
            }
        }
        Ok(all)
    }
}

/// Returns the custom volumes that are attached to an instance.
fn own_volumes(tx: &mut Tx<'_>, found: &Expanded) -> Result<Vec<Volume>> {
    let disks = volumes::exclusive::disks_of(tx, found, &Together::alone(found.row.id))?;
    Ok(disks.into_iter().map(|disk| disk.volume).collect())
}

/// Returns the devices that the profiles of an instance have in this cluster.
fn inherited(tx: &mut Tx<'_>, project: &str, instance: &Instance) -> Result<Devices> {
    let home = projects::home(tx, project)?.id;
    let mut used = Vec::new();
    for name in &instance.profiles {
        used.extend(profiles::by_name(tx, home, name)?);
    }
    Ok(expand::apply(used.iter(), &Map::new(), &Devices::new()).1)
}

/// Returns the devices that a restored instance needs besides the inherited ones, so that it uses the restored data.
pub(super) fn own_devices(
    saved: &Instance,
    inherited: &Devices,
    pool: &str,
    attachments: &[Attachment],
) -> Devices {
    let mut devices = saved.devices.clone();
    for (name, former, source) in device::volumes(&saved.expanded_devices) {
        let is_used = |attachment: &&Attachment| {
            attachment.saved.pool == former && attachment.saved.volume.name == source
        };
        let Some(new) = attachments.iter().find(is_used) else { continue };
        let mut disk = saved.expanded_devices[name].clone();
        disk.insert("pool".to_owned(), new.pool.clone());
        disk_source::set_volume(&mut disk, &new.name);
        if devices.contains_key(name) || inherited.get(name) != Some(&disk) {
            devices.insert(name.to_owned(), disk);
        }
    }

    let all = |devices: &Devices| {
        Devices::from_iter(inherited.clone().into_iter().chain(devices.clone()))
    };
    if device::root(&all(&devices)).is_err()
        && let Ok((name, root)) = device::root(&saved.expanded_devices)
    {
        devices.insert(name.to_owned(), root.clone());
    }
    expand::with_pool(&devices, &all(&devices), pool).unwrap_or(devices)
}
