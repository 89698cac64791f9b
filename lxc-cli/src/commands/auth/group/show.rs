//! `lxc auth group show`

use shared_api::auth::AuthGroup;
use shared_api::{paths, yaml};

use crate::commands::auth;
use crate::context::Context;

/// Show a group
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the group
    #[arg(value_name = "[remote:]group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "group").await?;
    let group: AuthGroup = client.get(&paths::auth_group(name)).await?;
    Ok(ctx.ui.data(yaml::to_string(&group))?)
}
