//! `lxc protect resume`

use anyhow::ensure;
use serde_json::json;
use shared_api::paths;

use super::suspend::send;
use crate::context::Context;

/// End a suspension of automatic failovers
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Remote to use instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let outcome =
        send(ctx, arguments.remote.as_deref(), paths::PROTECTION_RESUME, &json!({})).await?;

    ctx.ui.note("Automatic failovers are resumed")?;
    ensure!(
        outcome.unconfirmed.is_empty(),
        "These members only fail over when their leases have ended; see \"lxc protect status\""
    );
    Ok(())
}
