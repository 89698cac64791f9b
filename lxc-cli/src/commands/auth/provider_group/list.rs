//! `lxc auth identity-provider-group list`

use shared_api::auth::IdentityProviderGroup;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;
use crate::table::{self, Column, ListArguments};

/// List identity provider groups
#[derive(clap::Args)]
#[command(visible_alias = "ls", after_long_help = HELP)]
pub(crate) struct Arguments {
    #[command(flatten)]
    list: ListArguments,
    /// Columns of tables and CSV
    #[arg(short, long, default_value = "ng", value_name = "columns")]
    columns: String,
}

const HELP: &str = "\
Columns:
  n  name
  g  groups";

const COLUMNS: [Column<IdentityProviderGroup>; 2] =
    [('n', "NAME", |group| group.name.clone()), ('g', "GROUPS", |group| group.groups.join("\n"))];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let columns = table::choose(&COLUMNS, &arguments.columns)?;
    auth::list(ctx, &arguments.list, paths::PROVIDER_GROUPS, &columns).await
}
