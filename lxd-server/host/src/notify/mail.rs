//! Sends a message through an SMTP server.

use super::{Error, Receiver, invalid, text};
use lettre::message::header::{ContentType, HeaderName, HeaderValue, To};
use lettre::message::{Mailbox, Mailboxes, SinglePart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{self, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use lettre::{AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use reqwest::Url;
use shared_api::config::{Effective, setting};
use shared_api::notifications::{HIDDEN, Message};

/// The replies with which servers reject the size or the contents of a mail.
const REJECTIONS: [u16; 3] = [550, 552, 554];

type Transport = AsyncSmtpTransport<Tokio1Executor>;

/// Checks the addresses and the server.
pub(super) fn check(receiver: &Receiver) -> Result<(), Error> {
    compose(receiver, &Message::default())?;
    transport(receiver).map(drop)
}

pub(super) async fn send(receiver: &Receiver, message: &Message) -> Result<(), Error> {
    let mail = compose(receiver, message)?;
    transport(receiver)?.send(mail).await.map(drop).map_err(|error| failure(receiver, &error))
}

fn compose(receiver: &Receiver, message: &Message) -> Result<lettre::Message, Error> {
    let no_address = |key| invalid(key, "Expected a mail address such as ops@example.com");
    let to: Mailboxes = receiver.get("to").parse().map_err(|_| no_address("to"))?;
    let from: Mailbox = match receiver.optional("from") {
        Some(from) => from.parse().map_err(|_| no_address("from"))?,
        None => to.iter().next().cloned().ok_or_else(|| no_address("to"))?,
    };

    // This header of RFC 3834 prevents automatic replies.
    let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
    lettre::Message::builder()
        .message_id(Some(format!("<{}@{}>", message.id, from.email.domain())))
        .date(message.date.into())
        .from(from)
        .mailbox(To::from(to))
        .subject(text::subject(message, receiver.label()))
        .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
        .singlepart(SinglePart::builder().header(ContentType::TEXT_PLAIN).body(text::body(message)))
        .map_err(|error| invalid("to", error))
}

fn transport(receiver: &Receiver) -> Result<Transport, Error> {
    let server = receiver.get("server");
    let url = Url::parse(&format!("smtp://{server}")).ok();
    let url = url.filter(|url| url.has_host() && !server.contains(['/', '@', '?', '#']));
    let url = url.ok_or_else(|| invalid("server", "Expected HOST, HOST:PORT or [IPV6]:PORT"))?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);

    let plain =
        Transport::builder_dangerous(host).hello_name(ClientId::Domain(crate::facts::name()));
    let mut builder =
        match Effective::notification(&receiver.config).text(setting::notification::TLS) {
            "none" => plain.port(SMTP_PORT),
            "implicit" => plain.port(SUBMISSIONS_PORT).tls(Tls::Wrapper(tls(receiver, host)?)),
            _ => plain.port(SUBMISSION_PORT).tls(Tls::Required(tls(receiver, host)?)),
        };

    if let Some(port) = url.port() {
        builder = builder.port(port);
    }
    if let Some(user) = receiver.optional("username") {
        builder = builder.credentials(Credentials::from((user, receiver.get("password"))));
    }
    Ok(builder.build())
}

fn tls(receiver: &Receiver, host: &str) -> Result<TlsParameters, Error> {
    let mut builder = TlsParameters::builder(host.to_owned());
    if let Some(pem) = receiver.optional("tls.ca") {
        let roots =
            Certificate::from_pem(pem.as_bytes()).map_err(|error| invalid("tls.ca", error))?;
        builder = builder.certificate_store(CertificateStore::None).add_root_certificate(roots);
    }
    builder.build().map_err(|error| failure(receiver, &error))
}

fn failure(receiver: &Receiver, error: &smtp::Error) -> Error {
    let mut reason = error.to_string();
    if let Some(password) = receiver.optional("password").filter(|_| error.status().is_some()) {
        // The reply of a server may quote its input.
        reason = reason.replace(password, HIDDEN);
    }

    let reason = format!("Mail server {}: {}", receiver.get("server"), text::line(&reason));
    match error.status() {
        Some(code) if REJECTIONS.contains(&code.into()) => Error::Rejected(reason),
        _ => Error::Failed(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::notifications::{Alert, Kind};

    #[test]
    fn names_cannot_add_headers_or_recipients() {
        let config = [("to".to_owned(), "Ops <ops@example.com>, b@example.com".to_owned())].into();
        let summary = "web\r\nBcc: c@example.com".to_owned();
        let alerts = vec![Alert { summary, ..Alert::default() }];
        let message = Message { id: "7".to_owned(), alerts, ..Message::default() };

        let mail = compose(&Receiver { kind: Kind::Smtp, config }, &message).unwrap();
        let text = String::from_utf8(mail.formatted()).unwrap();
        assert_eq!(mail.envelope().to().len(), 2);
        assert!(text.contains("Message-ID: <7@example.com>\r\n"), "{text}");
        assert!(text.contains("Subject: [lxd] web  Bcc: c@example.com\r\n"), "{text}");
        assert!(!text.contains("\nBcc"), "{text}");
    }
}
