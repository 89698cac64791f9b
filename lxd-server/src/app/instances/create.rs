//! Creating instances.

use super::delete::ReleaseInstance;
pub(super) use super::origin::Origin;
use super::origin::RequestedOrigin;
use super::{addresses, admission, copy, identities, refresh, state, task, values};
use crate::access::Caller;
use crate::app::data::claims::{self, User};
use crate::app::images::{self, Selector};
use crate::app::model::errors::host_error;
use crate::app::model::expand::{self, root_size};
use crate::app::model::grants;
use crate::app::model::locks::{instance_lock, name_lock};
use crate::app::model::names::{instance_url, instance_volume, of_restore_test};
use crate::app::model::policy::Policy;
use crate::app::model::project_limits;
use crate::app::model::projects::{self, Place};
use crate::app::model::protect;
use crate::app::pools::{self, mounted_pool, no_pool};
use crate::app::volumes::check_attached;
use crate::app::volumes::substitutes::{self, Destination, Substitute};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::instances::{self as table, New, State};
use crate::db::tables::scope::Scope;
use crate::db::tables::{
    images as image_table, profiles as profile_table, projects as project_table, snapshots,
};
use crate::error::{Error, ErrorContext, Result};
use base::clock;
use base::failpoint::reached;
use base::id::InstanceId;
use host::facts;
use host::instance::defer_templates;
use host::storage::volumes;
use shared_api::architecture::Architecture;
use shared_api::config::restrictions::Subject;
use shared_api::config::usable::Changes;
use shared_api::config::{Devices, Map, device, effect, instance, interface_names};
use shared_api::instances::InstancesPost;
use shared_api::instances::identity::BASE_IMAGE;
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
    created: String,
    uuid: Uuid,
}

/// The stored instance: its pool and the keys of its root disk.
pub(super) struct Stored {
    pub(super) pool: String,
    /// Bytes.
    size: Option<u64>,
}

/// Creates an instance on this member. If it is to start and does not, it remains.
pub async fn create(
    ctx: &Context,
    place: Place<'_>,
    mut request: InstancesPost,
) -> Result<Operation> {
    let mut source = RequestedOrigin::parse(&request.source, &place)?;
    match request.kind.as_str() {
        "" | "container" => {}
        "virtual-machine" => return Err(Error::invalid("Virtual machines are not supported")),
        _ => return Err(Error::invalid("Invalid instance type")),
    }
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
    task.may_cancel = matches!(source, RequestedOrigin::Copy(_));
    operations.spawn(task, move |progress| async move {
        let origin = source.resolve(&ctx, &draft, &progress).await?;
        draft.inherit(&ctx, &origin).await?;
        let found = Box::pin(draft.substitutes(&ctx, &source)).await?;
        build(&ctx, &draft, &origin).await?;
        substitutes::report(&progress, &draft.name, &found);
        let source = instance_url(&draft.project, &draft.name);
        ctx.events.lifecycle_in(&draft.project, "instance-created", source, &draft.who, None);
        if draft.request.start {
            Box::pin(state::start_new(&ctx, &draft.who, draft.id)).await?;
        }
        Ok(())
    })
}

