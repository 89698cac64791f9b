//! `lxc auth identity delete`

use super::Named;
use crate::context::Context;

/// Delete an identity, and close its connections
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    /// Authentication method, and name or identifier, such as tls/laptop
    #[arg(value_name = "[remote:]method/name")]
    identity: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let named = Named::parse(ctx, &arguments.identity).await?;
    named.client.delete(&named.path()).await?;
    Ok(ctx.ui.note(format_args!("Identity {named} deleted"))?)
}
