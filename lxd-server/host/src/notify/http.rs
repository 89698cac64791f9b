//! Requests to the URL of a target. Errors contain neither its path nor the response, which may repeat the path.

use super::{Error, Receiver, invalid};
use crate::image::download::{parse_proxies, root_cause};
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, ClientBuilder, StatusCode, Url};
use shared_api::download::Proxies;

/// The statuses with which servers reject the size or the contents of a body.
const REJECTIONS: [StatusCode; 3] =
    [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];

pub(super) struct Request {
    pub url: Url,
    /// The body of a POST, or `None` for a GET.
    pub json: Option<String>,
}

pub(super) fn url(receiver: &Receiver) -> Result<Url, Error> {
    let url = Url::parse(receiver.get("url")).ok();
    let url = url.filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| invalid("url", "Expected a URL that begins with https:// or http://"))
}

pub(super) async fn send(
    receiver: &Receiver,
    Request { url, json }: Request,
    proxies: &Proxies,
) -> Result<(), Error> {
    let client = client(receiver, proxies)?;
    let mut request = match json {
        Some(body) => client.post(url).header(CONTENT_TYPE, "application/json").body(body),
        None => client.get(url),
    };
    if let Some(token) = receiver.optional("token") {
        request = request.bearer_auth(token);
    }
    if let Some(user) = receiver.optional("username") {
        request = request.basic_auth(user, receiver.optional("password"));
    }

    let status = request.send().await.map_err(|error| failure(receiver, error))?.status();
    if status.is_success() {
        return Ok(());
    }

    let reason = format!("{} has answered with {status}", receiver.destination());
    Err(if REJECTIONS.contains(&status) { Error::Rejected(reason) } else { Error::Failed(reason) })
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
