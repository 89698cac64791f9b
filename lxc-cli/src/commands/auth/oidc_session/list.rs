//! `lxc auth oidc-session list`

use shared_api::auth::OidcSession;
use shared_api::paths;

use crate::clock;
use crate::commands::auth;
use crate::context::Context;
use crate::table::{self, Column, ListArguments};

/// List the sessions of single sign-on
#[derive(clap::Args)]
#[command(visible_alias = "ls", after_long_help = HELP)]
pub(crate) struct Arguments {
    #[command(flatten)]
    list: ListArguments,
    /// Columns of tables and CSV
    #[arg(short, long, default_value = "enuiacx", value_name = "columns")]
    columns: String,
}

const HELP: &str = "\
Columns:
  e  email
  n  username
  u  UUID
  i  IP address
  a  user agent
  c  creation date
  x  expiry date";

const COLUMNS: [Column<OidcSession>; 7] = [
    ('e', "EMAIL", |session| session.email.clone()),
    ('n', "USERNAME", |session| session.username.clone()),
    ('u', "UUID", |session| session.uuid.clone()),
    ('i', "IP ADDRESS", |session| session.ip.clone()),
    ('a', "USER AGENT", |session| session.user_agent.clone()),
    ('c', "CREATION DATE", |session| clock::minute(session.created_at)),
    ('x', "EXPIRY DATE", |session| clock::minute(session.expires_at)),
];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let columns = table::choose(&COLUMNS, &arguments.columns)?;
    auth::list(ctx, &arguments.list, paths::OIDC_SESSIONS, &columns).await
}
