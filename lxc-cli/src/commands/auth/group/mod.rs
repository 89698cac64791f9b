//! `lxc auth group …`

mod create;
mod delete;
mod edit;
mod list;
mod permission;
mod rename;
mod show;

use clap::{Args, Subcommand};

use crate::context::Context;

/// Manage groups and their permissions
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Create(create::Arguments),
    Delete(delete::Arguments),
    Edit(edit::Arguments),
    List(list::Arguments),
    Permission(permission::Group),
    Rename(rename::Arguments),
    Show(show::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Permission(group) => permission::run(ctx, group).await,
        Verb::Rename(arguments) => rename::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
    }
}
