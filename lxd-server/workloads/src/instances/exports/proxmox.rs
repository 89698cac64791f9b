//! Container backups of Proxmox VE, which get an index and then pass the checks of every import.

use crate::data::foreign::Upload;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::objects::{NETWORKS, State};
use lxd_member::db::tables::profiles;
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::error::{Error, Result};
use lxd_resources::model::policy::Policy;
use lxd_resources::model::projects::{self, Place};
use shared_api::config::{Devices, Map};
use shared_api::exports::proxmox::{Destination, Network, translate};
use shared_api::exports::{Config, Overrides};
use shared_api::instances::{Instance, NEVER};
use shared_api::operations::StatusCode;

/// Fills the index of an upload if that is a backup of Proxmox. Returns notes for the client.
pub(super) async fn describe(
    ctx: &Context,
    place: &Place<'_>,
    upload: &mut Upload,
    overrides: &Overrides,
) -> Result<Vec<String>> {
    let Some(text) = upload.proxmox.take() else { return Ok(Vec::new()) };

    let used = overrides.profiles.clone().unwrap_or_else(|| vec![projects::DEFAULT.to_owned()]);
    let to = ctx.db.read(|tx| destination(tx, place, &used, overrides)).await?;
    let new = translate(&text, &to).map_err(Error::invalid)?;

    let instance = Instance {
        architecture: new.architecture,
        config: new.config,
        devices: new.devices,
        ephemeral: false,
        profiles: used,
        stateful: false,
        description: new.description,
        created_at: NEVER,
        expanded_config: Map::new(),
        expanded_devices: Devices::new(),
        name: new.name.clone(),
        status: String::new(),
        status_code: StatusCode::Stopped,
        last_used_at: NEVER,
        location: String::new(),
        kind: "container".to_owned(),
        project: place.project.to_owned(),
    };
    upload.index.name = new.name;
    upload.index.config = Some(Config { container: Some(instance), ..Config::default() });
    Ok(new.notes)
}

/// Reads the devices of the `used` profiles, and the networks that the client may see.
fn destination(
    tx: &mut Tx<'_>,
    place: &Place<'_>,
    used: &[String],
    overrides: &Overrides,
) -> Result<Destination> {
    let mut to = Destination { overrides: overrides.clone(), ..Destination::default() };

    let home = projects::home(tx, place.project)?;
    for name in used {
        to.inherited.extend(profiles::by_name(tx, home.id, name)?.unwrap_or_default().devices);
    }

    let scope = Scope::of(tx, place.project)?;
    let policy = Policy::of(tx, place.who, place.project)?;
    for one in NETWORKS.list(tx)? {
        let name = name_of(&one.name);
        if one.state == State::Created && scope.contains(&one.name) && policy.shows_network(name) {
            to.networks.insert(name.to_owned(), Network { kind: one.kind, config: one.config });
        }
    }
    Ok(to)
}
