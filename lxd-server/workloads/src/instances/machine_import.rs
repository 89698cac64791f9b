//! Creating virtual machines from the OVA and VMA files of other hypervisors. Further disks become block volumes.

use super::create::{Draft, Origin, build};
use super::disk_import::{Import, announce, check};
use super::{admission, foreign, task};
use crate::data::stored::Arriving;
use crate::volumes::{CUSTOM, NamedVolume, NewDisk, exact_size};
use ::foreign::{self as described, Machine};
use host::image::Disk;
use host::image::foreign::UploadedFiles;
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::{Notes, Progress};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand;
use lxd_resources::model::projects::Place;
use lxd_resources::model::root_disk::RootDisk;
use shared_api::config::{Map, device};
use shared_api::disks::{ArchiveFormat, MAPPED};
use shared_api::instances::{InstanceKind, InstancePut};
use shared_api::operations::Operation;
use std::collections::BTreeMap;

/// The machine in an archive, with the changes that the client wants.
struct Incoming {
    import: Import,
    machine: Machine,
}

/// Creates a stopped machine and its volumes on this member from the body of a request, or none of them.
pub async fn import_machine(
    ctx: &Context,
    place: Place<'_>,
    mut import: Import,
    format: ArchiveFormat,
    body: Arriving,
) -> Result<Operation> {
    admission::require_support(ctx, InstanceKind::VirtualMachine).await?;

    let mut archive = Box::pin(body.open_archive(ctx, place.project, format)).await?;
    let to = ctx.db.read(|tx| foreign::destination(tx, &place, &import.overrides)).await?;
    let machine = archive.translate(to).await.map_err(host_error)?;
    if import.name.is_empty() {
        import.name.clone_from(&machine.instance.name);
    }
    if import.name.is_empty() {
        return Err(Error::invalid("The archive has no usable name for the instance; add one"));
    }

    // The description precedes the disks, so mistakes are reported before most of the upload.
    let mut incoming = Incoming { import, machine };
    let planned = Box::pin(incoming.draft(ctx, &place, BTreeMap::new())).await?;
    Box::pin(check(ctx, &planned)).await?;
    let contents = Box::pin(archive.store()).await.map_err(host_error)?;

    let mut task = task("Creating instance", &planned.project, &planned.name);
    task.may_cancel = true;
    let own = ctx.clone();
    ctx.operations.spawn(task, move |progress| async move {
        let draft = Box::pin(incoming.create(&own, &planned, contents)).await?;
        announce(&own, &draft);
        incoming.report(&own, &draft, &progress).await
    })
}

impl Incoming {
    /// Creates the `planned` instance with the real sizes of its disks.
    async fn create(
        &mut self,
        ctx: &Context,
        planned: &Draft,
        mut contents: UploadedFiles,
    ) -> Result<Draft> {
        contents.verify().await.map_err(host_error)?;

        let mut opened = BTreeMap::new();
        for (index, disk) in self.machine.disks.iter_mut().enumerate() {
            let is_wanted =
                index == 0 || planned.disks.iter().any(|new| new.devices.contains(&disk.device));
            let Some(file) = disk.file.as_ref().filter(|_| is_wanted) else { continue };

            let data = Box::pin(contents.disk(file)).await.map_err(host_error)?;
            disk.bytes = disk.bytes.max(data.bytes);
            opened.insert(disk.device.clone(), data);
        }

        let root = opened.remove(&self.root().device).context("find the root disk")?;
        let place = Place { project: &planned.project, who: &planned.who };
        let draft = Box::pin(self.draft(ctx, &place, opened)).await?;
        Box::pin(build(ctx, &draft, &Origin::Disk(root))).await?;
        Ok(draft)
    }

    /// Returns the new instance, whose volumes get the `data` with the names of their devices.
    async fn draft(
        &self,
        ctx: &Context,
        place: &Place<'_>,
        mut data: BTreeMap<String, Disk>,
    ) -> Result<Draft> {
        let mut draft = Draft::new(place, self.import.request(ctx, place, self.instance()).await?);
        let InstancePut { config, devices, .. } = &mut draft.request.instance;

        let described = Some(self.root().bytes).filter(|bytes| *bytes > 0);
        RootDisk::new(InstanceKind::VirtualMachine, config, devices).check_change(described)?;
        let (_, root) = device::root(devices).map_err(Error::invalid)?;
        let pool = device::get(root, "pool").unwrap_or_default().to_owned();

        for described::Disk { device: name, bytes, .. } in &self.machine.disks[1..] {
            let is_kept = |disk: &&mut Map| device::get(disk, "type") == Some("disk");
            let Some(disk) = devices.get_mut(name).filter(is_kept) else { continue };
            disk.entry("pool".to_owned()).or_insert_with(|| pool.clone());
            disk.entry("source".to_owned()).or_insert_with(|| format!("{}-{name}", draft.name));

            let Place { project, who } = *place;
            let volume = NamedVolume {
                who,
                project,
                pool: &disk["pool"],
                kind: CUSTOM,
                name: &disk["source"],
            };
            let new = NewDisk::new(ctx, volume, name, *bytes, data.remove(name)).await;
            let action = format!("Failed creating volume {:?} for disk {name:?}", volume.name);
            draft.disks.push(new.map_err(|error| error.prefix(action))?);
        }
        Ok(draft)
    }

    /// Returns the translated settings, with a `size` for the limits of the project.
    fn instance(&self) -> InstancePut {
        let new = self.machine.instance.clone();
        let mut instance = InstancePut {
            architecture: new.architecture,
            config: new.config,
            devices: new.devices,
            description: new.description,
            ..InstancePut::default()
        };

        let described::Disk { device, bytes, .. } = self.root();
        let size = (*bytes > 0).then(|| ("size".to_owned(), exact_size(*bytes)));
        instance.devices.entry(device.clone()).or_default().extend(size);
        instance
    }

    /// Shows the client the translated and the dropped settings.
    async fn report(&self, ctx: &Context, draft: &Draft, progress: &Progress) -> Result<()> {
        let notes = Notes::new(progress);
        self.machine.instance.notes.iter().for_each(|note| notes.add(note.clone()));

        let row = ctx.db.read_local(|tx| expand::by_id(tx, draft.id)).await?.row;
        progress.add_metadata(MAPPED, self.machine.summary(&row.config, &row.devices).into());

        for (key, former) in &draft.request.instance.config {
            if key.starts_with("volatile.") && row.config.get(key).is_some_and(|new| new != former)
            {
                notes.add(format!("Another instance has {former}, so {key} has a new value"));
            }
        }
        Ok(())
    }

    fn root(&self) -> &described::Disk {
        &self.machine.disks[0]
    }
}
