//! Removes the secrets of a target from the response of a web server, which may quote the request.

use super::{Receiver, http};
use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::percent_decode_str;
use shared_api::notifications::HIDDEN;

/// The length from which a secret is also recognised inside of a word, as in `%2Fsecret`.
const DISTINCTIVE_BYTES_MIN: usize = 4;

/// Hides each secret. Servers escape punctuation in many ways, so the words of a secret are also hidden separately.
pub(super) fn hide(receiver: &Receiver, response: &str) -> String {
    let secrets = secrets(receiver);
    let distinctive = secrets.iter().filter(|secret| secret.len() >= DISTINCTIVE_BYTES_MIN);
    let response =
        distinctive.fold(response.to_owned(), |text, secret| text.replace(secret, HIDDEN));

    let parts = secrets.iter().flat_map(|secret| secret.split(is_separator));
    let parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
    let reveals = |word: &str, part: &str| {
        word == part || part.len() >= DISTINCTIVE_BYTES_MIN && word.contains(part)
    };

    let mut shown = String::new();
    for piece in response.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let is_secret = parts.iter().any(|part| reveals(word, part));
        shown.extend([if is_secret { HIDDEN } else { word }, &piece[word.len()..]]);
    }
    shown
}

/// Returns the secrets in the forms in which a server sees them.
fn secrets(receiver: &Receiver) -> Vec<String> {
    let basic = |user: &str, password: &str| BASE64_STANDARD.encode(format!("{user}:{password}"));
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();

    let mut secrets = vec![receiver.get("token").to_owned()];
    if let Some(password) = receiver.optional("password") {
        secrets.extend([password.to_owned(), basic(receiver.get("username"), password)]);
    }

    let headers = receiver.get("headers").lines().filter_map(|line| line.split_once(':'));
    secrets.extend(headers.map(|(_, value)| value.trim().to_owned()));

    if let Ok(url) = http::url(receiver) {
        let password = url.password().unwrap_or_default();
        for part in [url.path(), url.query().unwrap_or_default(), url.username(), password] {
            secrets.extend([part.to_owned(), decode(part)]);
        }
        secrets.push(basic(&decode(url.username()), &decode(password)));
    }
    secrets
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::notifications::Kind;

    #[test]
    fn quoted_secrets_are_hidden_in_any_escaping() {
        let config = [
            ("url", "https://chat.example.com/T01/s3cret?sig=ab%2Fcd"),
            ("headers", "X-Key: k3y"),
            ("username", "lxd"),
            ("password", "p$$w!"),
        ];
        let config = config.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let receiver = Receiver { kind: Kind::Webhook, config };

        for (response, shown) in [
            ("channel_is_archived", "channel_is_archived"),
            ("Cannot POST /T01/s3cret", "Cannot POST (hidden)"),
            (r"\/T01\/s3cret", r"\/(hidden)\/(hidden)"),
            ("%2Fs3cret ab/cd", "%(hidden) (hidden)/(hidden)"),
            ("k3y or p$$w!", "(hidden) or (hidden)"),
            ("Basic bHhkOnAkJHch", "Basic (hidden)"),
        ] {
            assert_eq!(hide(&receiver, response), shown);
        }
    }
}
