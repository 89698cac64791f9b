//! The dialogue with a mail server. The transport of lettre would not report which recipients were rejected.

use super::{Error, Receiver, invalid, text};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{
    AsyncSmtpConnection, Certificate, CertificateStore, Tls, TlsParameters,
};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, MailBodyParameter, MailParameter};
use lettre::transport::smtp::{self, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use reqwest::Url;
use shared_api::config::{Effective, setting};
use shared_api::notifications::HIDDEN;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

/// The replies with which servers reject the size or the contents of a mail.
const REJECTIONS: [u16; 3] = [550, 552, 554];
/// The time after which the next address of a server is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// The mail server of a target.
pub(super) struct Server<'a> {
    receiver: &'a Receiver,
    host: String,
    port: u16,
    tls: Tls,
}

impl<'a> Server<'a> {
    pub(super) fn of(receiver: &'a Receiver) -> Result<Self, Error> {
        let server = receiver.get("server");
        let url = Url::parse(&format!("smtp://{server}")).ok();
        let url = url.filter(|url| url.has_host() && !server.contains(['/', '@', '?', '#']));
        let url =
            url.ok_or_else(|| invalid("server", "Expected HOST, HOST:PORT or [IPV6]:PORT"))?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);

        let with = |port, tls| Self {
            receiver,
            host: host.to_owned(),
            port: url.port().unwrap_or(port),
            tls,
        };
        Ok(match Effective::notification(&receiver.config).text(setting::notification::TLS) {
            "none" => with(SMTP_PORT, Tls::None),
            "implicit" => with(SUBMISSIONS_PORT, Tls::Wrapper(tls(receiver, host)?)),
            _ => with(SUBMISSION_PORT, Tls::Required(tls(receiver, host)?)),
        })
    }

    /// Sends a mail to each recipient that the server accepts.
    pub(super) async fn send(&self, mail: &lettre::Message) -> Result<(), Error> {
        let addresses = tokio::net::lookup_host((self.host.as_str(), self.port)).await;
        let addresses =
            Vec::from_iter(addresses.map_err(|error| Error::Failed(self.describe(error)))?);
        let mut connection =
            self.connect(&addresses).await.map_err(|error| self.failure(&error))?;

        let result = self.transfer(&mut connection, mail).await;
        connection.abort().await;
        result
    }

    async fn connect(&self, addresses: &[SocketAddr]) -> Result<AsyncSmtpConnection, smtp::Error> {
        let name = own_name(addresses);
        let implicit = match &self.tls {
            Tls::Wrapper(parameters) => Some(parameters.clone()),
            _ => None,
        };
        let timeout = Some(CONNECT_TIMEOUT);
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(addresses, timeout, &name, implicit, None).await?;

        if let Tls::Required(parameters) = &self.tls {
            connection.starttls(parameters.clone(), &name).await?;
        }
        if let Some(user) = self.receiver.optional("username") {
            let credentials = Credentials::from((user, self.receiver.get("password")));
            connection.auth(DEFAULT_MECHANISMS, &credentials).await?;
        }
        Ok(connection)
    }

    async fn transfer(
        &self,
        connection: &mut AsyncSmtpConnection,
        mail: &lettre::Message,
    ) -> Result<(), Error> {
        let failed = |error| self.failure(&error);
        let envelope = mail.envelope();
        let contents = mail.formatted();

        // Everything but international addresses is encoded as ASCII.
        let options = match contents.is_ascii() {
            true => Vec::new(),
            false => vec![
                MailParameter::SmtpUtfEight,
                MailParameter::Body(MailBodyParameter::EightBitMime),
            ],
        };
        connection.command(Mail::new(envelope.from().cloned(), options)).await.map_err(failed)?;

        let mut rejections = Vec::new();
        for recipient in envelope.to() {
            match connection.command(Rcpt::new(recipient.clone(), Vec::new())).await {
                Ok(_) => {}
                Err(error) if error.status().is_none() => return Err(failed(error)),
                Err(error) => {
                    rejections.push(format!("{recipient} was rejected: {}", self.quote(&error)));
                }
            }
        }
        let reason = self.describe(rejections.join("; "));
        if rejections.len() == envelope.to().len() {
            return Err(Error::Failed(reason));
        }

        connection.command(Data).await.map_err(failed)?;
        connection.message(&contents).await.map_err(failed)?;
        match rejections.is_empty() {
            true => Ok(()),
            false => {
                Err(Error::Incomplete(format!("{reason}; the other recipients were accepted")))
            }
        }
    }

    fn failure(&self, error: &smtp::Error) -> Error {
        let reason = self.describe(self.quote(error));
        match error.status() {
            Some(code) if REJECTIONS.contains(&code.into()) => Error::rejected(reason),
            _ => Error::Failed(reason),
        }
    }

    /// Returns the text of an error without the password, which the reply of a server may repeat.
    fn quote(&self, error: &smtp::Error) -> String {
        match self.receiver.optional("password").filter(|_| error.status().is_some()) {
            Some(password) => error.to_string().replace(password, HIDDEN),
            None => error.to_string(),
        }
    }

    fn describe(&self, problem: impl Display) -> String {
        text::line(&format!("Mail server {}: {problem}", self.receiver.get("server")))
    }
}

fn tls(receiver: &Receiver, host: &str) -> Result<TlsParameters, Error> {
    let mut builder = TlsParameters::builder(host.to_owned());
    if let Some(pem) = receiver.optional("tls.ca") {
        let roots =
            Certificate::from_pem(pem.as_bytes()).map_err(|error| invalid("tls.ca", error))?;
        builder = builder.certificate_store(CertificateStore::None).add_root_certificate(roots);
    }
    builder.build().map_err(|error| Error::Failed(format!("Mail server {host}: {error}")))
}

/// Returns the argument of `EHLO`, for which RFC 5321 requires a fully qualified name or an address.
fn own_name(server: &[SocketAddr]) -> ClientId {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if name.contains('.') && !name.ends_with(".localdomain") {
        return ClientId::Domain(name);
    }

    match server.iter().find_map(source_address) {
        Some(IpAddr::V4(address)) => ClientId::Ipv4(address),
        Some(IpAddr::V6(address)) => ClientId::Ipv6(address),
        None => ClientId::default(),
    }
}

/// Returns the address from which this host reaches a server, without sending a packet.
fn source_address(server: &SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(server).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
