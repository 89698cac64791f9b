//! The custom volumes and ACLs to which devices give access.
//!
//! A client that may not edit them only uses those that someone else has given to the instance, or to a profile of its
//! project.

use super::projects::{self, DEFAULT};
use base::id::InstanceId;
use lxd_member::access::{Action, Caller, Entity, EntityType, Object};
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::Instance;
use lxd_member::db::tables::scope::Scope;
use lxd_member::db::tables::{instances, profiles};
use lxd_member::error::{Error, Result};
use shared_api::config::project::VOLUMES;
use shared_api::config::{Devices, Effective, device, setting};
use std::fmt;

const EGRESS_ACTION: &str = "security.acls.default.egress.action";

/// The access that a device gives to a volume, or on a network of the project `default`.
#[derive(Debug, PartialEq, Eq)]
enum Grant {
    Read(Object),
    Write(Object),
    /// Rules that name the ACL match the interface.
    Acl {
        network: String,
        name: String,
    },
    /// The interface's default action takes precedence over that of its receivers.
    OpenEgress {
        network: String,
    },
}

/// Checks the devices that a client wants in a project. `instance` is their owner, whose row must be unchanged or missing.
pub fn check(
    tx: &mut Tx<'_>,
    who: &Caller,
    project: &str,
    instance: Option<InstanceId>,
    devices: &Devices,
) -> Result<()> {
    if who.is_admin() {
        return Ok(());
    }
    let row = instance.map(|id| instances::by_id(tx, id)).transpose()?.flatten();
    let member = row.as_ref().map_or("", |row| &row.member);
    let mut wanted = grants(tx, project, devices)?;
    wanted.retain(|grant| !grant.is_held_by(who, member));
    if wanted.is_empty() {
        return Ok(());
    }

    let mut given = Vec::new();
    let home = projects::home(tx, project)?.id;
    for profile in profiles::list(tx, home)? {
        if may_use(who, project, row.as_ref(), &profile.name) {
            given.extend(grants(tx, project, &profile.devices)?);
        }
    }
    if let Some(row) = &row {
        given.extend(grants(tx, &row.project, &row.devices)?);
    }

    match wanted.iter().find(|grant| !given.contains(grant)) {
        Some(Grant::Read(volume) | Grant::Write(volume)) if volume.project == project => {
            Err(Error::forbidden(format_args!(
                "Attaching the volume \"{}\" needs can_edit on it",
                volume.name
            )))
        }
        Some(grant) => Err(Error::forbidden(format_args!(
            "Only clients with access to the project \"{DEFAULT}\" may {grant}"
        ))),
        None => Ok(()),
    }
}

/// Checks that a client may read the profiles that it adds to an instance, whose stored row must be unchanged or missing.
pub fn check_profiles(tx: &mut Tx<'_>, who: &Caller, changed: &Instance) -> Result<()> {
    if who.may(Action::Operate, Entity::Project(&changed.project)) {
        return Ok(());
    }

    let present = instances::by_id(tx, changed.id)?;
    let is_foreign = |name: &&String| !may_use(who, &changed.project, present.as_ref(), name);
    match changed.profiles.iter().find(is_foreign) {
        Some(name) => Err(Error::forbidden(format_args!(
            "Adding the profile \"{name}\" needs can_edit on it, or can_create_instances"
        ))),
        None => Ok(()),
    }
}

/// Returns whether an instance has a profile already, or the client may read its secrets.
fn may_use(who: &Caller, project: &str, instance: Option<&Instance>, profile: &str) -> bool {
    instance
        .is_some_and(|row| row.project == project && row.profiles.iter().any(|own| own == profile))
        || who.may(Action::ViewSecrets, &Object::new(EntityType::Profile, project, profile))
}

fn grants(tx: &mut Tx<'_>, project: &str, devices: &Devices) -> Result<Vec<Grant>> {
    let mut all = Vec::new();

    let home = projects::owner(tx, project, VOLUMES)?.name;
    for (disk, pool, name) in device::volumes(devices) {
        let volume = Object::volume(&home, pool, name);
        all.push(Grant::Read(volume.clone()));
        if !Effective::disk(&devices[disk]).is_on(setting::disk::READONLY) {
            all.push(Grant::Write(volume));
        }
    }

    if Scope::of(tx, project)?.is_default() {
        for (nic, network) in device::networks(devices) {
            let acls = device::get(&devices[nic], "security.acls");
            for name in acls.into_iter().flat_map(|list| list.split(',')) {
                all.push(Grant::Acl { network: network.to_owned(), name: name.trim().to_owned() });
            }
            if device::get(&devices[nic], EGRESS_ACTION) == Some("allow") {
                all.push(Grant::OpenEgress { network: network.to_owned() });
            }
        }
    }
    Ok(all)
}

impl Grant {
    fn is_held_by(&self, who: &Caller, member: &str) -> bool {
        match self {
            Self::Read(volume) | Self::Write(volume) => {
                who.may(Action::Edit, &volume.clone().at(member))
            }
            Self::Acl { .. } | Self::OpenEgress { .. } => {
                who.may(Action::Edit, &Object::all(EntityType::Instance, DEFAULT))
            }
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Read(Object { name: volume, .. }) => {
                write!(formatter, "attach its volume \"{volume}\"")
            }
            Self::Write(Object { name: volume, .. }) => {
                write!(formatter, "write to its volume \"{volume}\"")
            }
            Self::Acl { name, .. } => write!(formatter, "assign its ACL \"{name}\""),
            Self::OpenEgress { network } => {
                write!(formatter, "set {EGRESS_ACTION}=allow on its network \"{network}\"")
            }
        }
    }
}
