//! `lxc auth identity token revoke`

use super::Named;
use crate::context::Context;

/// Revoke a bearer token, and close its connections
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Authentication method, and name or identifier, such as bearer/ci
    #[arg(value_name = "[remote:]method/name")]
    identity: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let named = Named::parse(ctx, &arguments.identity).await?;
    named.client.delete(&super::path(&named)?).await?;
    Ok(ctx.ui.note(format_args!("Token of {named} revoked"))?)
}
