//! `lxc placement-group rename`

use shared_api::paths;
use shared_api::placement::PlacementGroupPost;

use crate::context::Context;

/// Rename a placement group
#[derive(clap::Args)]
#[command(visible_alias = "mv")]
pub(crate) struct Arguments {
    /// Name of the placement group
    #[arg(value_name = "[remote:]placement-group")]
    group: String,
    /// New name of the placement group
    #[arg(value_name = "new-name")]
    new_name: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, old) = ctx.object(&arguments.group, "placement group")?;
    let request = PlacementGroupPost { name: arguments.new_name };
    client.create(&client.in_project(&paths::placement_group(&old), &[]), &request).await?;
    Ok(ctx.ui.note(format_args!("Placement group {old} renamed to {}", request.name))?)
}
