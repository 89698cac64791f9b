//! `lxc notification target delete`

use shared_api::notifications::Target;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete a notification target and its undelivered messages
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<Target>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name, path) = arguments.subject.locate(ctx)?;
    super::check_supported(&client).await?;

    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Notification target {name} deleted"))?)
}
