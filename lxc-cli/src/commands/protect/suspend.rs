//! `lxc protect suspend`

use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde::Serialize;
use shared_api::config::duration::parse_interval;
use shared_api::paths;
use shared_api::protection::{SuspendPost, Suspension};

use crate::clock;
use crate::context::Context;

/// Suspend automatic failovers, so that instances keep running through work on the network
#[derive(clap::Args)]
#[command(
    after_help = "Until the suspension ends, instances with automatic failover keep running without a quorum, and \
    stay down if their host fails. The command fails if a member has not confirmed the suspension. \
    Run it again to change the end."
)]
pub(crate) struct Arguments {
    /// Remote to use instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
    /// Length of the suspension, such as 90s, 30m or 2h (at most 24h)
    #[arg(long = "for", value_name = "time", value_parser = duration)]
    duration: Duration,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let post = SuspendPost { duration: arguments.duration.as_secs() };
    let outcome = send(ctx, arguments.remote.as_deref(), paths::PROTECTION_SUSPEND, &post).await?;

    let until = clock::minute(outcome.until.unwrap_or_default());
    ctx.ui.note(format_args!("Automatic failovers are suspended until {until}"))?;
    ensure!(
        outcome.unconfirmed.is_empty(),
        "The instances of these members may still stop and fail over"
    );
    Ok(())
}

/// Sends a request to suspend or resume, and names the members that have not confirmed it.
pub(super) async fn send(
    ctx: &Context,
    remote: Option<&str>,
    path: &str,
    body: &impl Serialize,
) -> anyhow::Result<Suspension> {
    let client = ctx.server(remote)?;
    super::check_supported(&client).await?;

    let outcome: Suspension = client.post(path, body).await?.context("The response is empty")?;
    for (member, reason) in &outcome.unconfirmed {
        ctx.ui.diagnose(format_args!("Member {member} has not confirmed: {reason}\n"))?;
    }
    Ok(outcome)
}

/// Parses a duration. It needs a unit, because "30" could be meant as minutes.
fn duration(text: &str) -> Result<Duration, &'static str> {
    let parsed = parse_interval(text).filter(|_| text.ends_with(char::is_alphabetic));
    parsed.ok_or("expected a duration such as 90s, 30m or 2h")
}
