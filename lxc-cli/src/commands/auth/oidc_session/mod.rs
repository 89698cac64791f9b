//! `lxc auth oidc-session …`

mod delete;
mod list;
mod show;

use clap::{Args, Subcommand};

use crate::context::Context;

/// Manage the sessions of single sign-on
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Delete(delete::Arguments),
    List(list::Arguments),
    Show(show::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
    }
}
