//! Creating instances.

use super::copied_volumes::CopiedVolumes;
use super::delete::{self, ReleaseInstance};
pub(super) use super::origin::Origin;
use super::origin::RequestedOrigin;
use super::plan::{Planner, Root};
use super::{addresses, copy, identities, refresh, state, task, values};
use crate::data::claims::{self, User};
use crate::volumes::substitutes::{self, Destination};
use crate::volumes::{Consumer, NewDisk, check_attached};
use base::clock;
use base::failpoint::reached;
use base::id::{InstanceId, MemberId};
use host::facts;
use host::instance::defer_templates;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self as table, State};
use lxd_member::db::tables::volumes::Volume;
use lxd_member::db::tables::{profiles as profile_table, projects as project_table, snapshots};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::operations::Notes;
use lxd_member::volume_names::instance_volume;
use lxd_resources::images::{self, Selector};
use lxd_resources::model::expand;
use lxd_resources::model::grants;
use lxd_resources::model::locks::{instance_lock, name_lock};
use lxd_resources::model::names::instance_url;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::project_limits;
use lxd_resources::model::projects::{self, Place};
use lxd_resources::model::root_disk;
use lxd_resources::networks::targets::{self, Interfaces};
use lxd_resources::pools::{self, mounted_pool, no_pool};
use shared_api::architecture::Architecture;
use shared_api::config::restrictions::{CheckedObject, Former};
use shared_api::config::{Devices, Map, device, effect, instance};
use shared_api::instances::InstanceKind;
use shared_api::instances::InstancesPost;
use shared_api::name::InstanceName;
use shared_api::operations::Operation;
use uuid::Uuid;

/// An instance that is to be created.
pub(super) struct Draft {
    pub(super) id: InstanceId,
    pub(super) project: String,
    pub(super) name: String,
    pub(super) who: Caller,
    pub(super) request: InstancesPost,
    pub(super) created: String,
    pub(super) uuid: Uuid,
    /// The volumes that are created together with the instance.
    pub(super) disks: Vec<NewDisk>,
}

/// Creates an instance on this member.
pub async fn create(
    ctx: &Context,
    place: Place<'_>,
    mut request: InstancesPost,
) -> Result<Operation> {
    let mut source = RequestedOrigin::parse(&request.source, &place)?;
    let _: InstanceKind = request.kind.parse().map_err(Error::invalid)?;
    request.apply_type().map_err(Error::invalid)?;
    if request.name.is_empty() {
        request.name = super::names::random();
    }
    let _: InstanceName = request.name.parse().map_err(Error::invalid)?;

    ctx.db.read(|tx| projects::home(tx, place.project)).await?;
    if let RequestedOrigin::Copy(wanted) = &mut source
        && wanted.refresh
    {
        let copy = ctx.db.read(|tx| table::by_name(tx, place.project, &request.name)).await?;
        if let Some(copy) = copy {
            return refresh::refresh(
                ctx,
                place.who,
                wanted.clone(),
                copy,
                request.instance.devices,
            );
        }
        wanted.refresh = false;
    }

    copy::inherit(ctx, &place, &mut request).await?;
    let mut draft = Draft::new(&place, request);
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    let mut task = task("Creating instance", &draft.project, &draft.name);
    task.may_cancel = match &source {
        RequestedOrigin::Copy(_) => true,
        RequestedOrigin::Server(server) => server.is_registry(),
        RequestedOrigin::Image(_) | RequestedOrigin::Empty => false,
    };

    operations.spawn(task, move |progress| async move {
        let volumes = Box::pin(CopiedVolumes::begin(&ctx, &mut draft, &source, &progress)).await?;
        let built = async {
            let origin = source.resolve(&ctx, &draft, &progress).await?;
            progress.check_cancelled()?;
            draft.inherit(&ctx, &origin).await?;
            let found = Box::pin(draft.substitutes(&ctx, &source)).await?;

            match &volumes {
                Some(volumes) => Box::pin(volumes.build(&ctx, &draft, origin, &progress)).await?,
                None => build(&ctx, &draft, &origin).await?,
            }
            Result::<_>::Ok(found)
        };
        let built = built.await;
        if let Some(volumes) = volumes {
            Box::pin(volumes.end(&ctx, &progress)).await;
        }
        let found = built?;

        substitutes::report(&progress, &draft.name, &found);
        identities::report_released(&ctx, &draft, &Notes::new(&progress)).await;
        let source = instance_url(&draft.project, &draft.name);
        ctx.events.lifecycle_in(&draft.project, "instance-created", source, &draft.who, None);
        Box::pin(draft.start_if_requested(&ctx)).await
    })
}

