//! `lxc auth identity-provider-group rename`

use shared_api::auth::AuthGroupPost;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// Rename an identity provider group
#[derive(clap::Args)]
#[command(visible_alias = "mv")]
pub(crate) struct Arguments {
    /// Name of the identity provider group
    #[arg(value_name = "[remote:]provider-group")]
    group: String,
    /// New name of the identity provider group
    #[arg(value_name = "new-name")]
    new_name: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "identity provider group").await?;
    let request = AuthGroupPost { name: arguments.new_name };
    client.create(&paths::provider_group(&name), &request).await?;
    Ok(ctx.ui.note(format_args!("Identity provider group {name} renamed to {}", request.name))?)
}
