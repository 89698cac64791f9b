//! `lxc auth identity group add`

use crate::commands::auth::membership::Change;
use crate::context::Context;

/// Add an identity to a group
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
    super::change(ctx, &arguments.identity, Change::Add(arguments.group)).await
}
