//! `lxc auth group delete`

use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// Delete a group
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    /// Name of the group
    #[arg(value_name = "[remote:]group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "group").await?;
    client.delete(&paths::auth_group(&name)).await?;
    Ok(ctx.ui.note(format_args!("Group {name} deleted"))?)
}
