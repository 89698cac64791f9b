//! Links to the web console that contain a secret.

use anyhow::bail;
use jiff::Timestamp;
use reqwest::{Method, StatusCode};
use serde::de::IgnoredAny;
use shared_api::address::Address;
use shared_api::domain_certificate::DomainCertificate;
use shared_api::paths;
use shared_api::server::Server;

use crate::client::Client;
use crate::clock;
use crate::context::Context;
use crate::error::ErrorWithHint;

/// The web console of a server.
pub(crate) struct Console<'a> {
    client: &'a Client,
    server: Server,
}

/// A link that works once.
pub(crate) struct Link<'a> {
    /// The name of the secret in the fragment of the URL.
    pub(crate) parameter: &'static str,
    pub(crate) secret: &'a str,
    pub(crate) expires_at: Timestamp,
    /// Whether only the member that has issued the link knows it.
    pub(crate) is_local: bool,
}

impl<'a> Console<'a> {
    /// Checks that a browser can load the console.
    pub(crate) async fn of(client: &'a Client) -> anyhow::Result<Self> {
        let server: Server = client.get(paths::API).await?;
        if !server.supports("web_console") {
            bail!(ErrorWithHint {
                text: "The server has no web console (API extension \"web_console\")".to_owned(),
                hint: "Upgrade all members of its cluster.".to_owned(),
            });
        }

        // The server's error explains how to build the console.
        let page = client.raw(Method::GET, "/ui/", None).await?;
        if page.status == StatusCode::NOT_IMPLEMENTED {
            page.metadata::<IgnoredAny>()?;
        }

        let console = Self { client, server };
        console.address()?;
        Ok(console)
    }

    /// Prints a link, its expiry and the fingerprint that a browser will see.
    pub(crate) async fn print(self, ctx: &Context, link: Link<'_>) -> anyhow::Result<()> {
        let mut address = self.address()?;
        let front = self.client.front_certificate(&self.server);
        let mut fingerprint = front
            .map_or(self.server.environment.certificate_fingerprint, |front| front.to_string());
        // The domain may lead to any member.
        if !link.is_local
            && front.is_none()
            && let Ok(DomainCertificate { domain, certificate: Some(certificate), .. }) =
                self.client.get::<DomainCertificate>(paths::DOMAIN_CERTIFICATE).await
        {
            address.host = domain;
            fingerprint = certificate.fingerprint;
        }

        let secret = paths::escape(link.secret);
        ctx.ui.data(format_args!("https://{address}/ui/#{}={secret}\n", link.parameter))?;

        let end = clock::minute(link.expires_at);
        ctx.ui.remark(format_args!("The link works once, until {end}."))?;
        Ok(ctx.ui.remark(format_args!(
            "If the browser warns about the certificate, compare its SHA-256 fingerprint:\n{fingerprint}"
        ))?)
    }

    /// Returns the address of the member that has responded.
    fn address(&self) -> anyhow::Result<Address> {
        let address = self.client.public_address(&self.server).ok_or_else(|| ErrorWithHint {
            text: "The server does not listen on the network".to_owned(),
            hint: "Run \"lxc config set core.https_address=127.0.0.1:8443\" for a browser on this machine, \
                   or use \":8443\" for all addresses."
                .to_owned(),
        })?;
        Ok(address)
    }
}
