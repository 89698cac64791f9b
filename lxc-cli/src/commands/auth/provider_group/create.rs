//! `lxc auth identity-provider-group create`

use shared_api::auth::IdentityProviderGroup;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// Create an identity provider group
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the group at the identity provider
    #[arg(value_name = "[remote:]name")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "identity provider group").await?;
    let request = IdentityProviderGroup { name, groups: Vec::new() };
    client.create(paths::PROVIDER_GROUPS, &request).await?;
    Ok(ctx.ui.note(format_args!("Identity provider group {} created", request.name))?)
}
