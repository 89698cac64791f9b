//! The custom volumes and ACLs of `default` in the devices of other projects.
//!
//! A client without access to `default` only uses those that an administrator has given to the instance, or to a profile
//! of its project.

use super::projects::{self, DEFAULT};
use crate::access::{Action, Caller, Entity};
use crate::db::Tx;
use crate::db::tables::scope::Scope;
use crate::db::tables::{instances, profiles};
use crate::error::{Error, Result};
use base::id::InstanceId;
use shared_api::config::project::VOLUMES;
use shared_api::config::{Devices, Effective, device, setting};
use std::fmt;

const EGRESS_ACTION: &str = "security.acls.default.egress.action";

/// The access that a device gives to something in the project `default`.
#[derive(Debug, PartialEq, Eq)]
enum Grant {
    Read {
        pool: String,
        volume: String,
    },
    Write {
        pool: String,
        volume: String,
    },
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
    if who.may(Action::Operate, Entity::Project(DEFAULT)) {
        return Ok(());
    }
    let wanted = grants(tx, project, devices)?;
    if wanted.is_empty() {
        return Ok(());
    }

    let mut given = Vec::new();
    let home = projects::home(tx, project)?.id;
    for profile in profiles::list(tx, home)? {
        given.extend(grants(tx, project, &profile.devices)?);
    }
    if let Some(id) = instance
        && let Some(row) = instances::by_id(tx, id)?
    {
        given.extend(grants(tx, &row.project, &row.devices)?);
    }

    match wanted.iter().find(|grant| !given.contains(grant)) {
        Some(grant) => Err(Error::forbidden(format_args!(
            "Only clients with access to the project \"{DEFAULT}\" may {grant}"
        ))),
        None => Ok(()),
    }
}

fn grants(tx: &mut Tx<'_>, project: &str, devices: &Devices) -> Result<Vec<Grant>> {
    let mut all = Vec::new();

    if projects::owner(tx, project, VOLUMES)?.name == DEFAULT {
        for (disk, pool, volume) in device::volumes(devices) {
            all.push(Grant::Read { pool: pool.to_owned(), volume: volume.to_owned() });
            if !Effective::disk(&devices[disk]).is_on(setting::disk::READONLY) {
                all.push(Grant::Write { pool: pool.to_owned(), volume: volume.to_owned() });
            }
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

impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Read { volume, .. } => write!(formatter, "attach its volume \"{volume}\""),
            Self::Write { volume, .. } => write!(formatter, "write to its volume \"{volume}\""),
            Self::Acl { name, .. } => write!(formatter, "assign its ACL \"{name}\""),
            Self::OpenEgress { network } => {
                write!(formatter, "set {EGRESS_ACTION}=allow on its network \"{network}\"")
            }
        }
    }
}
