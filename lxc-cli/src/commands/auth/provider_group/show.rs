//! `lxc auth identity-provider-group show`

use shared_api::auth::IdentityProviderGroup;
use shared_api::{paths, yaml};

use crate::commands::auth;
use crate::context::Context;

/// Show an identity provider group
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the identity provider group
    #[arg(value_name = "[remote:]provider-group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "identity provider group").await?;
    let group: IdentityProviderGroup = client.get(&paths::provider_group(name)).await?;
    Ok(ctx.ui.data(yaml::to_string(&group))?)
}
