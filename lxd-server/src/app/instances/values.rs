//! The checks of keys and devices that instances and profiles share.

use crate::args;
use crate::db::Tx;
use crate::db::tables::objects::{NETWORKS, State};
use crate::error::{Error, Result};
use shared_api::config::{Devices, Map, device, instance, usable};

/// Checks the keys and devices that a request sets in a profile or an instance, but not their relations.
pub fn check_values(keys: &Map, devices: &Devices) -> Result<()> {
    usable::check_keys(keys).map_err(Error::invalid)?;
    usable::check_devices(devices).map_err(Error::invalid)?;
    check_privileges(keys)
}

/// Rejects keys for privileged containers if the daemon runs with `LXD_UNPRIVILEGED_ONLY`.
pub fn check_privileges(keys: &Map) -> Result<()> {
    match args::is_unprivileged_only() {
        true => instance::require_unprivileged(keys).map_err(Error::invalid),
        false => Ok(()),
    }
}

/// Checks that the networks of devices exist, and that fixed addresses belong to them.
pub fn check_networks(tx: &mut Tx<'_>, devices: &Devices) -> Result<()> {
    let named: Vec<(&str, &str)> = device::networks(devices).collect();
    for (name, network) in named {
        let Some(found) = NETWORKS.by_name(tx, network)? else {
            let reason = format!(
                "Failed loading device \"{name}\": Failed to load network \"{network}\" for project \"default\": Network not found"
            );
            return Err(Error::invalid(device::failed(name, &reason)));
        };
        if found.state != State::Created {
            let reason = "Specified network is not fully created";
            return Err(Error::invalid(device::failed(name, reason)));
        }
        device::validate_on_network(name, &devices[name], &found.kind, &found.config)
            .map_err(Error::invalid)?;
    }
    Ok(())
}
