//! `lxc auth group permission …`

mod add;
mod remove;
mod selection;

use clap::{Args, Subcommand};

use crate::context::Context;

/// Manage the permissions of a group
#[derive(Args)]
#[command(visible_alias = "perm")]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Add(add::Arguments),
    Remove(remove::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Add(arguments) => add::run(ctx, arguments).await,
        Verb::Remove(arguments) => remove::run(ctx, arguments).await,
    }
}
