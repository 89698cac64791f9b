//! `lxc protect delete`

use shared_api::protection::Policy;

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Delete a protection policy that nothing uses
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<Policy>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name, path) = arguments.subject.locate(ctx)?;
    client.delete(&path).await?;
    Ok(ctx.ui.note(format_args!("Protection policy {name} deleted"))?)
}
