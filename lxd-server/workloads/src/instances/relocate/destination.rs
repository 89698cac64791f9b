//! An instance as it is after its move: on another member, in another pool or project, or with other settings.

use super::Move;
use crate::instances::{addresses, admission, change, create, identities};
use base::id::{InstanceId, MemberId};
use lxd_member::access::Caller;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::{profiles, snapshots};
use lxd_member::error::{Error, Result};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::policy::Policy;
use lxd_resources::model::{names, placement, project_limits, projects, protect, root_disk};
use serde::{Deserialize, Serialize};
use shared_api::config::restrictions::CheckedObject;
use shared_api::config::{Devices, Map, device, oci, usable};
use shared_api::instances::InstancePost;
use shared_api::instances::application::is_application;

/// The changes of an instance that a client requests together with its move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Overrides {
    /// The new project, if it is another one.
    pub(super) project: Option<String>,
    /// Keys that are set. An empty value removes its key.
    config: Map,
    /// Devices that are added, or replace those with their names.
    devices: Devices,
    profiles: Option<Vec<String>>,
}

impl Overrides {
    /// Returns the changes in a request for an instance of `project`.
    pub(super) fn of(request: &InstancePost, project: &str) -> Self {
        let InstancePost { project: new, config, devices, profiles, .. } = request.clone();
        let project = Some(new).filter(|new| !new.is_empty() && new != project);
        Self { project, config, devices, profiles }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the pool of the root disk among the devices.
    pub(super) fn pool(&self) -> Option<&str> {
        device::get(device::root(&self.devices).ok()?.1, "pool")
    }
}

/// Returns an instance as it is after its move to the member `node`.
pub(super) fn arrived(
    tx: &mut Tx<'_>,
    present: &Expanded,
    new: &Move,
    node: MemberId,
) -> Result<Expanded> {
    let Overrides { project, config, devices, profiles } = new.overrides.clone();
    let name = new.name.clone();
    let pool = new.pool.clone();
    let mut row = Instance { node, name, pool, ..present.row.clone() };
    row.project = project.unwrap_or(row.project);
    row.profiles = profiles.unwrap_or(row.profiles);
    row.config.extend(config);
    let is_application = is_application(&row.config);
    oci::remove_empty(&mut row.config, is_application);
    root_disk::keep_record(&mut row.config, &present.row.config);
    row.devices.extend(devices);

    let home = projects::home(tx, &row.project)?.id;
    for name in &row.profiles {
        let missing = || Error::invalid(format_args!("Requested profile \"{name}\" doesn't exist"));
        profiles::id(tx, home, name)?.ok_or_else(missing)?;
    }
    if let Some(devices) = expand::with_root_disk(tx, &row, &present.devices)? {
        row.devices = devices;
    }
    Ok(expand::expand_all(tx, vec![row])?.remove(0))
}

/// Rates the members by the placement group that an instance has after its move.
pub(super) fn rate(tx: &mut Tx<'_>, id: InstanceId, new: &Move) -> Result<placement::Ratings> {
    let present = expand::by_id(tx, id)?;
    let mut arrived = arrived(tx, &present, new, present.row.node)?;
    if arrived.row.project == present.row.project {
        if !placement::Together::of(tx, &present)?.is_alone() {
            // The rest of its group moves with it.
            return Ok(placement::Ratings::default());
        }

        // The group recognises the instance by its present name.
        arrived.row.name = present.row.name;
    }

    Ok(placement::Groups::read(tx, Some(&arrived.row.project))?.rate(&arrived))
}

/// Checks that a client may turn the instance `present` into `arrived`. Its volumes are not checked.
pub(super) fn check(
    tx: &mut Tx<'_>,
    who: &Caller,
    present: &Expanded,
    arrived: &Expanded,
) -> Result<()> {
    let from = &present.row;
    let to = &arrived.row;
    project_limits::require_permanent(from)?;
    names::check_new_name(from.id.volume(), &to.name)?;

    let policy = Policy::of(tx, who, &to.project)?;
    if (from.node, &from.project) != (to.node, &to.project) {
        policy.check_member(tx, to.node)?;
    }
    if !is_changed(from, to) {
        return Ok(());
    }

    let mut counted = arrived.clone();
    if from.project == to.project {
        // The limits of the project recognise the instance by its present name.
        counted.row.name.clone_from(&from.name);
    } else {
        let taken = snapshots::of_instance(tx, from.id)?;
        admission::check_snapshots(tx, who, &to.project, to.kind, &to.name, &taken)?;
    }

    create::check_settings(tx, who, &counted)?;
    check_limits(tx, present, arrived)?;
    let subject = CheckedObject::instance(to.kind, &to.name);
    policy.check(|rules| rules.check_volatile(subject, &from.config, &to.config))?;
    let stays = from.project == to.project;
    let new_keys =
        if stays { usable::changed(&from.config, &to.config) } else { to.config.clone() };
    protect::check_schedules(tx, who, &to.project, subject, &new_keys)?;
    protect::require_kept(tx, who, &from.project, &present.config, &arrived.config)?;
    identities::check_change(tx, present, arrived)?;
    placement::check_change(tx, present, arrived)?;
    admission::check_update(&policy, present, arrived)
}

/// Checks that the project of an instance has room for it after the move.
pub(super) fn check_limits(tx: &mut Tx<'_>, present: &Expanded, arrived: &Expanded) -> Result<()> {
    let Expanded { row, config, devices, .. } = arrived;
    if !is_changed(&present.row, row) {
        return Ok(());
    }

    let project = projects::find(tx, &row.project)?;
    if row.project == present.row.project {
        return project_limits::check_sums(
            tx,
            &project,
            row.kind,
            &present.row.name,
            config,
            devices,
        );
    }

    project_limits::check_count(tx, &project, row.kind)?;
    project_limits::check_sums(tx, &project, row.kind, &row.name, config, devices)
}

/// Stores the settings and addresses of an instance whose row has moved. Devices get ids from `device_id` on.
pub(super) fn store(
    tx: &mut Tx<'_>,
    device_id: i64,
    present: &Expanded,
    arrived: &Expanded,
) -> Result<()> {
    if !is_changed(&present.row, &arrived.row) {
        return addresses::follow_move(tx, present.row.id, &present.row.config);
    }
    let mut row = arrived.row.clone();
    addresses::add(tx, &addresses::Recipient::of(arrived), &mut row.config, &arrived.devices)?;
    change::store(tx, device_id, &row)?;
    protect::follow_change(tx, present, arrived)?;
    identities::update_cloud_init_id(tx, row.id, present)
}

/// Returns whether a move changes more than the member and the name of an instance.
fn is_changed(from: &Instance, to: &Instance) -> bool {
    (&from.project, &from.profiles, &from.config, &from.devices)
        != (&to.project, &to.profiles, &to.config, &to.devices)
}
