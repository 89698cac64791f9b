//! `lxc cluster role …`

mod add;
mod explain;
mod remove;

use clap::{Args, Subcommand};

use crate::context::Context;
use crate::table::ListArguments;

/// Manage cluster roles
///
/// Users can only give the role `event-hub`. The cluster assigns the roles of the database itself.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Add(add::Arguments),
    /// Show why each cluster member has its database role
    Explain(ListArguments),
    Remove(remove::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Add(arguments) => add::run(ctx, arguments).await,
        Verb::Explain(arguments) => explain::run(ctx, arguments).await,
        Verb::Remove(arguments) => remove::run(ctx, arguments).await,
    }
}
