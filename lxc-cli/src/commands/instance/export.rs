//! `lxc export`

use std::path::PathBuf;

use reqwest::Response;
use shared_api::config::device;
use shared_api::instances::Instance;
use shared_api::paths;

use crate::client::Client;
use crate::commands::exports::{Backup, FILE, Format, Subject, save_file};
use crate::context::Context;

/// Export instances as backup tarballs, without their attached volumes
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the instance
    #[arg(value_name = "[remote:]instance")]
    instance: String,
    /// Name of the new file, or - for standard output
    #[arg(value_name = "file", default_value = FILE)]
    target: PathBuf,
    #[command(flatten)]
    format: Format,
    /// Export the instance without its snapshots
    #[arg(long)]
    instance_only: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { instance, target, format, instance_only } = arguments;
    let (client, name) = ctx.object(&instance, "instance")?;
    // The export reports the errors.
    for volume in attached_volumes(&client, &name).await.unwrap_or_default() {
        ctx.ui.remark(format_args!(
            "The backup does not include the attached volume {volume}; use \"lxc storage volume export\""
        ))?;
    }
    let subject = Subject::Instance(&name);
    let has_snapshots = !instance_only;
    let backup = Backup { client: &client, subject, has_snapshots, format };
    backup.receive(async |answer: Response| save_file(ctx, answer, &target).await).await
}

/// Returns the custom volumes of an instance as `pool/volume`.
async fn attached_volumes(client: &Client, name: &str) -> anyhow::Result<Vec<String>> {
    let found: Instance = client.get(&client.in_project(&paths::instance(name), &[])).await?;
    let volumes = found.expanded_devices.values().filter_map(|disk| {
        Some(format!("{}/{}", device::get(disk, "pool")?, device::get(disk, "source")?))
    });
    Ok(volumes.collect())
}
