//! Adding a remote with a bearer token or with single sign-on, which need no client certificate.

use std::io::{self, IsTerminal};

use anyhow::ensure;
use shared_api::auth::AuthMethod;
use shared_api::server::ServerUntrusted;
use shared_api::{paths, text};

use super::{Arguments, New};
use crate::client::{Accept, BearerToken, Credential, Renewal};
use crate::context::Context;
use crate::settings::{Members, Remote, Tokens};

/// Adds the server that has issued a token. A token from the environment is not stored.
pub(super) async fn by_bearer(
    ctx: &Context,
    name: &str,
    url: &str,
    arguments: &Arguments,
) -> anyhow::Result<Remote> {
    ensure!(
        arguments.password.is_none(),
        "Pass the bearer token on standard input, because other users can see command lines"
    );
    let token = match ctx.bearer_token()? {
        Some(token) => token,
        None => read_token(ctx, name).await?,
    };

    let seen = super::certificate(ctx, name, url).await?;
    ensure!(
        seen.fingerprint == token.server || matches!(seen.accept, Accept::Signed(_)),
        "The token was not sent, because it was issued for another certificate than that of {url}, \
         which no trusted CA has signed"
    );

    let credential = Credential::Bearer(token.text.clone());
    let new = New { ctx, url: url.to_owned(), credential, seen };
    let remote = new.trusted(name, AuthMethod::Bearer.name()).await?;

    let mut tokens = Tokens { bearer_issuer: Some(token.server), ..Tokens::default() };
    if ctx.environment.bearer_token.is_some() {
        ctx.ui.remark("The token was not stored, so commands also need LXD_AUTH_BEARER_TOKEN.")?;
    } else {
        tokens.token = token.text;
    }

    ctx.settings()?.tokens(name, new.seen.accept.server_id()?)?.save(&tokens)?;
    Ok(remote)
}

/// Adds a server after a login at its identity provider.
pub(super) async fn by_provider(
    ctx: &Context,
    name: &str,
    url: &str,
    arguments: &Arguments,
) -> anyhow::Result<Remote> {
    ensure!(arguments.password.is_none(), "Single sign-on needs no password or token");
    let seen = super::confirmed_certificate(ctx, name, url, arguments).await?;
    let mut new = New { ctx, url: url.to_owned(), credential: Credential::Anonymous, seen };

    let server: ServerUntrusted = new.client(Members::default())?.get(paths::API).await?;
    ensure!(
        server.auth_methods.iter().any(|method| method == AuthMethod::Oidc.name()),
        "The server has no single sign-on; it needs \"oidc.issuer\" and \"oidc.client.id\""
    );

    // Without stored tokens, the first request starts the login.
    let file = ctx.settings()?.tokens(name, new.seen.accept.server_id()?)?;
    file.delete()?;
    new.credential = Credential::Session { file: file.clone(), renewal: Renewal::Interactive };

    let added = new.trusted(name, AuthMethod::Oidc.name()).await;
    if added.is_err() {
        file.delete()?;
    }
    added
}

async fn read_token(ctx: &Context, name: &str) -> anyhow::Result<BearerToken> {
    let text = match io::stdin().is_terminal() {
        true => ctx.ui.ask_secret(&format!("Bearer token for {name}: ")).await?,
        false => text::decode(&ctx.ui.input_bytes().await?)?,
    };
    BearerToken::parse(&text)
}
