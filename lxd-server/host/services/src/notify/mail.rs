//! Composes the mail for a message.

use super::smtp::Server;
use super::{Error, Receiver, invalid, text};
use lettre::message::header::{ContentType, HeaderName, HeaderValue, To};
use lettre::message::{Mailbox, Mailboxes, SinglePart};
use shared_api::notifications::Message;

/// Checks the addresses and the server.
pub(super) fn check(receiver: &Receiver) -> Result<(), Error> {
    compose(receiver, &Message::default())?;
    Server::of(receiver).map(drop)
}

pub(super) async fn send(receiver: &Receiver, message: &Message) -> Result<(), Error> {
    let mail = compose(receiver, message)?;
    Server::of(receiver)?.send(&mail).await
}

fn compose(receiver: &Receiver, message: &Message) -> Result<lettre::Message, Error> {
    let no_address = |key| invalid(key, "Expected a mail address such as ops@example.com");
    let to: Mailboxes = receiver.get("to").parse().map_err(|_| no_address("to"))?;

    // Providers only let users send from their own addresses.
    let user = receiver.get("username").parse().ok();
    let from: Mailbox = match receiver.optional("from") {
        Some(from) => from.parse().map_err(|_| no_address("from"))?,
        None => user.or_else(|| to.iter().next().cloned()).ok_or_else(|| no_address("to"))?,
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
