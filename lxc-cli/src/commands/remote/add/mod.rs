//! `lxc remote add`

mod login;
mod registry;

use anyhow::{Context as _, bail, ensure};
use shared_api::address::Address;
use shared_api::auth::{AuthMethod, IdentityInfo};
use shared_api::certificates::{AddToken, CertificatesPost};
use shared_api::instances::application::PROTOCOL;
use shared_api::projects::Project;
use shared_api::server::ServerUntrusted;
use shared_api::{extensions, paths};

use crate::client::{self, Accept, Client, Credential, ServerCertificate};
use crate::context::Context;
use crate::error::ErrorWithHint;
use crate::settings::{Identity, Members, Remote};

/// Add new remote servers
///
/// URL for remote resources must be HTTPS (https://). If the server is a member of a cluster, the remote represents the
/// whole cluster: another member is used if the server does not respond.
#[derive(clap::Args)]
#[command(allow_missing_positional = true)]
#[command(after_help = "Examples:\n  lxc remote add hub https://docker.io --protocol=oci\n\n  \
    lxc remote add ghcr https://ghcr.io --protocol=oci --username ann < token.txt")]
pub(crate) struct Arguments {
    /// Name of the new remote; the default is the server's host name
    #[arg(value_name = "name")]
    name: Option<String>,
    /// Address of the server, its URL, the path of its socket, or a token
    #[arg(value_name = "IP|FQDN|URL|token")]
    server: String,
    /// Accept the server's certificate without asking
    #[arg(long)]
    accept_certificate: bool,
    /// Authentication type: tls (default), oidc, or bearer with a token on standard input
    #[arg(long, value_name = "auth-type")]
    auth_type: Option<String>,
    /// Trust password of the server, or a token
    #[arg(long, visible_alias = "token", value_name = "password")]
    password: Option<String>,
    /// Protocol of the server: lxd, simplestreams for image servers, or oci for registries
    #[arg(long, value_name = "protocol")]
    protocol: Option<String>,
    /// Only use the public images of the server, without being trusted by it
    #[arg(long)]
    public: bool,
    /// User of a registry, whose password is read from the terminal or standard input
    #[arg(long, value_name = "name")]
    username: Option<String>,
}

impl Arguments {
    fn method(&self) -> anyhow::Result<AuthMethod> {
        let Some(name) = &self.auth_type else { return Ok(AuthMethod::Tls) };
        AuthMethod::named(name).with_context(|| format!("Invalid authentication type: {name}"))
    }

    fn is_registry(&self) -> bool {
        self.protocol.as_deref() == Some(PROTOCOL)
    }

    fn is_private_https(&self) -> bool {
        !self.public
            && !self.is_registry()
            && self.protocol.as_deref() != Some("simplestreams")
            && !super::url(&self.server).is_ok_and(|url| url.starts_with("unix:"))
    }
}

/// Stores the remote only after the server has accepted the client.
pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let text = arguments.server.as_str();
    let token = AddToken::decode(text).ok();
    let registry = arguments.is_registry().then(|| crate::registry::url(text)).transpose()?;
    let name = match (&arguments.name, &registry) {
        (Some(name), _) => name.clone(),
        (None, Some(url)) => host_name(&url.replace("http://", "https://"), None)?,
        (None, None) => host_name(text, token.as_ref())?,
    };
    super::check_name(&name)?;
    if let Some(existing) = ctx.settings()?.remote(&name) {
        bail!("Remote {name} exists as <{}>", existing.address);
    }
    let method = arguments.method()?;
    ensure!(
        method == AuthMethod::Tls || token.is_none() && arguments.is_private_https(),
        "Authentication type {} needs the address of a private LXD server",
        method.name()
    );

    if let Some(url) = &registry {
        return registry::add(ctx, &name, url, &arguments).await;
    }
    ensure!(arguments.username.is_none(), "--username needs --protocol={PROTOCOL}");

    match arguments.protocol.as_deref() {
        None | Some("lxd") => {}
        Some("simplestreams") => return add_images(ctx, &name, text),
        Some(other) => bail!("Invalid protocol: {other}"),
    }

    let remote = match &token {
        Some(token) => by_token(ctx, &name, text, token).await?,
        None => {
            let url = super::url(text)?;
            match method {
                _ if url.starts_with("unix:") => by_socket(ctx, url).await?,
                AuthMethod::Tls => by_address(ctx, &name, &url, &arguments).await?,
                AuthMethod::Oidc => login::by_provider(ctx, &name, &url, &arguments).await?,
                AuthMethod::Bearer => login::by_bearer(ctx, &name, &url, &arguments).await?,
            }
        }
    };
    ctx.settings()?.change(|file| {
        file.set(&name, &remote);
        Ok(())
    })
}

