//! `lxc auth identity info`

use shared_api::auth::IdentityInfo;
use shared_api::{paths, yaml};

use crate::commands::auth;
use crate::context::Context;

/// Show your own identity, with all its groups and permissions
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Remote to query instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let client = auth::server(ctx, arguments.remote.as_deref()).await?;
    let identity: IdentityInfo = client.get(paths::CURRENT_IDENTITY).await?;
    Ok(ctx.ui.data(yaml::to_string(&identity))?)
}
