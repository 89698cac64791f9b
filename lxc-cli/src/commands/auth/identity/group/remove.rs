//! `lxc auth identity group remove`

use crate::commands::auth::membership::Change;
use crate::context::Context;

/// Remove an identity from a group
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Authentication method, and name or identifier, such as tls/laptop
    #[arg(value_name = "[remote:]method/name")]
    identity: String,
    /// Name of the group
    #[arg(value_name = "group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    super::change(ctx, &arguments.identity, Change::Remove(arguments.group)).await
}
