//! `lxc auth group list`

use shared_api::auth::AuthGroup;
use shared_api::paths;

use crate::commands::auth;
use crate::context::Context;
use crate::table::{self, Column, ListArguments};

/// List groups
#[derive(clap::Args)]
#[command(visible_alias = "ls", after_long_help = HELP)]
pub(crate) struct Arguments {
    #[command(flatten)]
    list: ListArguments,
    /// Columns of tables and CSV
    #[arg(short, long, default_value = "nd", value_name = "columns")]
    columns: String,
}

const HELP: &str = "\
Columns:
  n  name
  d  description";

const COLUMNS: [Column<AuthGroup>; 2] = [
    ('n', "NAME", |group| group.name.clone()),
    ('d', "DESCRIPTION", |group| group.description.clone()),
];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let columns = table::choose(&COLUMNS, &arguments.columns)?;
    auth::list(ctx, &arguments.list, paths::AUTH_GROUPS, &columns).await
}
