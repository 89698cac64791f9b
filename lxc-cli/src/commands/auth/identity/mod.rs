//! `lxc auth identity …`

mod create;
mod delete;
mod edit;
mod group;
mod info;
mod list;
mod show;
mod token;

use std::fmt;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use shared_api::auth::AuthMethod;
use shared_api::paths;

use crate::client::Client;
use crate::context::Context;

/// Manage identities
#[derive(Args)]
#[command(visible_alias = "user")]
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
    Info(info::Arguments),
    List(list::Arguments),
    Show(show::Arguments),
    Token(token::Group),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Create(arguments) => create::run(ctx, arguments).await,
        Verb::Delete(arguments) => delete::run(ctx, arguments).await,
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::Group(group) => group::run(ctx, group).await,
        Verb::Info(arguments) => info::run(ctx, arguments).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
        Verb::Token(group) => token::run(ctx, group).await,
    }
}

/// The identity that an argument `[remote:]method/name` names.
struct Named {
    client: Client,
    method: AuthMethod,
    /// The name or the identifier.
    name: String,
}

impl Named {
    async fn parse(ctx: &Context, argument: &str) -> anyhow::Result<Self> {
        let (client, text) = super::object(ctx, argument, "identity").await?;
        let (method, name) = text.split_once('/').unwrap_or_default();
        let method = AuthMethod::named(method).filter(|_| !name.is_empty()).with_context(|| {
            format!("Invalid identity {text:?}; use tls/NAME, oidc/EMAIL or bearer/NAME")
        })?;
        Ok(Self { client, method, name: name.to_owned() })
    }

    fn path(&self) -> String {
        paths::identity(self.method.name(), &self.name)
    }
}

impl fmt::Display for Named {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.method.name(), self.name)
    }
}
