//! The keys, devices and addresses of a new instance. They are planned once, outside the write that stores them.

use super::addresses::{self, Recipient};
use super::admission::{self, Settings};
use super::create::{self, Draft, Origin};
use super::{copy, hardware, identities, tenancy, values};
use crate::volumes::{Consumer, check_attached};
use base::id::{MemberId, ProjectId};
use host::storage::volumes::Quota;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, New};
use lxd_member::db::tables::profiles::{self, Profile};
use lxd_member::db::tables::projects::Project;
use lxd_member::db::tables::scope::Scope;
use lxd_member::db::tables::{images as image_table, snapshots};
use lxd_member::error::{Error, Result};
use lxd_resources::images::{self, Selector};
use lxd_resources::model::names::is_of_restore_test;
use lxd_resources::model::policy::Policy;
use lxd_resources::model::root_disk::RootDisk;
use lxd_resources::model::{expand, grants, placement, project_limits, projects, protect};
use lxd_resources::networks::targets::{self, Interfaces};
use lxd_resources::owned;
use shared_api::config::hardware::Platform;
use shared_api::config::restrictions::CheckedObject;
use shared_api::config::usable::Changes;
use shared_api::config::{Devices, Map, instance, interface_names, oci, scheduled};
use shared_api::instances::application::is_application;
use shared_api::instances::identity::{BASE_IMAGE, DISK_SIZE};

/// A new instance with the source of its data.
pub(super) struct Planner<'a> {
    pub draft: &'a Draft,
    pub origin: &'a Origin,
    /// The node id of this member.
    pub node: MemberId,
}

/// The settings of a new instance.
#[derive(Clone)]
pub(super) struct Plan {
    basis: Basis,
    /// The hardware of a machine that does not take it over from another one.
    platform: Option<Platform>,
    /// The instance's own settings, with the keys that the server sets.
    own: Settings,
    /// The own settings together with those of the profiles.
    expanded: Settings,
}

/// The root volume of a stored instance.
pub(super) struct Root {
    pub pool: String,
    pub disk: RootDisk,
    pub quota: Quota,
}

/// The objects from which a plan is derived.
#[derive(Clone, PartialEq)]
struct Basis {
    project: Project,
    /// The project that owns the profiles.
    home: ProjectId,
    profiles: Vec<Profile>,
}

