//! `lxc export`

use std::path::PathBuf;

use reqwest::Response;
use shared_api::config::{device, host_paths};
use shared_api::instances::Instance;
use shared_api::{extensions, paths};

use super::disk_volumes;
use crate::client::Client;
use crate::commands::exports::{Backup, Exported, FILE, Format, save_file};
use crate::context::Context;

/// Export instances as backup tarballs, with the volumes that only they use
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the instance
    #[arg(value_name = "[remote:]instance")]
    instance: String,
    /// Name of the new file, or - for standard output
    #[arg(value_name = "file", default_value = FILE)]
    target: PathBuf,
    /// Disks to include: only root, or also the volumes that no other instance uses (the default)
    #[arg(long, value_name = "mode", value_parser = disk_volumes::MODES)]
    disk_volumes: Option<String>,
    #[command(flatten)]
    format: Format,
    /// Export the instance without its snapshots
    #[arg(long)]
    instance_only: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { instance, target, disk_volumes, format, instance_only } = arguments;
    let (client, name) = ctx.object(&instance, "instance")?;
    let flag = disk_volumes.as_deref();
    let mode = disk_volumes::mode(&client, flag, extensions::EXPORT_VOLUMES).await?;
    // The export reports the errors.
    for omission in omissions(&client, &name).await.unwrap_or_default() {
        ctx.ui.remark(omission)?;
    }
    let subject = Exported::Instance(&name);
    let has_snapshots = !instance_only;
    let backup = Backup { client: &client, subject, has_snapshots, disk_volumes: &mode, format };
    backup.receive(async |answer: Response| save_file(ctx, answer, &target).await).await
}

/// Describes the custom volumes and host paths of an instance, which its backup lacks.
async fn omissions(client: &Client, name: &str) -> anyhow::Result<Vec<String>> {
    let found: Instance = client.get(&client.in_project(&paths::instance(name), &[])).await?;
    let devices = &found.expanded_devices;

    // A server that can include volumes names the others itself.
    let lacks_all = !client.supports(extensions::EXPORT_VOLUMES).await?;
    let volumes = device::volumes(devices).filter(|_| lacks_all).map(|(_, pool, volume)| {
        format!(
            "The backup does not include the attached volume {pool}/{volume}; use \"lxc storage volume export\""
        )
    });
    Ok(volumes.chain(host_paths::missing_in_backup(devices)).collect())
}
