//! `lxc auth group edit`

use shared_api::auth::{AuthGroup, AuthGroupPut};
use shared_api::{paths, yaml};

use crate::commands::auth;
use crate::context::Context;
use crate::editor;

/// Edit a group as YAML
///
/// If standard input is not a terminal, the new configuration is read from it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the group
    #[arg(value_name = "[remote:]group")]
    group: String,
}

const HELP: &str = "### This is a YAML representation of the group.
### Any line starting with a '#' will be ignored.
###
### Only the description and the permissions can be changed.

";

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "group").await?;
    let shown = |group: &AuthGroup| format!("{HELP}{}", yaml::to_string(group));
    editor::change::<_, AuthGroupPut>(ctx, &client, &paths::auth_group(name), shown).await
}
