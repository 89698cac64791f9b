//! `lxc remote add --protocol=oci`

use std::io::{self, IsTerminal};

use anyhow::{Context as _, ensure};
use shared_api::instances::application::PROTOCOL;
use shared_api::text;

use super::Arguments;
use crate::context::Context;
use crate::settings::{Login, Remote};

/// Stores a registry with this URL, without connecting to it.
pub(super) async fn add(
    ctx: &Context,
    name: &str,
    url: &str,
    arguments: &Arguments,
) -> anyhow::Result<()> {
    ensure!(
        arguments.password.is_none(),
        "The password of a registry is not an argument; use --username, and type or pipe it"
    );
    ensure!(
        !arguments.accept_certificate,
        "The client does not connect to registries; save the certificate as \
         servercerts/{name}.crt beside config.yml"
    );

    let login = match &arguments.username {
        Some(username) => Some(read_login(ctx, username).await?),
        None => None,
    };
    if login.is_some() && url.starts_with("http://") {
        ctx.ui.diagnose("Warning: The server sends the password to this registry unencrypted\n")?;
    }

    let address = url.to_owned();
    let remote =
        Remote { address, protocol: PROTOCOL.to_owned(), public: true, ..Remote::default() };
    let settings = ctx.settings()?;
    settings.change(|file| {
        file.set(name, &remote);
        settings.set_login(name, url, login)
    })
}

async fn read_login(ctx: &Context, username: &str) -> anyhow::Result<Login> {
    ensure!(
        !username.is_empty() && !username.contains(':'),
        "The user name must not be empty or contain a colon"
    );

    let text = match io::stdin().is_terminal() {
        true => ctx.ui.ask_secret(&format!("Password or access token of {username}: ")).await?,
        false => text::decode(&ctx.ui.input_bytes().await?).context("Invalid standard input")?,
    };
    let password = text.trim_end_matches(['\r', '\n']);
    ensure!(!password.is_empty(), "The password is missing or empty");
    Ok(Login { username: username.to_owned(), password: password.to_owned() })
}
