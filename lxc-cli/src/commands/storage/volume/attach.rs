//! `lxc storage volume attach` and `lxc storage volume attach-profile`

use std::marker::PhantomData;

use anyhow::ensure;
use shared_api::config::Map;
use shared_api::paths;
use shared_api::profiles::Profile;
use shared_api::volumes::{CUSTOM, Volume, is_disk};

use crate::commands::configured;
use crate::commands::device::HasDevices;
use crate::context::Context;

#[derive(clap::Args)]
#[command(about = format!("Attach storage volumes to {}s", Of::KIND))]
pub(crate) struct Arguments<Of: HasDevices> {
    /// Name of the storage pool
    #[arg(value_name = "[remote:]pool")]
    pool: String,
    /// Name of the volume
    #[arg(value_name = "volume", value_parser = custom_name)]
    volume: String,
    #[arg(value_name = Of::noun(), help = Of::HELP)]
    owner: String,
    /// Name of the new device; the default is the name of the volume
    #[arg(value_name = "device-name")]
    device: Option<String>,
    /// Path in the instance, which may also be given without a device name; block and ISO volumes have none
    #[arg(value_name = "path")]
    path: Option<String>,
    #[arg(skip)]
    kind: PhantomData<Of>,
}

pub(crate) async fn run<Of: HasDevices>(
    ctx: &Context,
    arguments: Arguments<Of>,
) -> anyhow::Result<()> {
    let Arguments { pool, volume, owner, device, path, .. } = arguments;
    // The path of a file system may be relative, so only the volume tells it from the name of a device.
    let is_ambiguous = path.is_none() && device.as_ref().is_some_and(|word| !word.contains('/'));
    let is_name = is_ambiguous && has_no_path(ctx, &pool, &volume).await?;

    let pool = ctx.resource(&pool)?;
    let (device, path) = match (&device, &path) {
        (Some(device), Some(path)) => (device, Some(path)),
        (Some(device), None) if is_name => (device, None),
        (path, _) => (&volume, path.as_ref()),
    };
    let options = [("type", "disk"), ("pool", pool.name_of("pool")?), ("source", volume.as_str())];
    let path = path.map(|path| ("path", path.as_str()));
    let options = options.into_iter().chain(path);
    let options: Map = options.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let attach = |object: &mut Of| {
        ensure!(!object.devices().contains_key(device), "Device already exists: {device}");
        object.devices().insert(device.clone(), options);
        Ok(())
    };
    configured::change(ctx, &format!("{}:{owner}", pool.remote), attach).await.map(drop)
}

/// Returns whether the volumes with a name are block or ISO volumes. Each member can have one.
async fn has_no_path(ctx: &Context, pool: &str, name: &str) -> anyhow::Result<bool> {
    let (client, pool) = ctx.object(pool, "pool")?;
    let path = client.in_project(&paths::storage_volumes(pool), &[("recursion", "1")]);
    let mut all: Vec<Volume> = client.get(&path).await?;

    all.retain(|volume| volume.kind == CUSTOM && volume.name == name);
    Ok(!all.is_empty() && all.iter().all(|volume| is_disk(&volume.content_type)))
}

/// Returns the name of a custom volume without the type that an argument may begin with.
pub(super) fn custom_name(argument: &str) -> Result<String, &'static str> {
    match argument.split_once('/') {
        None => Ok(argument.to_owned()),
        Some((CUSTOM, name)) => Ok(name.to_owned()),
        Some(_) => Err("Only \"custom\" volumes can be attached to instances"),
    }
}

/// Attaches a volume that exists. Servers only check that when an instance uses the profile.
pub(crate) async fn run_for_profile(
    ctx: &Context,
    arguments: Arguments<Profile>,
) -> anyhow::Result<()> {
    let (client, pool) = ctx.object(&arguments.pool, "pool")?;
    let path = paths::storage_volume(&pool, CUSTOM, &arguments.volume);
    let _: Volume = client.get(&client.in_project(&path, &[])).await?;
    run(ctx, arguments).await
}
