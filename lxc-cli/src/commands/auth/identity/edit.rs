//! `lxc auth identity edit`

use shared_api::auth::{Identity, IdentityPut};
use shared_api::yaml;

use super::Named;
use crate::context::Context;
use crate::editor;

/// Edit an identity as YAML
///
/// If standard input is not a terminal, the new configuration is read from it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Authentication method, and name or identifier, such as tls/laptop
    #[arg(value_name = "[remote:]method/name")]
    identity: String,
}

const HELP: &str = "### This is a YAML representation of the identity.
### Any line starting with a '#' will be ignored.
###
### Only the groups and the certificate can be changed.

";

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let named = Named::parse(ctx, &arguments.identity).await?;
    let shown = |identity: &Identity| format!("{HELP}{}", yaml::to_string(identity));
    editor::change::<_, IdentityPut>(ctx, &named.client, &named.path(), shown).await
}
