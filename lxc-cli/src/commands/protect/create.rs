//! `lxc protect create`

use shared_api::config::Map;
use shared_api::paths;
use shared_api::protection::{PoliciesPost, PolicyPut};

use super::notice::{self, Changed};
use crate::context::Context;
use crate::{editor, pairs};

/// Create a protection policy
///
/// If standard input is not a terminal, the description and configuration are read from it as YAML.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the new policy
    #[arg(value_name = "[remote:]name")]
    policy: String,
    /// Keys for snapshots, replicas and backups
    #[arg(value_name = "key=value")]
    config: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(&arguments.policy, "policy")?;
    let pairs = pairs::parse(&arguments.config, |pair| format!("Bad key/value pair: {pair}"))?;
    super::check_supported(&client).await?;
    let PolicyPut { description, mut config } = editor::read_new(ctx).await?;
    config.extend(pairs);
    let request = PoliciesPost { name, description, config };
    client.create(paths::PROTECTION_POLICIES, &request).await?;
    ctx.ui.note(format_args!("Protection policy {} created", request.name))?;
    let changed = Changed::Policy(&request.name);
    Ok(notice::print(ctx.ui, &client, changed, &Map::new(), &request.config).await?)
}
