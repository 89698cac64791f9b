//! `lxc backup target remove`

use shared_api::paths;

use crate::commands::backup::repository::TargetName;
use crate::context::Context;

/// Remove a backup target, and keep its repository
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let repository = arguments.target.connect(ctx).await?;
    repository.client.delete(&repository.url(paths::BACKUP_TARGET, &[])).await?;
    let name = &repository.name;
    Ok(ctx.ui.note(format_args!("Backup target {name} removed; its repository is unchanged"))?)
}
