//! `lxc storage volume restore`

use shared_api::volumes::VolumePut;

use super::VolumeArgument;
use crate::context::Context;

/// Restore storage volumes from snapshots
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: VolumeArgument,
    /// Name of the snapshot
    #[arg(value_name = "snapshot")]
    snapshot: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let found = arguments.subject.locate(ctx)?;
    let request = VolumePut { restore: arguments.snapshot, ..VolumePut::default() };
    found.client.put(&found.path(), "", &request).await
}
