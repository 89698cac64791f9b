//! Requests to the URL of a target.

use super::{Error, Reason, Receiver, invalid, secrets, text};
use base::clock;
use base::limits::NOTIFICATION_RETRY_AFTER_MAX;
use host_system::https::{parse_proxies, root_cause};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::header::{
    CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER,
    TRANSFER_ENCODING,
};
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, ClientBuilder, Response, StatusCode, Url};
use shared_api::download::Proxies;
use std::time::Duration;
use tokio::time::timeout;

/// The statuses with which servers reject the size or the contents of a body.
const REJECTIONS: [StatusCode; 3] =
    [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];

/// The size of the largest response that is taken for the explanation of an error.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// The time after which an error is reported without its explanation.
const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(3);
const EXPLANATION_CHARS_MAX: usize = 300;

pub(super) struct Request {
    pub url: Url,
    /// The body of a POST, or `None` for a GET.
    pub body: Option<Body>,
}

#[derive(PartialEq, Eq)]
pub(super) enum Body {
    Json(String),
    Text(String),
}

pub(super) fn url(receiver: &Receiver) -> Result<Url, Error> {
    let url = Url::parse(receiver.get("url")).ok();
    let url = url.filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| invalid("url", "Expected a URL that begins with https:// or http://"))
}

/// Parses the key `headers`.
pub(super) fn headers(receiver: &Receiver) -> Result<HeaderMap, Error> {
    let malformed = || invalid("headers", "Expected lines of the form NAME: VALUE");
    let mut headers = HeaderMap::new();

    for line in receiver.get("headers").lines().filter(|line| !line.trim().is_empty()) {
        let (name, value) = line.split_once(':').ok_or_else(malformed)?;
        let name: HeaderName = name.trim().parse().map_err(|_| malformed())?;
        let value: HeaderValue = value.trim().parse().map_err(|_| malformed())?;
        if name == CONTENT_LENGTH || name == TRANSFER_ENCODING {
            return Err(invalid("headers", format_args!("The header {name} cannot be set")));
        }
        headers.try_append(name, value).map_err(|_| invalid("headers", "Too many headers"))?;
    }
    Ok(headers)
}

pub(super) async fn send(
    receiver: &Receiver,
    Request { url, body }: Request,
    proxies: &Proxies,
) -> Result<(), Error> {
    let client = client(receiver, proxies)?;
    let mut request = match body {
        Some(Body::Json(json)) => {
            client.post(url).header(CONTENT_TYPE, "application/json").body(json)
        }
        Some(Body::Text(text)) => {
            client.post(url).header(CONTENT_TYPE, "text/plain; charset=utf-8").body(text)
        }
        None => client.get(url),
    };
    if let Some(token) = receiver.optional("token") {
        request = request.bearer_auth(token);
    }
    if let Some(user) = receiver.optional("username") {
        request = request.basic_auth(user, receiver.optional("password"));
    }

    let request = request.headers(headers(receiver)?);
    let response = request.send().await.map_err(|error| failure(receiver, error))?;
    match response.status().is_success() {
        true => Ok(()),
        false => Err(error_of(receiver, response).await),
    }
}

/// Converts a response that is not a success.
async fn error_of(receiver: &Receiver, response: Response) -> Error {
    let status = response.status();
    let header = response.headers().get(RETRY_AFTER);
    let wait = header.and_then(|value| retry_after(value.to_str().ok()?, clock::now()));

    let explanation = timeout(EXPLANATION_TIMEOUT, explanation(receiver, response)).await;
    let reason = Reason {
        summary: format!("{} has answered with {status}", receiver.destination()),
        explanation: explanation.unwrap_or_default(),
    };

    match wait {
        _ if REJECTIONS.contains(&status) => Error::Rejected(reason),
        Some(wait) => Error::Throttled { reason, wait },
        None => Error::Failed(reason.to_string()),
    }
}

/// Parses the header `Retry-After`, which has seconds or a date.
fn retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    let seconds = match value.parse() {
        Ok(seconds) => seconds,
        Err(_) => {
            DateTimeParser::new().parse_timestamp(value).ok()?.duration_since(now).as_secs_f64()
        }
    };
    Some(Duration::try_from_secs_f64(seconds).ok()?.min(NOTIFICATION_RETRY_AFTER_MAX))
}

/// Returns the beginning of a response as one line without secrets, unless it is a web page.
async fn explanation(receiver: &Receiver, mut response: Response) -> Option<String> {
    // A secret that is cut off would not be recognised, so only complete bodies are used.
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.ok()? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > RESPONSE_BYTES_MAX {
            return None;
        }
    }

    let body = str::from_utf8(&bytes).ok()?.trim();
    if body.is_empty() || body.starts_with('<') {
        return None;
    }
    Some(text::line(&secrets::hide(receiver, body)).chars().take(EXPLANATION_CHARS_MAX).collect())
}

fn client(receiver: &Receiver, proxies: &Proxies) -> Result<Client, Error> {
    // A redirect can turn a POST into a GET, which would succeed without the message.
    let mut builder = Client::builder()
        .user_agent(concat!("lxd/", env!("CARGO_PKG_VERSION")))
        .redirect(Policy::none())
        .no_proxy();
    if let Some(pem) = receiver.optional("tls.ca") {
        let roots = Certificate::from_pem_bundle(pem.as_bytes());
        builder =
            builder.tls_certs_only(roots.map_err(|error| invalid("tls.ca", root_cause(&error)))?);
    }

    let proxies = parse_proxies(proxies).map_err(|error| Error::Failed(error.to_string()))?;
    let builder = proxies.into_iter().fold(builder, ClientBuilder::proxy);
    builder.build().map_err(|error| failure(receiver, error))
}

fn failure(receiver: &Receiver, error: reqwest::Error) -> Error {
    Error::Failed(format!("{}: {}", receiver.destination(), root_cause(&error.without_url())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_has_seconds_or_a_date() {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        for (value, milliseconds) in [
            ("30", Some(30_000)),
            ("1.5", Some(1500)),
            ("999999", Some(3_600_000)),
            ("Thu, 01 Jan 2026 00:02:00 GMT", Some(120_000)),
            ("Wed, 31 Dec 2025 00:00:00 GMT", None),
            ("-1", None),
            ("NaN", None),
            ("soon", None),
        ] {
            assert_eq!(retry_after(value, now), milliseconds.map(Duration::from_millis), "{value}");
        }
    }
}
