//! `lxc cluster restore`

use super::set_state;
use crate::context::Context;

/// Restore cluster member
#[derive(clap::Args)]
#[command(
    after_help = "Moves the evacuated instances of the member back, and starts those that the evacuation stopped. If the \
    command fails for some instances, repeat it to continue."
)]
pub(crate) struct Arguments {
    /// Name of the cluster member
    #[arg(value_name = "[remote:]member")]
    member: String,
    /// Do not ask for confirmation
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    set_state(ctx, &arguments.member, "restore", "", arguments.force).await
}
