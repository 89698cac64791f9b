//! `lxc auth identity-provider-group group remove`

use crate::commands::auth::membership::Change;
use crate::context::Context;

/// Remove the users of an identity provider group from a group
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the identity provider group
    #[arg(value_name = "[remote:]provider-group")]
    provider_group: String,
    /// Name of the group
    #[arg(value_name = "group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    super::change(ctx, &arguments.provider_group, Change::Remove(arguments.group)).await
}
