//! `lxc placement-group delete`

use shared_api::paths;

use crate::context::Context;

/// Delete a placement group
#[derive(clap::Args)]
#[command(visible_alias = "rm")]
pub(crate) struct Arguments {
    /// Name of the placement group
    #[arg(value_name = "[remote:]placement-group")]
    group: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.group, "placement group")?;
    client.delete(&client.in_project(&paths::placement_group(&name), &[])).await?;
    Ok(ctx.ui.note(format_args!("Placement group {name} deleted"))?)
}
