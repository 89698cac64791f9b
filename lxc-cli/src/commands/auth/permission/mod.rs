//! `lxc auth permission …`

mod list;

use clap::{Args, Subcommand};

use crate::context::Context;

/// Inspect permissions
#[derive(Args)]
#[command(visible_alias = "perm")]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    List(list::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::List(arguments) => list::run(ctx, arguments).await,
    }
}
