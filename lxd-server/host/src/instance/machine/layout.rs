//! The file with the addresses of a machine's devices. It is in the volume, so that it accompanies every copy of the disk.

use std::io;

use machines::spec::{Blueprint, Devices, Layout};

use super::devices::AGENT;
use crate::image::DEVICE_LAYOUT;
use crate::instance::devices::failed;
use crate::instance::{Error, Instance, metadata};

/// Returns the layout with an address for each of these devices, and stores it.
pub(super) async fn update(instance: &Instance, devices: &Devices) -> Result<Layout, Error> {
    let stored = read(instance).map_err(Error::host("read the addresses of the devices"))?;
    let mut layout = stored.clone();
    let is_configured = |name: &str| name == AGENT || instance.devices.contains_key(name);
    let updated = layout.update(devices, is_configured);
    updated.map_err(|name| failed(&name, "All addresses of its bus are in use"))?;

    // A machine must also start in a full pool. The next start then chooses the same addresses.
    if layout != stored
        && let Err(error) = write(instance, &layout).await
    {
        tracing::warn!(instance = instance.name, %error, "The addresses of the devices could not be stored");
    }
    Ok(layout)
}

/// Stores the addresses of an arriving guest that has no layout, because release 0.4 has started it.
pub(super) async fn adopt(instance: &Instance, blueprint: &Blueprint) -> Result<(), Error> {
    let adopted = async {
        if read(instance)? != Layout::default() {
            return Ok(());
        }
        write(instance, &Layout::of(blueprint)).await
    };
    adopted.await.map_err(Error::host("store the addresses of the devices"))
}

/// Reads the layout. A missing or invalid one is empty.
fn read(instance: &Instance) -> io::Result<Layout> {
    let text = metadata::read_file(&metadata::folder(&instance.volume)?, DEVICE_LAYOUT)?;
    let stored = text.and_then(|text| serde_json::from_slice(&text).ok());
    Ok(stored.filter(Layout::is_valid).unwrap_or_default())
}

async fn write(instance: &Instance, layout: &Layout) -> io::Result<()> {
    let text = serde_json::to_vec(layout)?;
    metadata::write_file(metadata::folder(&instance.volume)?, DEVICE_LAYOUT, &text).await
}
