//! `lxc backup prune`

use serde_json::json;
use shared_api::paths;

use super::repository::TargetName;
use crate::context::Context;

/// Apply the keep rules now, and free unused space
///
/// Only scheduled backups of this cluster are deleted. The key prune.schedule of the target does the same regularly.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let repository = arguments.target.connect(ctx).await?;
    let name = &repository.name;
    let url = repository.url(paths::TARGET_PRUNE, &[]);
    repository.run(&format!("Pruning {name}"), &url, &json!({})).await?;
    Ok(ctx.ui.note(format_args!("Backup target {name} pruned"))?)
}
