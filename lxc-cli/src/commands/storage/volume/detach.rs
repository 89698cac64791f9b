//! `lxc storage volume detach` and `lxc storage volume detach-profile`

use std::marker::PhantomData;

use anyhow::{Context as _, ensure};
use shared_api::config::{Devices, device};

use crate::commands::configured;
use crate::commands::device::HasDevices;
use crate::context::Context;

#[derive(clap::Args)]
#[command(about = format!("Detach storage volumes from {}s", Of::KIND))]
pub(crate) struct Arguments<Of: HasDevices> {
    /// Name of the storage pool
    #[arg(value_name = "[remote:]pool")]
    pool: String,
    /// Name of the volume
    #[arg(value_name = "volume", value_parser = super::attach::custom_name)]
    volume: String,
    #[arg(value_name = Of::noun(), help = Of::HELP)]
    owner: String,
    /// Name of the device, if the volume is attached several times
    #[arg(value_name = "device-name")]
    device: Option<String>,
    #[arg(skip)]
    kind: PhantomData<Of>,
}

pub(crate) async fn run<Of: HasDevices>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    let Arguments { pool, volume, owner, device, .. } = arguments;
    let pool = ctx.resource(&pool)?;
    let detach = |object: &mut Of| {
        let device = find(object.devices(), pool.name_of("pool")?, &volume, device)?;
        object.devices().remove(&device);
        Ok(())
    };
    configured::change(ctx, &format!("{}:{owner}", pool.remote), detach).await.map(drop)
}

/// Returns the name of the device to remove.
fn find(
    devices: &Devices,
    pool: &str,
    volume: &str,
    wanted: Option<String>,
) -> anyhow::Result<String> {
    if let Some(name) = wanted {
        ensure!(devices.contains_key(&name), "The specified device doesn't exist");
        return Ok(name);
    }
    let mut matching =
        device::volumes(devices).filter(|found| (found.1, found.2) == (pool, volume));
    let (name, ..) = matching.next().context("No device found for this storage volume")?;
    ensure!(matching.next().is_none(), "More than one device matches, specify the device name");
    Ok(name.to_owned())
}
