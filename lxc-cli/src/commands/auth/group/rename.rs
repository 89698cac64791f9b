//! `lxc auth group rename`

use shared_api::auth::AuthGroupPost;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// Rename a group
#[derive(clap::Args)]
#[command(visible_alias = "mv")]
pub(crate) struct Arguments {
    /// Name of the group
    #[arg(value_name = "[remote:]group")]
    group: String,
    /// New name of the group
    #[arg(value_name = "new-name")]
    new_name: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "group").await?;
    let request = AuthGroupPost { name: arguments.new_name };
    client.create(&paths::auth_group(&name), &request).await?;
    Ok(ctx.ui.note(format_args!("Group {name} renamed to {}", request.name))?)
}
