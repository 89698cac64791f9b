//! Extractors for the caller, body, path and query of a request.

use std::collections::HashMap;
use std::convert::Infallible;

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::Uri;
use axum::http::request::Parts;
use http_body_util::{BodyExt, Limited};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::access::{Caller, not_authorized};
use crate::error::{Error, Result};
use base::limits;

/// A JSON body. Unknown fields are ignored, as in Go. Data after the document is rejected.
pub struct Body<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for Body<T> {
    type Rejection = Error;

    async fn from_request(request: Request, _: &S) -> Result<Self> {
        parse(&bytes(request).await?).map(Self)
    }
}

/// Reads the whole body, with the limits [`limits::BODY_BYTES_MAX`] and [`limits::BODY_TIMEOUT`].
pub async fn bytes(request: Request) -> Result<Bytes> {
    let body = Limited::new(request.into_body(), limits::BODY_BYTES_MAX).collect();
    let arrived = timeout(limits::BODY_TIMEOUT, body).await;
    let arrived = arrived.map_err(|_| Error::invalid("The request body did not arrive in time"))?;
    Ok(arrived
        .map_err(|error| Error::invalid(format_args!("Bad request body: {error}")))?
        .to_bytes())
}

/// Parses a JSON object.
pub fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T> {
    let invalid = |reason: &dyn std::fmt::Display| {
        Error::invalid(format_args!("Invalid JSON in the request body: {reason}"))
    };
    // Clients written in Go send null for an empty object.
    let text = if text.trim_ascii() == b"null" { b"{}" } else { text };
    // Serde would accept an array as the fields of a struct in their order.
    if text.trim_ascii_start().starts_with(b"[") {
        return Err(invalid(&"expected an object, not an array"));
    }
    let mut deserializer = serde_json::Deserializer::from_slice(text);
    let value = serde_path_to_error::deserialize(&mut deserializer);
    let value = value.map_err(|error| invalid(&error))?;
    deserializer.end().map_err(|error| invalid(&error))?;
    Ok(value)
}

/// The query parameters. If a parameter is repeated, the first value counts.
#[derive(Clone, Debug, Default)]
pub struct Query(HashMap<String, String>);

impl Query {
    /// Returns the parameters of a URL. An invalid query has none.
    pub fn of(url: &Uri) -> Self {
        let pairs = axum::extract::Query::<Vec<(String, String)>>::try_from_uri(url);
        let mut first = HashMap::new();
        for (name, value) in pairs.map(|pairs| pairs.0).unwrap_or_default() {
            first.entry(name).or_insert(value);
        }
        Self(first)
    }

    /// Returns the value of a parameter, or `None` if it is missing or empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the value of a parameter, which may be empty, or `None` if it is missing.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the member that has to serve the request (`?target=`).
    pub fn target(&self) -> Option<&str> {
        self.get("target")
    }

    /// Returns the project (`?project=`), which is `default` if omitted.
    pub fn project(&self) -> &str {
        self.get("project").unwrap_or("default")
    }

    /// Returns the id of the object (`?id=`), which distinguishes it from earlier objects with the same name.
    ///
    /// # Errors
    /// Invalid if it is not a number.
    pub fn id(&self) -> Result<Option<i64>> {
        self.get("id").map(str::parse).transpose().map_err(Error::invalid)
    }

    /// Returns whether the client requests complete objects instead of their URLs.
    pub fn recursive(&self) -> bool {
        self.get("recursion").and_then(|depth| depth.parse::<u8>().ok()).unwrap_or(0) > 0
    }

    /// Returns whether a flag is set (`1` or `true`).
    pub fn is_set(&self, name: &str) -> bool {
        matches!(self.get(name), Some("1" | "true"))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Query {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.uri))
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self> {
        parts.extensions.get().cloned().ok_or_else(not_authorized)
    }
}

/// The parameters of the path, percent-decoded.
pub struct Path<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self> {
        let path = axum::extract::Path::from_request_parts(parts, state).await;
        path.map(|path| Self(path.0)).map_err(|rejection| Error::invalid(rejection.body_text()))
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Map, Value};

    use super::*;
    use crate::error::Kind;

    #[derive(Debug, Default, Deserialize)]
    #[serde(default)]
    struct ServerPut {
        config: Map<String, Value>,
        name: String,
    }

    #[test]
    fn errors_contain_the_field_and_the_position() {
        for (text, expected) in [
            (
                r#"{"config":["a"]}"#,
                "config: invalid type: sequence, expected a map at line 1 column 10",
            ),
            (
                r#"{"name":true}"#,
                "name: invalid type: boolean `true`, expected a string at line 1 column 12",
            ),
            ("[]", "expected an object, not an array"),
            ("", "EOF while parsing a value at line 1 column 0"),
            ("{}{}", "trailing characters at line 1 column 3"),
        ] {
            let error = parse::<ServerPut>(text.as_bytes()).unwrap_err();
            assert_eq!(error.kind, Kind::Invalid);
            let expected = format!("Invalid JSON in the request body: {expected}");
            assert_eq!(error.message, expected, "{text}");
        }
    }

    #[test]
    fn null_and_unknown_fields_are_accepted() {
        assert_eq!(parse::<ServerPut>(b" null\n").unwrap().name, "");
        assert_eq!(parse::<ServerPut>(b"{\"x\":1,\"name\":\"n\"} ").unwrap().name, "n");
    }
}
