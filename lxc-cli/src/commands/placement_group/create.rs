//! `lxc placement-group create`

use anyhow::ensure;
use shared_api::placement::{PlacementGroupPut, PlacementGroupsPost};
use shared_api::{extensions, paths};

use crate::context::Context;
use crate::{editor, pairs};

/// Create a placement group
///
/// The keys policy (spread or compact) and rigor (strict or permissive) are required. If standard input is not a
/// terminal, the description and configuration are read from it as YAML.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the new placement group
    #[arg(value_name = "[remote:]name")]
    group: String,
    /// Configuration of the new placement group
    #[arg(value_name = "key=value")]
    keys: Vec<String>,
    /// Configuration key to set (repeatable)
    #[arg(short, long, value_name = "key=value")]
    config: Vec<String>,
    /// Description of the placement group
    #[arg(long, value_name = "text")]
    description: Option<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.group, "placement group")?;
    let pairs = [arguments.keys, arguments.config].concat();
    let pairs = pairs::parse(&pairs, |pair| format!("Bad key/value pair: {pair}"))?;
    ensure!(
        client.supports(extensions::PLACEMENT_GROUPS).await?,
        "The server does not support placement groups"
    );

    let PlacementGroupPut { description, mut config } = editor::read_new(ctx).await?;
    let description = arguments.description.unwrap_or(description);
    config.extend(pairs);

    let request = PlacementGroupsPost { name, description, config };
    client.create(&client.in_project(paths::PLACEMENT_GROUPS, &[]), &request).await?;
    Ok(ctx.ui.note(format_args!("Placement group {} created", request.name))?)
}
