//! Container backups of Proxmox VE, which get an index and then pass the checks of every import.

use crate::data::foreign::Upload;
use crate::instances::foreign;
use ::foreign::proxmox::translate;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_resources::model::projects::Place;
use shared_api::config::{Devices, Map};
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

    let to = ctx.db.read(|tx| foreign::destination(tx, place, overrides)).await?;
    let new = translate(&text, &to).map_err(Error::invalid)?;

    let instance = Instance {
        architecture: new.architecture,
        config: new.config,
        devices: new.devices,
        ephemeral: false,
        profiles: foreign::profiles(overrides),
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
