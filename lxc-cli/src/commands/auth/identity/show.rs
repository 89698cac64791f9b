//! `lxc auth identity show`

use shared_api::auth::Identity;
use shared_api::yaml;

use super::Named;
use crate::context::Context;

/// Show an identity
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Authentication method, and name or identifier, such as tls/laptop
    #[arg(value_name = "[remote:]method/name")]
    identity: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let named = Named::parse(ctx, &arguments.identity).await?;
    let identity: Identity = named.client.get(&named.path()).await?;
    Ok(ctx.ui.data(yaml::to_string(&identity))?)
}