/// Creates the rows and the volumes of an instance and of its new disks, or none of them.
pub(super) async fn build(ctx: &Context, draft: &Draft, origin: &Origin) -> Result<()> {
    let node = ctx.node.id();
    let volume = instance_volume(&draft.project, &draft.name);
    let mut objects = vec![instance_lock(draft.id), name_lock(&volume)];
    objects.extend(draft.disks.iter().flat_map(NewDisk::locks));
    let created = ctx.jobs.run(ctx, "Creating instance", objects, async |job| {
        // An invalid request fails before anything is recorded.
        let planner = Planner { draft, origin, node };
        let plan = Box::pin(planner.admit(ctx)).await?;

        // The row reserves the name and the addresses while the volume is created.
        job.undo(&ReleaseInstance { id: draft.id }).await?;
        let Root { pool, disk, quota } = Box::pin(planner.store(ctx, &plan)).await?;
        reached("instance: inserted");

        let pool = mounted_pool(ctx, &pool).await?.ok_or_else(no_pool)?;
        // Images and disks are unpacked into volumes of the default size.
        let sized = if matches!(origin, Origin::Image(_) | Origin::Disk(_)) {
            pool.clone()
        } else {
            disk.pool_with(&pool, origin.snapshots(), quota)
        };
        let claim = claims::volume(job, &pool, &volume, User::Instance(draft.id)).await?;
        origin.create_volume(ctx, &sized, &claim, quota, draft.id.volume().temporary()).await?;
        reached("instance: volume created");

        let path = pools::volume_path(ctx, pool.name.as_str(), &volume);
        let event = match origin {
            Origin::Copy(_) => Some("copy"),
            // The templates were applied, unless the instance was never started.
            Origin::Backup(backup) => backup.template_event.as_deref(),
            Origin::Image(_) | Origin::Disk(_) | Origin::Empty => Some("create"),
        };
        if let Some(event) = event {
            defer_templates(&path, event).await.context("prepare the templates")?;
        }

        if !matches!(origin, Origin::Empty) {
            disk.check_volume(&pool, &volume, quota)?;
        }
        let length = disk.initialize(&pool, &volume, quota).await?;
        for new in &draft.disks {
            new.prepare(ctx, job).await?;
        }

        // Clients only see the instance when its data is complete.
        let complete = ctx.db.write_idempotent(|tx| {
            draft.complete_disks(tx, node)?;
            origin.snapshots().iter().try_for_each(|snapshot| snapshots::insert(tx, snapshot))?;
            length.map_or(Ok(()), |length| root_disk::record(tx, draft.id, length))?;
            let devices = draft.devices(tx)?;
            super::withdrawal::after_creation(tx, draft.id, &devices)?;
            table::set_state(tx, draft.id, State::Ready)
        });
        complete.await
    });
    created.await?;

    if matches!(origin, Origin::Copy(_) | Origin::Backup(_)) {
        let _locked = ctx.jobs.lock([instance_lock(draft.id)]).await;
        Box::pin(super::loopback_ports::after_write(ctx, draft.id)).await;
    }
    Ok(())
}

impl Draft {
    pub(super) fn new(place: &Place<'_>, request: InstancesPost) -> Self {
        Self {
            id: InstanceId::random(),
            project: place.project.to_owned(),
            name: request.name.clone(),
            who: place.who.clone(),
            request,
            created: clock::now().to_string(),
            uuid: Uuid::new_v4(),
            disks: Vec::new(),
        }
    }

