//! `lxc auth identity-provider-group group …`

mod add;
mod remove;

use clap::{Args, Subcommand};
use shared_api::auth::IdentityProviderGroupPut;
use shared_api::paths;

use crate::client::Tagged;
use crate::commands::auth;
use crate::commands::auth::membership::Change;
use crate::context::Context;

/// Manage the groups to which an identity provider group maps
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
    let (client, name) = auth::object(ctx, argument, "identity provider group").await?;
    let path = paths::provider_group(&name);
    let Tagged { mut value, etag } = client.get_tagged::<IdentityProviderGroupPut>(&path).await?;

    change.apply(&name, &mut value.groups)?;
    client.put(&path, &etag, &value).await
}