impl Planner<'_> {
    /// Plans the instance, and checks it against the database and this host. Changes nothing.
    pub(super) async fn admit(&self, ctx: &Context) -> Result<Plan> {
        self.draft.architecture().map_err(failed)?;
        let kind = self.draft.kind()?;
        admission::require_support(ctx, kind).await.map_err(failed)?;
        if let Origin::Copy(original) = self.origin {
            copy::require_kind(original.row.instance_kind(), kind)?;
        }

        let Draft { who, project, .. } = self.draft;
        let is_new = !matches!(self.origin, Origin::Copy(_) | Origin::Backup(_));
        let platform = match kind.needs_hypervisor() && is_new {
            true => {
                Some(Box::pin(owned::shared_platform(ctx, who, project)).await.map_err(failed)?)
            }
            false => None,
        };

        let planned = ctx.db.read(|tx| {
            let basis = self.basis(tx).map_err(failed)?;
            let plan = self.plan(tx, basis, platform.clone()).map_err(failed)?;

            self.check_references(tx, &plan).map_err(failed)?;
            self.check_limits(tx, &plan)?;
            self.check_values(tx, &plan).map_err(failed)?;
            Ok(plan)
        });
        let plan = planned.await?;

        let Settings { config, devices } = &plan.expanded;
        let changes =
            if self.is_backup() { Changes::default() } else { Changes::of(config, devices) };
        admission::check_on_host(ctx, kind, config, devices, &changes).await.map_err(failed)?;

        if !self.is_restored() {
            tenancy::require_quota(ctx, kind, project, devices).await.map_err(failed)?;
        }
        Ok(plan)
    }

    /// Stores the instance in state `Creating`. Only the checks that other requests can have invalidated are repeated.
    pub(super) async fn store(&self, ctx: &Context, plan: &Plan) -> Result<Root> {
        let stored = ctx.db.write_idempotent(|tx| {
            let plan = self.confirm(tx, plan)?;
            let pool = self.check_references(tx, &plan)?;
            self.check_limits(tx, &plan)?;

            let Settings { config, devices } = &plan.expanded;
            let disk = RootDisk::new(self.draft.kind()?, config, devices);
            let quota = project_limits::quota(tx, &self.draft.project, &pool, disk.room())?;
            let quota = if self.is_backup() { quota.of_backup() } else { quota };
            disk.receiving(self.origin.disk_bytes()).check_recorded(quota)?;

            self.insert(tx, plan, &pool)?;
            Ok(Root { pool, disk, quota })
        });
        stored.await.map_err(failed)
    }

    fn basis(&self, tx: &mut Tx<'_>) -> Result<Basis> {
        let home = projects::home(tx, &self.draft.project)?.id;
        let project = projects::find(tx, &self.draft.project)?;

        let mut used = Vec::new();
        for name in self.draft.profiles() {
            let missing =
                || Error::invalid(format_args!("Requested profile \"{name}\" doesn't exist"));
            used.push(profiles::by_name(tx, home, name)?.ok_or_else(missing)?);
        }
        Ok(Basis { project, home, profiles: used })
    }

    fn plan(&self, tx: &mut Tx<'_>, basis: Basis, platform: Option<Platform>) -> Result<Plan> {
        let request = &self.draft.request;
        let mut own =
            Settings { config: self.own_keys(tx)?, devices: request.instance.devices.clone() };
        if let Some(platform) = &platform {
            hardware::equip(&mut own.config, platform);
        }
        if !self.is_restored() {
            tenancy::isolate(&basis.project, self.draft.kind()?, &mut own.config);
        }
        hardware::renew_generation(&mut own.config, &self.draft.uuid.to_string());
        let (config, devices) = expand::apply(basis.profiles.iter(), &Map::new(), &own.devices);

        // Copies and imports keep the names that their files refer to.
        if matches!(request.source.kind.as_str(), "image" | "none") {
            own.config.extend(interface_names::choose(&own.config, &Devices::new(), &devices));
        }
        addresses::remove_unused(&mut own.config, &devices);

        let mut plan = Plan { basis, platform, own, expanded: Settings { config, devices } };
        self.assign_addresses(tx, &mut plan)?;
        instance::validate(&plan.own.config).map_err(Error::invalid)?;
        Ok(plan)
    }

    /// Returns the plan with addresses that are still free, or a new one if the project or a profile has changed.
    fn confirm(&self, tx: &mut Tx<'_>, plan: &Plan) -> Result<Plan> {
        let basis = self.basis(tx)?;
        if basis != plan.basis {
            return self.plan(tx, basis, plan.platform.clone());
        }

        let mut plan = plan.clone();
        self.assign_addresses(tx, &mut plan)?;
        Ok(plan)
    }

    /// Returns the keys of the request and of the image, and the UUID.
    fn own_keys(&self, tx: &mut Tx<'_>) -> Result<Map> {
        let Draft { who, project, request, uuid, .. } = self.draft;
        let mut config = request.instance.config.clone();
        // Only the image shows whether empty variables stay.
        oci::remove_empty(&mut config, true);
        instance::remove_state_keys(&mut config);
        let subject = CheckedObject::instance(self.draft.kind()?, &self.draft.name);
        admission::drop_host_keys(&Policy::of(tx, who, project)?, subject, &mut config);
        if matches!(self.origin, Origin::Image(_) | Origin::Disk(_) | Origin::Empty) {
            config.remove(DISK_SIZE);
        }

        // An instance from a backup keeps its UUID, unless another instance has that.
        config.entry(identities::UUID.to_owned()).or_insert_with(|| uuid.to_string());

        if let Origin::Image(fingerprint) = self.origin {
            let image = images::find(tx, project, &Selector::Fingerprint(fingerprint.clone()))?;
            for (key, value) in image.properties {
                config.entry(format!("image.{key}")).or_insert(value);
            }
            config.insert(BASE_IMAGE.to_owned(), fingerprint.clone());
        }

        let has_files = matches!(self.origin, Origin::Copy(_) | Origin::Backup(_));
        if has_files && !self.is_restored() {
            scheduled::pause(&mut config);
        }

        let was_application = has_files && is_application(&config);
        oci::follow_image(&mut config, was_application);
        if !is_application(&config) {
            config.retain(|key, value| !value.is_empty() || !key.starts_with("environment."));
        }
        Ok(config)
    }

    /// Chooses the addresses and other identities that a plan lacks, or that another instance has taken. The own keys are
    /// then complete, and become part of the expanded ones.
    fn assign_addresses(&self, tx: &mut Tx<'_>, plan: &mut Plan) -> Result<()> {
        let Plan { basis, own, expanded, .. } = plan;
        let scope = Scope::of_config(&basis.project.name, &basis.project.config);
        let holder = Recipient { id: self.draft.id, node: self.node, scope };

        if matches!(self.origin, Origin::Copy(_) | Origin::Backup(_)) {
            let new =
                identities::Holder { id: holder.id, scope: &holder.scope, former: &Devices::new() };
            identities::release_taken(tx, new, &mut own.devices, &expanded.devices)?;
            expanded.devices.extend(own.devices.clone());
        }
        addresses::add(tx, &holder, &mut own.config, &expanded.devices)?;
        addresses::require(tx, &holder, &own.config, &expanded.devices)?;
        identities::check_foreign(
            tx,
            &self.draft.who,
            &holder,
            &Devices::new(),
            &expanded.devices,
        )?;

        expanded.config.extend(own.config.clone());
        let Settings { config, devices } = expanded;
        let new = Interfaces { scope: &holder.scope, config, devices };
        targets::check(tx, &self.draft.who, &self.draft.project, None, new)
    }

    /// Checks that the member, volumes, networks and pool exist, and that the project may use them. Returns the pool.
    fn check_references(&self, tx: &mut Tx<'_>, plan: &Plan) -> Result<String> {
        let Draft { id, who, project, name, .. } = self.draft;
        let Settings { config, devices } = &plan.expanded;
        let policy = Policy::of(tx, who, project)?;
        let kind = self.draft.kind()?;

        // The grants come before the volumes, whose errors must not reveal those of another project.
        policy.check_member(tx, self.node)?;
        grants::check(tx, who, project, None, devices)?;
        super::provider::authorize(who, project, None, config)?;
        let mut existing = devices.clone();
        existing.retain(|name, _| self.draft.disks.iter().all(|new| !new.devices.contains(name)));
        check_attached(tx, Consumer { id: *id, kind, node: self.node, project }, &existing)?;

        let pool = create::check_devices(tx, project, *id, devices)?;
        let checked = if self.is_restored() { &tenancy::without_overrides(config) } else { config };
        create::check_rules(&policy, kind, name, None, checked, devices)?;
        Ok(pool)
    }

    /// Checks the limits of the project, which a restore test may exceed.
    fn check_limits(&self, tx: &mut Tx<'_>, plan: &Plan) -> Result<()> {
        let Draft { id, name, .. } = self.draft;
        if is_of_restore_test(id.volume(), name) {
            return Ok(());
        }

        let Settings { config, devices } = &plan.expanded;
        let kind = self.draft.kind()?;
        project_limits::check_count(tx, &plan.basis.project, kind)?;
        project_limits::check_sums(tx, &plan.basis.project, kind, name, config, devices)
            .map_err(|error| error.prefix("Failed checking if instance creation allowed"))
    }

    /// Checks the snapshots and the values. Backups may contain values that only need a repair after the import.
    fn check_values(&self, tx: &mut Tx<'_>, plan: &Plan) -> Result<()> {
        let Draft { who, project, name, request, .. } = self.draft;
        admission::check_snapshots(
            tx,
            who,
            project,
            self.draft.kind()?,
            name,
            self.origin.snapshots(),
        )?;
        values::check_privileges_of(self.draft.kind()?, &plan.expanded.config)?;
        if !self.is_restored() {
            let subject = CheckedObject::instance(self.draft.kind()?, name);
            protect::check_schedules(tx, who, project, subject, &plan.own.config)?;
        }
        if self.is_backup() {
            return Ok(());
        }

        // The properties of the image are already stored, and are not checked again.
        let mut own = plan.own.clone();
        own.config.retain(|key, _| {
            !key.starts_with("image.") || request.instance.config.contains_key(key)
        });
        let policy = Policy::of(tx, who, project)?;
        let original = self.original(tx)?;
        admission::check_new(&policy, self.draft.kind()?, name, &own, &plan.expanded, &original)?;
        placement::check_name(tx, project, &plan.expanded.config)?;
        super::dependencies::check(tx, project, name, &own.config)?;
        protect::check_names(tx, &own.config)
    }

    /// Returns the expanded settings of the original of a copy. They are empty for other instances.
    fn original(&self, tx: &mut Tx<'_>) -> Result<Settings> {
        let Origin::Copy(original) = self.origin else { return Ok(Settings::default()) };
        let row = &original.row;
        let found = copy::stored(tx, &row.project, &row.name, original.snapshot.as_deref())?;
        let settings = found.map(|found| Settings { config: found.config, devices: found.devices });
        Ok(settings.unwrap_or_default())
    }

    fn insert(&self, tx: &mut Tx<'_>, plan: Plan, pool: &str) -> Result<()> {
        let Draft { id, name, request, created, .. } = self.draft;
        let Plan { basis, mut own, expanded, .. } = plan;
        let cloud_init_id = identities::cloud_init_id(&expanded.config);
        own.config.insert(identities::CLOUD_INIT_ID.to_owned(), cloud_init_id);

        let mut used = Vec::new();
        for profile in &basis.profiles {
            used.extend(profiles::id(tx, basis.home, &profile.name)?);
        }

        let new = New {
            id: *id,
            project: basis.project.id,
            name,
            node: self.node,
            kind: self.draft.kind()?,
            architecture: self.draft.architecture()?,
            ephemeral: request.instance.ephemeral,
            description: &request.instance.description,
            created,
            profiles: &used,
            config: &own.config,
            devices: &own.devices,
        };
        instances::insert(tx, &new)?;
        snapshots::insert_volume(tx, *id, pool)?;

        match self.origin {
            Origin::Image(fingerprint) => image_table::set_last_used(tx, fingerprint, created),
            _ => Ok(()),
        }
    }

    fn is_backup(&self) -> bool {
        matches!(self.origin, Origin::Backup(_))
    }

    /// Returns whether the instance comes from a backup target. Unlike an export, such a backup was written by a daemon.
    fn is_restored(&self) -> bool {
        matches!(self.origin, Origin::Backup(one) if one.data.is_from_target())
    }
}

fn failed(error: Error) -> Error {
    error.prefix("Failed creating instance record")
}