    /// Starts the created instance if the request says so. After a failure, it remains by default.
    pub(super) async fn start_if_requested(&self, ctx: &Context) -> Result<()> {
        if !self.request.start {
            return Ok(());
        }

        let started = Box::pin(state::start_new(ctx, &self.who, self.id)).await;
        if started.is_err()
            && self.request.delete_on_failed_start
            && let Err(error) = Box::pin(delete::discard(ctx, &self.who, self.id)).await
        {
            tracing::warn!(name = self.name, "The new instance was not deleted: {}", error.chain());
        }
        started
    }

    /// Takes the architecture from the image or the original, and the type and profiles of the image if the request has none.
    async fn inherit(&mut self, ctx: &Context, origin: &Origin) -> Result<()> {
        let project = &self.project;
        let instance = &mut self.request.instance;
        let architecture = match origin {
            Origin::Image(fingerprint) => {
                let selector = &Selector::Fingerprint(fingerprint.clone());
                let read = ctx.db.read(|tx| {
                    let image = images::find(tx, project, selector)?;
                    Ok((image, images::profiles_of(tx, project, selector)?))
                });
                let (image, profiles) = read.await?;
                images::require_kind(image.kind, images::requested_kind(&self.request.kind)?)?;
                self.request.kind = image.kind.to_string();
                instance.profiles.get_or_insert(profiles);
                image.architecture
            }
            Origin::Copy(original) => {
                let row = ctx.db.read(|tx| table::by_id(tx, original.row.id.instance())).await?;
                row.map_or(0, |row| row.architecture)
            }
            _ => return Ok(()),
        };
        instance.architecture =
            facts::architecture_name(images::require_runnable(architecture)?).to_owned();
        Ok(())
    }

    /// Returns the type of the instance.
    pub(super) fn kind(&self) -> Result<InstanceKind> {
        self.request.kind.parse().map_err(Error::invalid)
    }

    /// Returns the number of the architecture, which is this member's unless the request names another one.
    pub(super) fn architecture(&self) -> Result<i64> {
        match self.request.instance.architecture.as_str() {
            "" => Ok(facts::architecture_id()),
            name => {
                images::require_runnable(name.parse::<Architecture>().map_err(Error::invalid)?.id())
            }
        }
    }

    /// Returns the devices, with those of the profiles that exist.
    pub(super) fn devices(&self, tx: &mut Tx<'_>) -> Result<Devices> {
        let home = projects::home(tx, &self.project)?;
        let mut devices = Devices::new();
        for name in self.profiles() {
            devices.extend(profile_table::by_name(tx, home.id, name)?.unwrap_or_default().devices);
        }
        devices.extend(self.request.instance.devices.clone());
        Ok(devices)
    }

    /// Returns the volumes that a copy gets instead of those of its original.
    async fn substitutes(&self, ctx: &Context, source: &RequestedOrigin) -> Result<Vec<Volume>> {
        let RequestedOrigin::Copy(wanted) = source else { return Ok(Vec::new()) };
        let node = ctx.node.id();

        let found = ctx.db.read_local(|tx| {
            let devices = &self.devices(tx)?;
            // The error must not reveal the volumes of another project.
            grants::check(tx, &self.who, &self.project, None, devices)?;
            wanted.substitutes(tx, Destination { node, project: &self.project, devices })
        });
        found.await
    }

    /// Makes the new volumes ready, and checks their devices, which the plan had to leave out.
    fn complete_disks(&self, tx: &mut Tx<'_>, node: MemberId) -> Result<()> {
        if self.disks.is_empty() {
            return Ok(());
        }
        self.disks.iter().try_for_each(|disk| disk.complete(tx))?;

        let devices = self.devices(tx)?;
        let consumer = Consumer { id: self.id, kind: self.kind()?, node, project: &self.project };
        check_attached(tx, consumer, &devices)
    }

    /// Returns the names of the profiles.
    pub(super) fn profiles(&self) -> Vec<&str> {
        match &self.request.instance.profiles {
            Some(profiles) => profiles.iter().map(String::as_str).collect(),
            None => vec![projects::DEFAULT],
        }
    }
}

