//! `lxc auth identity token …`

mod issue;
mod revoke;

use anyhow::ensure;
use clap::{Args, Subcommand};
use shared_api::auth::AuthMethod;
use shared_api::paths;

use super::Named;
use crate::context::Context;

/// Issue and revoke bearer tokens
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Issue(issue::Arguments),
    Revoke(revoke::Arguments),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Issue(arguments) => issue::run(ctx, arguments).await,
        Verb::Revoke(arguments) => revoke::run(ctx, arguments).await,
    }
}

fn path(named: &Named) -> anyhow::Result<String> {
    ensure!(named.method == AuthMethod::Bearer, "Only bearer identities have tokens");
    Ok(paths::identity_token(named.method.name(), &named.name))
}
