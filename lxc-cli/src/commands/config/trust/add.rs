//! `lxc config trust add`

use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use shared_api::certificates::CertificatesPost;
use shared_api::operations::Operation;
use shared_api::{paths, text};

use super::tokens;
use crate::context::Context;

/// Add new trusted client
///
/// The following certificate types are supported:
/// - client (default)
/// - metrics
///
/// If the certificate is omitted, a token will be generated and returned. A client providing a valid token will have
/// its client certificate added to the trusted list and the consumed token will be invalidated. Similar to
/// certificates, tokens can be restricted to one or more projects.
#[derive(clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Remote to use instead of the default one
    #[arg(value_name = "remote:")]
    remote: Option<String>,
    /// File with the client's certificate (PEM)
    #[arg(value_name = "cert", value_hint = clap::ValueHint::FilePath)]
    certificate: Option<String>,
    /// Name of the client; the default is the name of the certificate's file
    #[arg(long, value_name = "name")]
    name: Option<String>,
    /// Projects that a restricted client may use, separated by commas
    #[arg(long, value_name = "project", value_delimiter = ',')]
    projects: Vec<String>,
    /// Restrict the client to its projects
    #[arg(long)]
    restricted: bool,
    /// Type of the certificate
    #[arg(long = "type", value_name = "type", default_value = "client")]
    kind: String,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { mut remote, mut certificate, name, projects, restricted, kind } = arguments;
    if !["client", "metrics"].contains(&kind.as_str()) {
        bail!("Unknown certificate type \"{kind}\"");
    }
    // A single argument is parsed as the remote, even if it is the certificate.
    if certificate.is_none() {
        certificate = remote.take_if(|remote| !remote.ends_with(':'));
    }
    let client = ctx.server(remote.as_deref())?;
    let mut request = CertificatesPost { kind, restricted, projects, ..Default::default() };
    if let Some(path) = certificate {
        request.certificate = STANDARD.encode(read_certificate(&path)?);
        let file = Path::new(&path).file_name().unwrap_or_default().to_string_lossy().into_owned();
        request.name = name.unwrap_or(file);
        return client.create(paths::CERTIFICATES, &request).await;
    }
    request.name = match name {
        Some(name) if !name.is_empty() => name,
        _ => ctx.ui.ask("Please provide client name: ").await?,
    };
    request.token = true;
    let operation: Option<Operation> = client.post(paths::CERTIFICATES, &request).await?;
    let token = operation.as_ref().map(tokens::add_token).transpose()?.flatten();
    let token = token.context("The response contains no token")?;
    ctx.ui.note(format_args!("Client {} certificate add token:", request.name))?;
    Ok(ctx.ui.data(format_args!("{}\n", token.encode()))?)
}

/// Reads the first certificate of a PEM file.
pub(crate) fn read_certificate(path: &str) -> anyhow::Result<CertificateDer<'static>> {
    let pem = fs::read(path).with_context(|| format!("open {path}"))?;
    let text = text::decode(&pem).unwrap_or_else(|_| String::from_utf8_lossy(&pem).into_owned());
    let certificate = CertificateDer::from_pem_slice(text.as_bytes());
    certificate.ok().with_context(|| format!("{path} contains no PEM certificate"))
}
