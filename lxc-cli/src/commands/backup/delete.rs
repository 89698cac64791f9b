//! `lxc backup delete`

use anyhow::Context as _;
use clap::builder::NonEmptyStringValueParser;
use shared_api::paths;

use super::repository::TargetName;
use crate::context::Context;

/// Delete backups, and free their space
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
    /// Ids of the backups, as "lxc backup list" shows them
    #[arg(value_name = "id", required = true, value_parser = NonEmptyStringValueParser::new())]
    ids: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let repository = arguments.target.connect(ctx).await?;
    for id in &arguments.ids {
        let deleted =
            repository.client.run_delete(&paths::target_backup(&repository.name, id)).await;
        deleted.with_context(|| format!("Failed to delete backup {id}"))?;
        ctx.ui.note(format_args!("Backup {id} deleted"))?;
    }
    Ok(())
}
