//! `lxc backup test`

use shared_api::paths;

use super::repository::TargetName;
use super::selection;
use crate::context::Context;

/// Test that the newest backup of an instance can be restored
///
/// The backup is restored as a temporary instance without a network. The test passes if backups.test.command succeeds
/// in it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetName,
    /// Name of the instance
    #[arg(value_name = "instance")]
    instance: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let repository = arguments.target.connect(ctx).await?;
    let subject = selection::instance(arguments.instance);
    let url = repository.url(paths::TARGET_TEST, &[]);
    repository.run(&format!("Testing the backup of {subject}"), &url, &subject).await?;
    Ok(ctx.ui.note(format_args!("The restore test of {subject} passed"))?)
}
