//! `lxc auth identity-provider-group …`

mod create;
mod delete;
mod edit;
mod group;
mod list;
mod rename;
mod show;

use clap::{Args, Subcommand};

use crate::context::Context;

/// Map the groups of the identity provider to groups
#[derive(Args)]
#[command(visible_alias = "idp-group")]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Create(create::Arguments),
    Delete(delete::Arguments),
    Edit(edit::Arguments),
    Group(group::Group),
    List(list::Arguments),
    Rename(rename::Arguments),
    Show(show::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::Group(group) => group::run(ctx, group).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Rename(arguments) => rename::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
    }
}
