//! `lxc auth identity group …`

mod add;
mod remove;

use clap::{Args, Subcommand};
use shared_api::auth::IdentityPut;

use super::Named;
use crate::client::Tagged;
use crate::commands::auth::membership::Change;
use crate::context::Context;

/// Manage the groups of an identity
#[derive(Args)]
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

async fn change(ctx: &Context, argument: &str, change: Change) -> anyhow::Result<()> {
    let named = Named::parse(ctx, argument).await?;
    let Tagged { mut value, etag } = named.client.get_tagged::<IdentityPut>(&named.path()).await?;

    change.apply(&named.to_string(), &mut value.groups)?;
    named.client.put(&named.path(), &etag, &value).await
}