/// Adds an image server. Its certificate must be signed by a certificate authority that the system trusts.
fn add_images(ctx: &Context, name: &str, url: &str) -> anyhow::Result<()> {
    if !url.starts_with("https://") {
        bail!("Only https URLs are supported for simplestreams");
    }
    let address = url.to_owned();
    let protocol = "simplestreams".to_owned();
    let remote = Remote { address, protocol, public: true, ..Remote::default() };
    ctx.settings()?.change(|file| {
        file.set(name, &remote);
        Ok(())
    })
}

/// Returns the host name of a server that is given by its address, URL or token.
fn host_name(text: &str, token: Option<&AddToken>) -> anyhow::Result<String> {
    let text = match token {
        Some(token) => token.addresses.first().context("The token contains no address")?,
        None => text,
    };
    let url = super::url(text)?;
    let Some(authority) = url.strip_prefix("https://") else { bail!("The remote needs a name") };
    Ok(authority.parse::<Address>()?.host)
}

async fn by_socket(ctx: &Context, url: String) -> anyhow::Result<Remote> {
    let remote = Remote { address: url, protocol: "lxd".to_owned(), ..Remote::default() };
    let client = ctx.local_client(&remote)?.context("Not a unix socket")?;
    let project = project(ctx, &client).await?;
    Ok(Remote { auth_type: "tls".to_owned(), project, ..remote })
}

/// Adds a server by a token, which contains the server's fingerprint.
async fn by_token(
    ctx: &Context,
    name: &str,
    text: &str,
    token: &AddToken,
) -> anyhow::Result<Remote> {
    let identity = identity(ctx)?;
    let addresses = token.addresses.iter().map(|address| address.parse());
    let addresses = addresses.collect::<Result<Vec<Address>, _>>()?;
    let seen = client::fetch_certificate(
        &addresses,
        Accept::Only(token.fingerprint),
        &ctx.environment.proxies,
    )
    .await;
    let seen = seen.context("Failed to connect to any address in the token")?;
    let new = New {
        ctx,
        url: format!("https://{}", seen.address),
        credential: Credential::Certificate(identity),
        seen,
    };
    let client = new.client(Members::default())?;
    if is_trusted(&client).await? {
        ctx.ui.remark("The server already trusts this client, so the token was not used")?;
        return new.trusted(name, "").await;
    }
    let server: ServerUntrusted = client.get(paths::API).await?;
    let request = trust_request(&server, text.trim());
    let added = client.create(paths::CERTIFICATES, &request).await;
    added.context("Failed to create certificate")?;
    new.trusted(name, "").await
}

