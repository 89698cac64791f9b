//! `lxc storage volume snapshot`

use reqwest::Method;
use shared_api::instances::NEVER;
use shared_api::paths;
use shared_api::volumes::VolumeSnapshotsPost;

use super::VolumeArgument;
use crate::client::is_missing;
use crate::context::Context;

/// Create snapshots of custom storage volumes
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: VolumeArgument,
    /// Name of the snapshot; the default follows `snapshots.pattern`
    #[arg(value_name = "name")]
    name: Option<String>,
    /// Ignore any configured auto-expiry for the volume
    #[arg(long)]
    no_expiry: bool,
    /// Replace an existing snapshot with this name
    #[arg(long)]
    reuse: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, name, no_expiry, reuse } = arguments;
    let found = subject.locate(ctx)?;
    if let Some(name) = name.as_deref().filter(|_| reuse) {
        let path = paths::storage_volume_snapshot(&found.pool, &found.kind, &found.volume, name);
        match found.client.run_delete(&found.at(&path)).await {
            Err(error) if !is_missing(&error) => return Err(error),
            _ => {}
        }
    }
    let expires_at = no_expiry.then_some(NEVER);
    let request =
        VolumeSnapshotsPost { name: name.unwrap_or_default(), expires_at, ..Default::default() };
    let path = found.at(&paths::storage_volume_snapshots(&found.pool, &found.kind, &found.volume));
    found.client.run(Method::POST, &path, &request).await.map(drop)
}
