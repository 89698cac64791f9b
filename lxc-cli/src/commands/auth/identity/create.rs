//! `lxc auth identity create`

use anyhow::{Context as _, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use shared_api::auth::{AuthMethod, IdentitiesBearerPost, IdentitiesTlsPost};
use shared_api::certificates::AddToken;
use shared_api::paths;

use super::Named;
use crate::commands::config::trust::read_certificate;
use crate::context::Context;

/// Create an identity
///
/// Without a certificate, a TLS identity is pending until a client passes the printed token to "lxc remote add". A bearer
/// identity gets its token from "lxc auth identity token issue".
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// tls/NAME or bearer/NAME
    #[arg(value_name = "[remote:]method/name")]
    identity: String,
    /// File with the client's certificate (PEM)
    #[arg(value_name = "cert")]
    certificate: Option<String>,
    /// Group of the identity (repeatable)
    #[arg(short, long = "group", value_delimiter = ',', value_name = "group")]
    groups: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let named = Named::parse(ctx, &arguments.identity).await?;
    let name = named.name.clone();
    let groups = arguments.groups;

    match (named.method, arguments.certificate) {
        (AuthMethod::Tls, None) => return create_pending(ctx, &named, groups).await,
        (AuthMethod::Tls, Some(path)) => {
            let certificate = STANDARD.encode(read_certificate(&path)?);
            let request = IdentitiesTlsPost { name, certificate, groups, ..Default::default() };
            named.client.create(paths::TLS_IDENTITIES, &request).await?;
        }
        (AuthMethod::Bearer, None) => {
            let kind = "Client token bearer".to_owned();
            let request = IdentitiesBearerPost { kind, name, groups };
            named.client.create(paths::BEARER_IDENTITIES, &request).await?;
        }
        (AuthMethod::Bearer, Some(_)) => bail!("Only TLS identities have a certificate"),
        (AuthMethod::Oidc, _) => bail!("OIDC identities are created by their first login"),
    }
    Ok(ctx.ui.note(format_args!("Identity {named} created"))?)
}

async fn create_pending(ctx: &Context, named: &Named, groups: Vec<String>) -> anyhow::Result<()> {
    let name = named.name.clone();
    let request = IdentitiesTlsPost { name, token: true, groups, ..Default::default() };
    let token: Option<AddToken> = named.client.post(paths::TLS_IDENTITIES, &request).await?;
    let token = token.context("The response contains no token")?;

    ctx.ui.remark(format_args!("Identity {named} is pending. Token for \"lxc remote add\":"))?;
    Ok(ctx.ui.data(format_args!("{}\n", token.encode()))?)
}
