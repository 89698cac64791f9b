//! Stale reads. With `Cache-Control: max-stale` (RFC 9111) or `?max-stale`, a GET request is answered from this
//! member's database replica if the cluster cannot confirm the current state.

use std::time::Duration;

use axum::extract::Request;
use axum::http::header::{AGE, CACHE_CONTROL, WARNING};
use axum::http::{HeaderMap, HeaderValue, Method};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::extract::Query;
use lxd_member::db::staleness::{self, Stale};
use lxd_member::error::{Error, Result};

/// The name of the directive and of the query parameter.
const MAX_STALE: &str = "max-stale";

/// An extension of requests that accept stale data.
#[derive(Clone)]
pub(crate) struct AcceptsStale;

/// Middleware: allows stale reads if the request accepts them, and marks responses with stale data.
///
/// Such a response has a `Warning: 110` header with the reason, and an `Age` header with the age of its data in seconds
/// if it is known.
pub(crate) async fn allow(mut request: Request, next: Next) -> Response {
    if request.method() != Method::GET {
        return next.run(request).await;
    }
    let age_max = match max_stale(&Query::of(request.uri()), request.headers()) {
        Ok(age_max) => age_max,
        Err(error) => return error.into_response(),
    };
    let Some(age_max) = age_max else { return next.run(request).await };
    request.extensions_mut().insert(AcceptsStale);
    let (mut response, stale) = staleness::allow(age_max, next.run(request)).await;
    if let Some(stale) = stale {
        mark(response.headers_mut(), &stale);
    }
    response
}

/// Returns the maximum age of the data that the request accepts, or `None` if it requires current data. The age is
/// unlimited if no number of seconds is given.
fn max_stale(query: &Query, headers: &HeaderMap) -> Result<Option<Duration>> {
    if let Some(seconds) = query.value(MAX_STALE) {
        let invalid = || Error::invalid(format_args!("Invalid max-stale \"{seconds}\""));
        return limit(seconds).map(Some).ok_or_else(invalid);
    }
    let values = headers.get_all(CACHE_CONTROL).iter().filter_map(|value| value.to_str().ok());
    let mut directives = values.flat_map(|value| value.split(',')).map(|directive| {
        let (name, seconds) = directive.split_once('=').unwrap_or((directive, ""));
        (name.trim(), seconds.trim().trim_matches('"'))
    });
    let found = directives.find(|(name, _)| name.eq_ignore_ascii_case(MAX_STALE));
    // An invalid header is ignored.
    Ok(found.and_then(|(_, seconds)| limit(seconds)))
}

fn limit(seconds: &str) -> Option<Duration> {
    match seconds {
        "" => Some(Duration::MAX),
        _ => seconds.parse().ok().map(Duration::from_secs),
    }
}

fn mark(headers: &mut HeaderMap, stale: &Stale) {
    let text: String = stale.reason.chars().filter(|char| matches!(char, ' '..='~')).collect();
    let text = text.replace('\\', "").replace('"', "\\\"");
    if let Ok(warning) = HeaderValue::try_from(format!("110 lxd \"{text}\"")) {
        headers.insert(WARNING, warning);
    }
    if let Some(age) = stale.age {
        headers.insert(AGE, HeaderValue::from(age.as_secs()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn age_max(url: &str, header: Option<&str>) -> Result<Option<Duration>, String> {
        let mut request = axum::http::Request::get(url);
        if let Some(header) = header {
            request = request.header("Cache-Control", header);
        }
        let request = request.body(()).unwrap();
        max_stale(&Query::of(request.uri()), request.headers()).map_err(|error| error.message)
    }

    #[test]
    fn header_and_parameter_set_the_maximum_age() {
        let seconds = |seconds| Ok(Some(Duration::from_secs(seconds)));
        for (url, header, expected) in [
            ("/1.0/profiles", None, Ok(None)),
            ("/1.0/profiles?max-stale", None, Ok(Some(Duration::MAX))),
            ("/1.0/profiles?recursion=1&max-stale=", None, Ok(Some(Duration::MAX))),
            ("/1.0/profiles?max-stale=60", Some("max-stale=5"), seconds(60)),
            ("/1.0/profiles?max-stale=ever", None, Err("Invalid max-stale \"ever\"".to_owned())),
            ("/1.0/profiles", Some("max-stale"), Ok(Some(Duration::MAX))),
            ("/1.0/profiles", Some("no-transform, Max-Stale = \"7\""), seconds(7)),
            ("/1.0/profiles", Some("max-age=7"), Ok(None)),
            ("/1.0/profiles", Some("max-stale=soon"), Ok(None)),
        ] {
            assert_eq!(age_max(url, header), expected, "{url} {header:?}");
        }
    }

    #[test]
    fn stale_responses_contain_their_age_and_the_reason() {
        let mut headers = HeaderMap::new();
        let reason = "see \"lxc cluster list\"\n\\".to_owned();
        mark(&mut headers, &Stale { age: Some(Duration::from_millis(12_900)), reason });
        assert_eq!(headers["age"], "12");
        assert_eq!(headers["warning"], "110 lxd \"see \\\"lxc cluster list\\\"\"");
    }
}
