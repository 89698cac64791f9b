//! A request and its redirects.
//!
//! reqwest only compares a redirect with the previous one, so it would send credentials again after two redirects
//! within a mirror.

use host::image::download::Client;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue, LOCATION};
use reqwest::{Method, Response, Url};

use super::header;
use crate::Error;

const REDIRECTS_MAX: usize = 10;

/// A request to a registry or to its server of tokens.
#[derive(Clone)]
pub(super) struct Request {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    /// Whether a redirect may lead from HTTPS to HTTP, because a digest protects the data.
    pub(super) may_leave_tls: bool,
}

/// The value of `Authorization` for the scheme, host and port of one URL.
#[derive(Clone)]
pub(super) struct Authorization {
    server: Url,
    value: HeaderValue,
}

impl Request {
    pub(super) fn get(url: Url) -> Self {
        Self { method: Method::GET, url, headers: HeaderMap::new(), may_leave_tls: false }
    }

    /// Adds a header whose value is printable ASCII.
    pub(super) fn with(mut self, name: HeaderName, value: &str) -> Self {
        self.headers.insert(name, value.parse().expect("the value is printable"));
        self
    }

    /// Returns the first response that is not a redirect.
    pub(super) async fn send(
        &self,
        client: &Client,
        authorizations: &[Authorization],
    ) -> Result<Response, Error> {
        let mut url = self.url.clone();
        for _ in 0..=REDIRECTS_MAX {
            let mut request = client.referral(self.method.clone(), &url)?;
            if let Some(found) =
                authorizations.iter().find(|authorization| authorization.applies_to(&url))
            {
                request = request.header(AUTHORIZATION, &found.value);
            }

            let response = request.headers(self.headers.clone()).send().await;
            let response = response.map_err(|error| {
                Error::Unavailable(client.failed(url.as_str(), &error).to_string())
            })?;
            match header(&response, LOCATION.as_str()) {
                Some(location) if response.status().is_redirection() => {
                    url = self.redirect(&url, location)?;
                }
                _ => return Ok(response),
            }
        }
        Err(Error::Unexpected(format!("more than {REDIRECTS_MAX} redirects")))
    }

    fn redirect(&self, from: &Url, location: &str) -> Result<Url, Error> {
        let to = from.join(location).ok().filter(|to| ["http", "https"].contains(&to.scheme()));
        let to = to.ok_or_else(|| Error::Unexpected("a redirect has an invalid URL".to_owned()))?;

        if leaves_tls(from, &to) && !self.may_leave_tls {
            return Err(Error::Unexpected("a redirect leads from HTTPS to HTTP".to_owned()));
        }
        Ok(to)
    }
}

impl Authorization {
    pub(super) fn new(server: &Url, value: &str) -> Result<Self, Error> {
        let mut value = HeaderValue::from_str(value)
            .map_err(|_| Error::Unexpected("the token has invalid characters".to_owned()))?;

        value.set_sensitive(true);
        Ok(Self { server: server.clone(), value })
    }

    pub(super) fn applies_to(&self, url: &Url) -> bool {
        self.server.origin() == url.origin()
    }
}

pub(super) fn leaves_tls(from: &Url, to: &Url) -> bool {
    from.scheme() == "https" && to.scheme() != "https"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blobs_are_redirected_from_https_to_http() {
        let from = Url::parse("https://registry.test/v2/").unwrap();
        let manifest = Request::get(from.clone());
        let blob = Request { may_leave_tls: true, ..manifest.clone() };

        assert_eq!(manifest.redirect(&from, "/a").unwrap().as_str(), "https://registry.test/a");
        let error = manifest.redirect(&from, "http://registry.test/a").unwrap_err();
        assert!(error.to_string().ends_with("from HTTPS to HTTP"), "{error}");
        blob.redirect(&from, "http://mirror.test/a").unwrap();
        let error = blob.redirect(&from, "file:///a").unwrap_err();
        assert!(error.to_string().ends_with("has an invalid URL"), "{error}");
    }
}
