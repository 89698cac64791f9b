//! `lxc auth group create`

use shared_api::auth::AuthGroupsPost;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// Create a group without permissions
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the new group
    #[arg(value_name = "[remote:]name")]
    group: String,
    /// Description of the group
    #[arg(short, long, value_name = "text")]
    description: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "group").await?;
    let description = arguments.description.unwrap_or_default();
    let request = AuthGroupsPost { name, description, permissions: Vec::new() };

    client.create(paths::AUTH_GROUPS, &request).await?;
    Ok(ctx.ui.note(format_args!("Group {} created", request.name))?)
}
