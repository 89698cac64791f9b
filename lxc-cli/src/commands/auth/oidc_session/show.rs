//! `lxc auth oidc-session show`

use shared_api::auth::OidcSession;
use shared_api::{paths, yaml};

use crate::commands::auth;
use crate::context::Context;

/// Show a session
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// UUID of the session
    #[arg(value_name = "[remote:]session")]
    session: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, id) = auth::object(ctx, &arguments.session, "session").await?;
    let session: OidcSession = client.get(&paths::oidc_session(id)).await?;
    Ok(ctx.ui.data(yaml::to_string(&session))?)
}
