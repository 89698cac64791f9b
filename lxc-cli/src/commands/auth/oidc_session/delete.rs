//! `lxc auth oidc-session delete`

use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;

/// End a session
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    /// UUID of the session
    #[arg(value_name = "[remote:]session")]
    session: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, id) = auth::object(ctx, &arguments.session, "session").await?;
    client.delete(&paths::oidc_session(&id)).await?;
    Ok(ctx.ui.note(format_args!("Session {id} deleted"))?)
}
