//! The meaning of unsuccessful responses.

use host::https::root_cause;
use reqwest::header::RETRY_AFTER;
use reqwest::{Response, StatusCode};
use serde::Deserialize;

use super::{Credentials, header, read};
use crate::Error;
use crate::error::excerpt;

/// The body of an error. Other bodies are never quoted, because their server may not be a registry.
#[derive(Deserialize)]
struct Body {
    errors: Vec<Detail>,
}

#[derive(Deserialize)]
struct Detail {
    code: String,
    message: Option<String>,
}

/// Returns a successful response, and converts any other to an error.
pub(super) async fn check(
    response: Response,
    credentials: Option<&Credentials>,
) -> Result<Response, Error> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }

    let pause = header(&response, RETRY_AFTER.as_str()).and_then(|text| text.parse::<u32>().ok());
    let is_harmless = |text: &String| !credentials.is_some_and(|secret| secret.appear_in(text));
    let explanation = explanation(response).await.filter(is_harmless);

    let mut parts = vec![status.to_string()];
    parts.extend(explanation.map(|text| excerpt(&text)));
    parts.extend(pause.map(|seconds| format!("retry after {seconds} seconds")));
    let text = parts.join(": ");

    Err(match status {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => match credentials {
            Some(_) => Error::Denied(text),
            None => Error::NeedsCredentials(text),
        },
        StatusCode::NOT_FOUND => Error::NotFound(text),
        StatusCode::TOO_MANY_REQUESTS => Error::RateLimited(text),
        StatusCode::REQUEST_TIMEOUT => Error::Unavailable(text),
        _ if status.is_server_error() => Error::Unavailable(text),
        _ => Error::Unexpected(text),
    })
}

/// Returns the error for a body that has not arrived completely.
pub(super) fn interrupted(error: &reqwest::Error) -> Error {
    Error::Unavailable(root_cause(error))
}

async fn explanation(response: Response) -> Option<String> {
    let body: Body = serde_json::from_slice(&read(response, "error").await.ok()?).ok()?;
    let Detail { code, message } = body.errors.into_iter().next()?;
    Some(message.filter(|text| !text.is_empty()).unwrap_or(code))
}