/// Checks the expanded devices of an instance against the networks and pools. Returns its pool.
pub(super) fn check_devices(
    tx: &mut Tx<'_>,
    project: &str,
    id: InstanceId,
    devices: &Devices,
) -> Result<String> {
    device::validate(devices)
        .map_err(|error| Error::invalid(format_args!("Invalid devices: {error}")))?;
    values::check_networks(tx, project, Some(id), devices)?;
    let initialising = |error: Error| error.prefix("Failed initialising instance");
    let (_, root) = device::root(devices)
        .map_err(|error| initialising(Error::invalid(error).prefix("Failed getting root disk")))?;
    let pool = device::get(root, "pool").unwrap_or_default();
    pools::require_instance_support(tx, pool).map_err(initialising)?;
    pools::require_usable(tx, pool)
        .map_err(|error| initialising(error.prefix("Failed loading storage pool")))?;
    Ok(pool.to_owned())
}

/// Checks that the expanded configuration and devices of an instance have an effect, and that its project allows them.
///
/// The restrictions accept the `former` keys and devices, which the instance already had in its project.
pub(super) fn check_rules(
    policy: &Policy,
    kind: InstanceKind,
    name: &str,
    former: Option<Former<'_>>,
    config: &Map,
    devices: &Devices,
) -> Result<()> {
    effect::check(kind, config, devices).map_err(Error::invalid)?;

    let subject = CheckedObject::instance(kind, name);
    policy.check(|rules| match former {
        Some(former) => rules.check_change(subject, former, config, devices),
        None => rules.check(subject, config, devices),
    })
}

/// Checks a changed instance. Returns the pool that its root disk asks for.
pub(super) fn check_change(
    tx: &mut Tx<'_>,
    who: &Caller,
    changed: &expand::Expanded,
) -> Result<String> {
    let pool = check_settings(tx, who, changed)?;
    check_attached(tx, Consumer::of(&changed.row), &changed.devices).map(|()| pool)
}

/// Like [`check_change`], but the attached volumes may be missing.
pub(super) fn check_settings(
    tx: &mut Tx<'_>,
    who: &Caller,
    changed: &expand::Expanded,
) -> Result<String> {
    instance::validate(&changed.row.config)
        .map_err(|error| Error::invalid(format_args!("Invalid config: {error}")))?;
    check_sums(tx, changed)?;
    let expand::Expanded { row, config, devices, .. } = changed;
    grants::check_profiles(tx, who, row)?;
    grants::check(tx, who, &row.project, Some(row.id), devices)?;
    let pool = check_devices(tx, &row.project, row.id, devices)?;

    let policy = Policy::of(tx, who, &row.project)?;
    let former = expand::by_id(tx, row.id)?;
    let stays = former.row.project == row.project;
    let kept = stays.then_some(Former { config: &former.config, devices: &former.devices });
    super::provider::authorize(who, &row.project, stays.then_some(&former.config), config)?;
    check_rules(&policy, row.kind, &row.name, kept, config, devices)?;

    let holder = addresses::Recipient::of(changed);
    addresses::check_fixed(tx, &holder, devices)?;
    let held = Interfaces::of(&former);
    targets::check(tx, who, &row.project, Some(held), Interfaces::of(changed))?;

    // The same devices can name other networks in another project.
    let kept = if stays { former.devices } else { Devices::new() };
    identities::check_foreign(tx, who, &holder, &kept, devices).map(|()| pool)
}

/// Checks the sums of the limits in the project of a changed instance.
pub(super) fn check_sums(tx: &mut Tx<'_>, changed: &expand::Expanded) -> Result<()> {
    let expand::Expanded { row, config, devices, .. } = changed;
    let Some(project) = project_table::by_name(tx, &row.project)? else { return Ok(()) };
    project_limits::check_sums(tx, &project, row.kind, &row.name, config, devices)
        .map_err(|error| error.prefix("Failed checking if instance update allowed"))
}