/// Creates the row and the volume of an instance, or neither.
pub(super) async fn build(ctx: &Context, draft: &Draft, origin: &Origin) -> Result<()> {
    let image = match origin {
        Origin::Image(fingerprint) => Some(fingerprint.as_str()),
        _ => None,
    };
    let node = ctx.node.id();
    let failed = |error: Error| error.prefix("Failed creating instance record");
    let volume = instance_volume(&draft.project, &draft.name);
    let objects = [instance_lock(draft.id), name_lock(&volume)];
    let created = ctx.jobs.run(ctx, "Creating instance", objects, async |job| {
        // Checks the request before anything is recorded, and finds the pool.
        let checked = ctx.db.read(|tx| {
            draft.architecture().map_err(failed)?;
            let own = draft.own(tx, node, image).map_err(failed)?;
            let expanded = draft.expand(tx, &own).map_err(failed)?;
            let stored = draft.check(tx, node, &expanded).map_err(failed)?;
            draft.check_limits(tx, &expanded)?;
            Ok((project_limits::quota(tx, &draft.project, stored.size)?, stored))
        });
        let (quota, Stored { pool, size }) = checked.await?;
        let quota = if let Origin::Backup(_) = origin { quota.of_backup() } else { quota };
        Box::pin(draft.admit(ctx, origin)).await.map_err(failed)?;
        job.undo(&ReleaseInstance { id: draft.id }).await?;
        let inserted = ctx.db.write_idempotent(|tx| draft.insert(tx, node, image));
        inserted.await.map_err(failed)?;
        reached("instance: inserted");
        let pool = mounted_pool(ctx, &pool).await?.ok_or_else(no_pool)?;
        // Images are unpacked into volumes of the default size.
        let pool = if image.is_none() { pool.with_volume_size(size) } else { pool };
        let claim = claims::volume(job, &pool, &volume, User::Instance(draft.id)).await?;
        origin.create_volume(ctx, &pool, &claim, (quota, draft.id.volume().temporary())).await?;
        reached("instance: volume created");
        let path = pools::volume_path(ctx, pool.name.as_str(), &volume);
        let event = match origin {
            Origin::Copy(_) => Some("copy"),
            // The templates were applied, unless the instance was never started.
            Origin::Backup(backup) => backup.template_event.as_deref(),
            Origin::Image(_) | Origin::Empty => Some("create"),
        };
        if let Some(event) = event {
            defer_templates(&path, event).await.context("prepare the templates")?;
        }
        if let Some(size) = size {
            let limited = volumes::set_initial_size(&pool, &volume, Some(size));
            quota.tolerate(limited.await).map_err(|error| host_error(&error))?;
        }
        let complete = ctx.db.write_idempotent(|tx| {
            origin.snapshots().iter().try_for_each(|snapshot| snapshots::insert(tx, snapshot))?;
            table::set_state(tx, draft.id, State::Ready)
        });
        complete.await
    });
    created.await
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
        }
    }

    /// Returns the configuration and devices from [`Self::own`] together with those of the profiles.
    fn expand(
        &self,
        tx: &mut Tx<'_>,
        (config, devices): &(Map, Devices),
    ) -> Result<(Map, Devices)> {
        let home = projects::home(tx, &self.project)?;
        let mut used = Vec::new();
        for name in self.profiles() {
            let profile = profile_table::by_name(tx, home.id, name)?;
            let missing =
                || Error::invalid(format_args!("Requested profile \"{name}\" doesn't exist"));
            used.push(profile.ok_or_else(missing)?);
        }
        instance::validate(config).map_err(Error::invalid)?;
        Ok(expand::apply(used.iter(), config, devices))
    }

    /// Checks the expanded configuration and devices.
    fn check(
        &self,
        tx: &mut Tx<'_>,
        node: u64,
        (config, devices): &(Map, Devices),
    ) -> Result<Stored> {
        Policy::of(tx, &self.who, &self.project)?.check_member(tx, node)?;
        grants::check(tx, &self.who, &self.project, None, devices)?;
        check_attached(tx, node, &self.project, devices)?;
        check_expanded(tx, &self.who, &self.project, (self.id, &self.name), config, devices)
    }

    /// Checks the snapshots, and that the instance can start on this member. Backups may contain values that only need a
    /// repair after the import.
    async fn admit(&self, ctx: &Context, origin: &Origin) -> Result<()> {
        let Self { who, project, name, .. } = self;
        let is_backup = matches!(origin, Origin::Backup(_));
        let read = ctx.db.read_local(|tx| {
            admission::check_snapshots(tx, who, (project, name), origin.snapshots())?;
            let own = self.own(tx, ctx.node.id(), None)?;
            let expanded = self.expand(tx, &own)?;
            values::check_privileges(&expanded.0)?;
            if !is_backup {
                admission::check_new(&Policy::of(tx, who, project)?, name, &own, &expanded)?;
                protect::check_names(tx, &own.0)?;
            }
            Ok(expanded)
        });
        let (config, devices) = read.await?;
        let changes = if is_backup { Changes::default() } else { Changes::of(&config, &devices) };
        admission::check_on_host(ctx, &config, &devices, &changes).await
    }

    /// Checks the limits of the project, which a restore test may exceed.
    fn check_limits(&self, tx: &mut Tx<'_>, (config, devices): &(Map, Devices)) -> Result<()> {
        if self.name == of_restore_test(self.id) {
            return Ok(());
        }

        let Some(project) = project_table::by_name(tx, &self.project)? else { return Ok(()) };
        project_limits::check_count(tx, &project)?;
        project_limits::check_sums(tx, &project, &self.name, config, devices)
            .map_err(|error| error.prefix("Failed checking if instance creation allowed"))
    }

    /// Stores the instance in state `Creating`. The request may have become invalid since it was checked.
    fn insert(&self, tx: &mut Tx<'_>, node: u64, image: Option<&str>) -> Result<()> {
        let own = self.own(tx, node, image)?;
        let expanded = self.expand(tx, &own)?;
        let Stored { pool, .. } = self.check(tx, node, &expanded)?;
        self.check_limits(tx, &expanded)?;
        let (mut config, devices) = own;
        config.insert(identities::CLOUD_INIT_ID.to_owned(), identities::cloud_init_id(&expanded.0));
        let home = projects::home(tx, &self.project)?.id;
        let project = project_table::id(tx, &self.project)?;
        let mut profiles = Vec::new();
        for name in self.profiles() {
            profiles.extend(profile_table::id(tx, home, name)?);
        }
        let new = New {
            id: self.id,
            project: project.ok_or_else(|| Error::not_found("Project not found"))?,
            name: &self.name,
            node,
            architecture: self.architecture()?,
            ephemeral: self.request.instance.ephemeral,
            description: &self.request.instance.description,
            created: &self.created,
            profiles: &profiles,
            config: &config,
            devices: &devices,
        };
        table::insert(tx, &new)?;
        snapshots::insert_volume(tx, self.id, &pool)?;
        match image {
            Some(image) => image_table::set_last_used(tx, image, &self.created),
            None => Ok(()),
        }
    }

    /// Takes the architecture from the image or the original, and the profiles of the image if the request has no list.
    async fn inherit(&mut self, ctx: &Context, origin: &Origin) -> Result<()> {
        let project = &self.project;
        let instance = &mut self.request.instance;
        let architecture = match origin {
            Origin::Image(fingerprint) => {
                let selector = &Selector::Fingerprint(fingerprint.clone());
                let read = ctx.db.read(|tx| {
                    let image = images::find(tx, project, selector)?;
                    Ok((image.architecture, images::profiles_of(tx, project, selector)?))
                });
                let (architecture, profiles) = read.await?;
                instance.profiles.get_or_insert(profiles);
                architecture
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

    /// Returns the number of the architecture, which is this member's unless the request names another one.
    fn architecture(&self) -> Result<i64> {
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
    async fn substitutes(
        &self,
        ctx: &Context,
        source: &RequestedOrigin,
    ) -> Result<Vec<Substitute>> {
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

    /// Returns the names of the profiles.
    fn profiles(&self) -> Vec<&str> {
        match &self.request.instance.profiles {
            Some(profiles) => profiles.iter().map(String::as_str).collect(),
            None => vec![projects::DEFAULT],
        }
    }

    /// Returns the instance's own configuration, with the keys that the server sets, and its own devices.
    fn own(&self, tx: &mut Tx<'_>, node: u64, image: Option<&str>) -> Result<(Map, Devices)> {
        let mut config = self.request.instance.config.clone();
        config.retain(|_, value| !value.is_empty());
        instance::remove_state_keys(&mut config);
        admission::drop_host_keys(&Policy::of(tx, &self.who, &self.project)?, &mut config);
        // An instance from a backup keeps the one it had, unless another instance has that.
        config.entry("volatile.uuid".to_owned()).or_insert_with(|| self.uuid.to_string());
        if let Some(fingerprint) = image {
            let selector = Selector::Fingerprint(fingerprint.to_owned());
            let image = images::find(tx, &self.project, &selector)?;
            for (key, value) in image.properties {
                config.entry(format!("image.{key}")).or_insert(value);
            }
            config.insert(BASE_IMAGE.to_owned(), fingerprint.to_owned());
        }
        let devices = self.devices(tx)?;
        // Copies and imports keep the names that their files refer to.
        if matches!(self.request.source.kind.as_str(), "image" | "none") {
            config.extend(interface_names::choose(&config, &Devices::new(), &devices));
        }
        let holder = addresses::Holder { id: self.id, node, scope: Scope::of(tx, &self.project)? };
        addresses::remove_unused(&mut config, &devices);
        addresses::add(tx, &holder, &mut config, &devices)?;
        addresses::require(tx, &holder, &config, &devices)?;
        identities::check_foreign(tx, &self.who, &holder, &Devices::new(), &devices)?;
        Ok((config, self.request.instance.devices.clone()))
    }
}

/// Checks the configuration and devices of an instance with those of its profiles. Returns its pool.
fn check_expanded(
    tx: &mut Tx<'_>,
    who: &Caller,
    project: &str,
    (id, name): (InstanceId, &str),
    config: &Map,
    devices: &Devices,
) -> Result<Stored> {
    let stored = check_devices(tx, project, id, devices)?;
    check_rules(&Policy::of(tx, who, project)?, name, config, devices).map(|()| stored)
}

/// Checks the expanded devices of an instance against the networks and pools. Returns its pool.
pub(super) fn check_devices(
    tx: &mut Tx<'_>,
    project: &str,
    id: InstanceId,
    devices: &Devices,
) -> Result<Stored> {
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
    Ok(Stored { pool: pool.to_owned(), size: root_size(devices) })
}

/// Checks that the expanded configuration and devices of an instance have an effect, and that its project allows them.
pub(super) fn check_rules(
    policy: &Policy,
    name: &str,
    config: &Map,
    devices: &Devices,
) -> Result<()> {
    effect::check(config, devices).map_err(Error::invalid)?;
    policy.check(|rules| rules.check(Subject::Container(name), config, devices))
}

/// Checks a changed instance. Returns the pool and the size that its root disk asks for.
pub(super) fn check_change(
    tx: &mut Tx<'_>,
    who: &Caller,
    changed: &expand::Expanded,
) -> Result<Stored> {
    let stored = check_settings(tx, who, changed)?;
    check_attached(tx, changed.row.node, &changed.row.project, &changed.devices).map(|()| stored)
}

/// Like [`check_change`], but the attached volumes may be missing.
pub(super) fn check_settings(
    tx: &mut Tx<'_>,
    who: &Caller,
    changed: &expand::Expanded,
) -> Result<Stored> {
    instance::validate(&changed.row.config)
        .map_err(|error| Error::invalid(format_args!("Invalid config: {error}")))?;
    check_sums(tx, changed)?;
    let expand::Expanded { row, config, devices, .. } = changed;
    grants::check(tx, who, &row.project, Some(row.id), devices)?;
    let stored = check_expanded(tx, who, &row.project, (row.id, &row.name), config, devices)?;
    let holder = addresses::Holder::of(changed);
    addresses::check_fixed(tx, &holder, devices)?;

    // The same devices can name other networks in another project.
    let former = expand::by_id(tx, row.id)?;
    let kept = if former.row.project == row.project { former.devices } else { Devices::new() };
    identities::check_foreign(tx, who, &holder, &kept, devices).map(|()| stored)
}

/// Checks the sums of the limits in the project of a changed instance.
pub(super) fn check_sums(tx: &mut Tx<'_>, changed: &expand::Expanded) -> Result<()> {
    let expand::Expanded { row, config, devices, .. } = changed;
    let Some(project) = project_table::by_name(tx, &row.project)? else { return Ok(()) };
    project_limits::check_sums(tx, &project, &row.name, config, devices)
        .map_err(|error| error.prefix("Failed checking if instance update allowed"))
}
