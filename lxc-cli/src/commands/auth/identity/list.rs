//! `lxc auth identity list`

use shared_api::auth::Identity;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;
use crate::table::{self, Column, ListArguments};

/// List identities
#[derive(clap::Args)]
#[command(visible_alias = "ls", after_long_help = HELP)]
pub(crate) struct Arguments {
    #[command(flatten)]
    list: ListArguments,
    /// Columns of tables and CSV
    #[arg(short, long, default_value = "atnig", value_name = "columns")]
    columns: String,
}

const HELP: &str = "\
Columns:
  a  authentication method
  t  type
  n  name
  i  identifier
  g  groups";

const COLUMNS: [Column<Identity>; 5] = [
    ('a', "AUTHENTICATION METHOD", |identity| identity.authentication_method.clone()),
    ('t', "TYPE", |identity| identity.kind.clone()),
    ('n', "NAME", |identity| identity.name.clone()),
    ('i', "IDENTIFIER", |identity| identity.id.clone()),
    ('g', "GROUPS", |identity| identity.groups.join("\n")),
];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let columns = table::choose(&COLUMNS, &arguments.columns)?;
    auth::list(ctx, &arguments.list, paths::IDENTITIES, &columns).await
}
