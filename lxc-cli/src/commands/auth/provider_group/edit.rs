//! `lxc auth identity-provider-group edit`

use shared_api::auth::{IdentityProviderGroup, IdentityProviderGroupPut};
use shared_api::{paths, yaml};

use crate::commands::auth;
use crate::context::Context;
use crate::editor;

/// Edit an identity provider group as YAML
///
/// If standard input is not a terminal, the new configuration is read from it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the identity provider group
    #[arg(value_name = "[remote:]provider-group")]
    group: String,
}

const HELP: &str = "### This is a YAML representation of the identity provider group.
### Any line starting with a '#' will be ignored.
###
### Only the groups can be changed.

";

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let (client, name) = auth::object(ctx, &arguments.group, "identity provider group").await?;
    let shown = |group: &IdentityProviderGroup| format!("{HELP}{}", yaml::to_string(group));
    editor::change::<_, IdentityProviderGroupPut>(ctx, &client, &paths::provider_group(name), shown)
        .await
}