async fn by_address(
    ctx: &Context,
    name: &str,
    url: &str,
    arguments: &Arguments,
) -> anyhow::Result<Remote> {
    let identity = identity(ctx)?;
    let seen = confirmed_certificate(ctx, name, url, arguments).await?;
    let new = New { ctx, url: url.to_owned(), credential: Credential::Certificate(identity), seen };
    if arguments.public {
        return new.accepted(name, Remote { public: true, ..Remote::default() });
    }
    let client = new.client(Members::default())?;
    if is_trusted(&client).await? {
        return new.trusted(name, "tls").await;
    }
    let password = match &arguments.password {
        Some(password) => password.clone(),
        None => ctx.ui.ask_secret(&format!("Admin password (or token) for {name}: ")).await?,
    };
    let server: ServerUntrusted = client.get(paths::API).await?;
    let request = trust_request(&server, &password);
    client.create(paths::CERTIFICATES, &request).await.map_err(|error| explain(error, name))?;
    if !is_trusted(&client).await? {
        bail!("Server doesn't trust us after adding our certificate");
    }
    let remote = new.trusted(name, "tls").await?;
    ctx.ui.note(format_args!("Client certificate now trusted by server: {name}"))?;
    Ok(remote)
}

/// Returns the request that presents a token or the trust password.
fn trust_request(server: &ServerUntrusted, secret: &str) -> CertificatesPost {
    let request = CertificatesPost { kind: "client".to_owned(), ..Default::default() };
    let secret = secret.to_owned();
    if AddToken::decode(&secret).is_err() {
        return CertificatesPost { password: secret, ..request };
    }
    if server.api_extensions.iter().any(|name| name == extensions::TRUST_TOKEN) {
        return CertificatesPost { trust_token: secret, ..request };
    }

    // LXD 5.0 only reads the first field. Incus only reads the second one, without having the extension.
    CertificatesPost { password: secret.clone(), trust_token: secret, ..request }
}

/// Adds a hint to the error for a wrong password, because the server may not have any.
fn explain(error: anyhow::Error, name: &str) -> anyhow::Error {
    if !client::is_forbidden(&error) {
        return error;
    }
    let hint = format!(
        "Without a trust password, the server accepts tokens. \"lxc config trust add\" on the server \
         prints one for \"lxc remote add {name} TOKEN\"."
    );
    ErrorWithHint { text: error.to_string(), hint }.into()
}

/// Returns the certificate of a server. If it is already stored for this name, it stays pinned although a CA has signed it.
async fn certificate(ctx: &Context, name: &str, url: &str) -> anyhow::Result<ServerCertificate> {
    let address = client::address_of(url)?;
    let mut seen =
        client::fetch_certificate(&[address], Accept::Any, &ctx.environment.proxies).await?;
    if is_stored(ctx, name, &seen)? {
        seen.accept = Accept::Only(seen.fingerprint);
    }
    Ok(seen)
}

fn is_stored(ctx: &Context, name: &str, seen: &ServerCertificate) -> anyhow::Result<bool> {
    let stored = ctx.settings()?.server_certificate(name)?;
    Ok(stored.and_then(|pem| client::fingerprint(&pem).ok()) == Some(seen.fingerprint))
}

/// Returns the certificate of a server if a trusted CA has signed it, or once the user has accepted it.
async fn confirmed_certificate(
    ctx: &Context,
    name: &str,
    url: &str,
    arguments: &Arguments,
) -> anyhow::Result<ServerCertificate> {
    let seen = certificate(ctx, name, url).await?;
    let is_known = matches!(seen.accept, Accept::Signed(_)) || is_stored(ctx, name, &seen)?;

    if !is_known && !arguments.accept_certificate {
        confirm(ctx, &seen).await?;
    }
    Ok(seen)
}

async fn confirm(ctx: &Context, seen: &ServerCertificate) -> anyhow::Result<()> {
    ctx.ui.data(format_args!("Certificate fingerprint: {}\n", seen.fingerprint))?;
    let answer = ctx.ui.ask("ok (y/n/[fingerprint])? ").await?;
    match answer.to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        "n" | "no" => bail!("Server certificate NACKed by user"),
        answer if answer == seen.fingerprint.to_string() => Ok(()),
        _ => bail!("Please type 'y', 'n' or the fingerprint:"),
    }
}

/// A server that has not been stored as a remote yet.
struct New<'a> {
    ctx: &'a Context,
    url: String,
    credential: Credential,
    seen: ServerCertificate,
}

