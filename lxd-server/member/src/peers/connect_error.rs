//! Connection errors, in words for users.

use crate::error::{Error, Kind};
use std::error::Error as StdError;
use std::io::{self, ErrorKind};

/// The reason why a request got no valid response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// The request timed out.
    #[error("it does not respond in time")]
    Late,
    /// The connection was refused.
    #[error("nothing listens there")]
    Refused,
    /// The connection broke while the request was sent or answered.
    #[error("the connection was lost")]
    Lost,
    /// The address is unreachable.
    #[error("there is no route to it")]
    NoRoute,
    /// The host name could not be resolved.
    #[error("its name cannot be resolved")]
    UnresolvedName,
    /// The server has another certificate, so it is a different one.
    #[error("it presents an unexpected certificate")]
    WrongCertificate,
    /// The response cannot be parsed.
    #[error("its response is malformed")]
    Malformed,
}

impl ConnectError {
    /// Classifies the error of a request.
    pub(super) fn of(error: &reqwest::Error) -> Self {
        if error.is_timeout() {
            return Self::Late;
        }
        let mut cause: Option<&(dyn StdError + 'static)> = Some(error);
        while let Some(error) = cause {
            if let Some(error) = error.downcast_ref::<io::Error>() {
                return Self::of_io(error);
            }
            cause = error.source();
        }
        if error.is_decode() { Self::Malformed } else { Self::Lost }
    }

    fn of_io(error: &io::Error) -> Self {
        if let Some(inner) = error.get_ref() {
            if let Some(rustls::Error::InvalidCertificate(_)) = inner.downcast_ref() {
                return Self::WrongCertificate;
            }
            // The HTTP client wraps errors that the TLS library has already wrapped.
            if let Some(inner) = inner.downcast_ref() {
                return Self::of_io(inner);
            }
        }
        match error.kind() {
            // The standard library has no error kind for this case, only this text.
            _ if error.to_string().starts_with("failed to lookup address") => Self::UnresolvedName,
            ErrorKind::ConnectionRefused => Self::Refused,
            ErrorKind::TimedOut => Self::Late,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Self::NoRoute,
            _ => Self::Lost,
        }
    }

    /// Converts it to an error for users.
    pub fn at(self, address: &str) -> Error {
        let text = format!("The server at {address} cannot be reached: {self}");
        Error::new(Kind::Unreachable, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn io_errors_are_classified() {
        let wrong_certificate = rustls::CertificateError::ApplicationVerificationFailure;
        let wrong_certificate = io::Error::other(rustls::Error::from(wrong_certificate));
        for (error, expected) in [
            (ErrorKind::ConnectionRefused.into(), ConnectError::Refused),
            (ErrorKind::ConnectionReset.into(), ConnectError::Lost),
            (ErrorKind::UnexpectedEof.into(), ConnectError::Lost),
            (ErrorKind::HostUnreachable.into(), ConnectError::NoRoute),
            (ErrorKind::TimedOut.into(), ConnectError::Late),
            (wrong_certificate, ConnectError::WrongCertificate),
        ] {
            assert_eq!(ConnectError::of_io(&error), expected, "{error}");
        }
        let error = ConnectError::Refused.at("10.0.0.2:8443");
        let text = "The server at 10.0.0.2:8443 cannot be reached: nothing listens there";
        assert_eq!((error.kind, error.message.as_str()), (Kind::Unreachable, text));
    }

    #[tokio::test]
    async fn errors_wrapped_by_the_http_client_are_classified() {
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
        // Invalid names fail without a DNS query.
        let error = client.get(format!("http://{}", "x".repeat(64))).send().await.unwrap_err();
        assert_eq!(ConnectError::of(&error), ConnectError::UnresolvedName);
        // Connections to a port that was just closed are refused.
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let error = client.get(format!("http://{address}")).send().await.unwrap_err();
        assert_eq!(ConnectError::of(&error), ConnectError::Refused);
    }
}
