//! Errors of the host as errors of requests.

use lxd_member::error::{Error, Kind};

/// Converts an error of the host, with all causes in its text as in LXD. An error without a cause is a conflict with
/// the host's state, such as a device that is in use.
pub fn host_error(error: impl std::error::Error) -> Error {
    convert(&error)
}

fn convert(error: &dyn std::error::Error) -> Error {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    let kind = if error.source().is_some() { Kind::Internal } else { Kind::Invalid };
    Error::new(kind, text)
}