impl New<'_> {
    fn client(&self, members: Members) -> anyhow::Result<Client> {
        let server = client::Remote {
            url: &self.url,
            accept: self.seen.accept.clone(),
            credential: self.credential.clone(),
            members,
            proxies: &self.ctx.environment.proxies,
        };
        Client::network(server, None, self.ctx.ui)
    }

    /// Accepts the certificate of a server that trusts this client, and returns the remote to store.
    async fn trusted(&self, name: &str, auth_type: &str) -> anyhow::Result<Remote> {
        let client = self.client(self.ctx.settings()?.members(name, &self.url))?;
        let project = project(self.ctx, &client).await?;
        warn_without_permissions(self.ctx, &client).await?;

        let auth_type = auth_type.to_owned();
        self.accepted(name, Remote { auth_type, project, ..Remote::default() })
    }

    /// Accepts the certificate of the server, and completes the remote to store.
    fn accepted(&self, name: &str, remote: Remote) -> anyhow::Result<Remote> {
        let settings = self.ctx.settings()?;
        match self.seen.accept {
            Accept::Signed(_) => settings.forget_certificate(name)?,
            _ => settings.accept(name, &self.seen.certificate)?,
        }

        Ok(Remote { address: self.url.clone(), protocol: "lxd".to_owned(), ..remote })
    }
}

/// Returns the client's certificate, which is created with the first remote.
fn identity(ctx: &Context) -> anyhow::Result<Identity> {
    let settings = ctx.settings()?;
    if let Some(identity) = settings.identity()? {
        return Ok(identity);
    }
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let user = ctx.environment.user.as_deref().unwrap_or("root");
    ctx.ui.diagnose("Generating a client certificate. This may take a minute...\n")?;
    settings.create_identity(&format!("{user}@{host}"))
}

async fn is_trusted(client: &Client) -> anyhow::Result<bool> {
    let server: ServerUntrusted = client.get(paths::API).await?;
    Ok(server.auth == "trusted")
}

/// Explains why a new identity will see nothing.
async fn warn_without_permissions(ctx: &Context, client: &Client) -> anyhow::Result<()> {
    if let Ok(current) = client.get::<IdentityInfo>(paths::CURRENT_IDENTITY).await
        && current.fine_grained
        && current.effective_permissions.is_empty()
    {
        ctx.ui.diagnose(format_args!(
            "You are logged in, but have no permissions yet. An administrator can grant them with:\n  \
             lxc auth identity group add {}/{} GROUP\n",
            current.identity.authentication_method, current.identity.id
        ))?;
    }
    Ok(())
}

/// Returns the project that commands on the remote will use: `--project`, or else `default`, or else the first project
/// that this client may use.
async fn project(ctx: &Context, client: &Client) -> anyhow::Result<String> {
    let path = paths::with_query(paths::PROJECTS, &[("recursion", "1")]);
    let projects: Vec<Project> = client.get(&path).await?;
    let projects: Vec<&str> = projects.iter().map(|project| &*project.name).collect();
    if let Some(wanted) = &ctx.project {
        if !projects.contains(&wanted.as_str()) {
            bail!("Project not found");
        }
        return Ok(wanted.clone());
    }
    let first = projects.iter().find(|name| **name == "default").or(projects.first());
    Ok(first.copied().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn tokens_are_in_the_fields_that_the_server_reads() {
        let token = json!({"client_name": "a", "fingerprint": "ab".repeat(32), "addresses": ["10.0.0.1:8443"], "secret": "b"});
        let token = from_value::<AddToken>(token).unwrap().encode();
        let token = token.as_str();

        for (extension, secret, expected) in [
            ("etag", token, [token, token]),
            (extensions::TRUST_TOKEN, token, ["", token]),
            (extensions::TRUST_TOKEN, "word", ["word", ""]),
        ] {
            let server = ServerUntrusted {
                api_extensions: vec![extension.into()],
                ..ServerUntrusted::default()
            };
            let request = trust_request(&server, secret);
            assert_eq!([request.password, request.trust_token], expected);
        }
    }
}
