//! `lxc auth identity-provider-group delete`

use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// Delete an identity provider group
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    /// Name of the identity provider group
    #[arg(value_name = "[remote:]provider-group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "identity provider group").await?;
    client.delete(&paths::provider_group(&name)).await?;
    Ok(ctx.ui.note(format_args!("Identity provider group {name} deleted"))?)
}
