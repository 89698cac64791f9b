//! The keys of the routes of an ingress.

mod access;
pub mod delegation;
mod names;
#[cfg(test)]
mod tests;

pub use access::{AccessService, User, check_hash, users};
pub use names::{RouteName, is_within, split_name};

use std::collections::BTreeSet;

use ipnet::IpNet;

use super::check::{Checked, any, ensure, list};
use super::device::get;
use super::ingress::{check_subnets, items, subnets};
use super::keys::Type::{Boolean, OneOf, Text};
use super::keys::{Key, Secrecy, check_options, key, row};
use super::setting::route::{BACKEND_PROTOCOL, PATH_STRIP, TLS, TLS_REDIRECT};
use super::{Effective, Invalid, Map};
use crate::ingress::Backend;

pub const ACCESS_SERVICE: &str = "access.service";
pub const ACCESS_SERVICE_HEADERS: &str = "access.service.headers";
pub const ACCESS_SOURCES: &str = "access.sources";
/// The users with the hashes of their passwords. Only callers who may edit the route see them.
pub const ACCESS_USERS: &str = "access.users";
/// The beginnings of the keys that set a header.
pub const REQUEST_HEADERS: &str = "headers.request.";
pub const RESPONSE_HEADERS: &str = "headers.response.";

pub const BACKENDS_MAX: usize = 64;
/// The limits for the headers that a route sets in one direction. They have to fit into the proxy's buffer.
const HEADERS_MAX: usize = 32;
const HEADERS_BYTES_MAX: usize = 4096;
const HEADER_NAME_BYTES_MAX: usize = 64;
/// The headers that delimit messages and manage connections.
const FRAMING: [&str; 6] =
    ["connection", "content-length", "keep-alive", "te", "transfer-encoding", "upgrade"];

pub const KEYS: &[Key] = &[
    key(ACCESS_SERVICE, Text(service), "", "URL of an instance that approves each request"),
    key(ACCESS_SERVICE_HEADERS, Text(header_names), "", "Headers to copy from its approval"),
    key(ACCESS_SOURCES, Text(check_subnets), "", "Subnets of the clients, instead of all"),
    key(ACCESS_USERS, Text(|value| users(value).map(drop)), "", "Lines of NAME:HASH (secret)")
        .hides(Secrecy::Value),
    row(BACKEND_PROTOCOL, OneOf(&["http", "https", "h2c"]), "Protocol of the backends"),
    key("headers.request.*", Text(header_value), "", "Header to set in requests"),
    key("headers.response.*", Text(header_value), "", "Header to set in responses"),
    row(PATH_STRIP, Boolean, "Whether to remove the route's path from requests"),
    row(TLS, OneOf(&["terminate", "passthrough", "off"]), "Handling of TLS"),
    row(TLS_REDIRECT, Boolean, "Whether HTTP redirects to HTTPS"),
    key("user.*", Text(any), "", "Free text"),
];

/// The handling of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tls {
    /// The ingress has the certificate.
    Terminate,
    /// The backends have the certificate, and get the connection unchanged.
    Passthrough,
    /// The route only has HTTP.
    Off,
}

/// The protocol between the ingress and the backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Http,
    /// HTTP in TLS, without verification of the backend's certificate.
    Https,
    /// HTTP/2 without TLS.
    H2c,
}

/// A header that a route sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub name: String,
    pub value: String,
}

/// The keys of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub tls: Tls,
    /// Whether HTTP redirects to HTTPS. It is false without TLS.
    pub redirects: bool,
    pub protocol: Protocol,
    pub strips_path: bool,
    /// Empty for all clients.
    pub sources: Vec<IpNet>,
    /// Empty if the route needs no password.
    pub users: Vec<User>,
    pub service: Option<AccessService>,
    pub service_headers: Vec<String>,
    pub request_headers: Vec<Header>,
    pub response_headers: Vec<Header>,
}

impl Tls {
    pub fn of(config: &Map) -> Self {
        match Effective::route(config).text(TLS) {
            "passthrough" => Self::Passthrough,
            "off" => Self::Off,
            _ => Self::Terminate,
        }
    }
}

impl Settings {
    /// Checks and reads a configuration. A route with an error must not be served, because the key may be an access rule.
    pub fn of(config: &Map) -> Result<Self, Invalid> {
        check_options(&[KEYS], config)?;

        let effective = Effective::route(config);
        let tls = Tls::of(config);
        let service_headers = items(effective.get(ACCESS_SERVICE_HEADERS));
        Ok(Self {
            tls,
            redirects: tls != Tls::Off && effective.is_on(TLS_REDIRECT),
            protocol: match effective.text(BACKEND_PROTOCOL) {
                "https" => Protocol::Https,
                "h2c" => Protocol::H2c,
                _ => Protocol::Http,
            },
            strips_path: effective.is_on(PATH_STRIP),
            sources: subnets(effective.get(ACCESS_SOURCES)).map_err(Invalid::new)?,
            users: users(effective.get(ACCESS_USERS)).map_err(Invalid::new)?,
            service: get(config, ACCESS_SERVICE).map(str::parse).transpose()?,
            service_headers: service_headers.map(str::to_owned).collect(),
            request_headers: headers(config, REQUEST_HEADERS)?,
            response_headers: headers(config, RESPONSE_HEADERS)?,
        })
    }

    /// Returns a key that only works if the ingress can read the requests.
    fn key_for_http(&self) -> Option<&'static str> {
        let keys = [
            (ACCESS_USERS, !self.users.is_empty()),
            (ACCESS_SERVICE, self.service.is_some()),
            (BACKEND_PROTOCOL.name, self.protocol != Protocol::Http),
            ("headers.request.*", !self.request_headers.is_empty()),
            ("headers.response.*", !self.response_headers.is_empty()),
        ];
        keys.into_iter().find_map(|(key, is_set)| is_set.then_some(key))
    }
}

/// Checks the keys of a route, and returns its settings. Errors contain no secrets.
pub fn validate(name: &RouteName, config: &Map) -> Result<Settings, Invalid> {
    let settings = Settings::of(config)?;

    if settings.tls == Tls::Passthrough {
        let why = "because the ingress cannot read the requests";
        if !name.path().is_empty() {
            return Err(Invalid::new(format_args!("tls=passthrough allows no path, {why}")));
        }
        if let Some(key) = settings.key_for_http() {
            return Err(Invalid::new(format_args!("tls=passthrough excludes {key:?}, {why}")));
        }
    }
    if settings.strips_path && name.path().is_empty() {
        return Err(Invalid::new("Option \"path.strip\" requires a route with a path"));
    }
    if settings.service.is_none() && !settings.service_headers.is_empty() {
        return Err(Invalid::new("Option \"access.service.headers\" requires \"access.service\""));
    }
    Ok(settings)
}

/// Returns whether only callers who may change a route see the value of a key. Headers for backends often contain tokens.
pub fn is_secret(name: &str) -> bool {
    name == ACCESS_USERS || name.starts_with(REQUEST_HEADERS)
}

/// Checks the backends that a request gives a route.
pub fn check_backends(backends: &[Backend]) -> Result<(), Invalid> {
    if !(1..=BACKENDS_MAX).contains(&backends.len()) {
        return Err(Invalid::new(format_args!("A route needs 1 to {BACKENDS_MAX} backends")));
    }

    let mut seen = BTreeSet::new();
    for backend in backends {
        backend.to_string().parse::<Backend>()?;
        if !seen.insert(backend) {
            return Err(Invalid::new(format_args!("Backend \"{backend}\" appears twice")));
        }
    }
    Ok(())
}

fn headers(config: &Map, prefix: &str) -> Result<Vec<Header>, Invalid> {
    let mut all: Vec<Header> = Vec::new();
    for (key, value) in config.iter().filter(|(_, value)| !value.is_empty()) {
        let Some(name) = key.strip_prefix(prefix) else { continue };
        let is_new = !all.iter().any(|other| other.name.eq_ignore_ascii_case(name));

        header_name(name)
            .and(ensure(is_new, || "The header appears twice".to_owned()))
            .map_err(|why| Invalid::new(format_args!("Invalid option {key:?}: {why}")))?;
        all.push(Header { name: name.to_owned(), value: value.clone() });
    }

    let bytes: usize = all.iter().map(|header| header.name.len() + header.value.len()).sum();
    if all.len() > HEADERS_MAX || bytes > HEADERS_BYTES_MAX {
        return Err(Invalid::new(format_args!(
            "The options \"{prefix}*\" exceed {HEADERS_MAX} headers or {HEADERS_BYTES_MAX} bytes"
        )));
    }
    Ok(all)
}

fn service(value: &str) -> Checked {
    value.parse::<AccessService>().map(drop).map_err(|error| error.to_string())
}

fn header_names(value: &str) -> Checked {
    ensure(items(value).count() <= HEADERS_MAX, || format!("More than {HEADERS_MAX} headers"))?;
    list(value, header_name)
}

/// Checks that a route may set a header with this name.
pub fn header_name(name: &str) -> Result<(), String> {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-_".contains(char);
    ensure(
        (1..=HEADER_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed),
        || format!("A header's name has 1 to {HEADER_NAME_BYTES_MAX} letters, digits and \"-_\""),
    )?;
    ensure(!name.starts_with('-'), || "A header's name cannot begin with \"-\"".to_owned())?;
    ensure(!FRAMING.contains(&&*name.to_ascii_lowercase()), || {
        "The ingress manages this header".to_owned()
    })
}

fn header_value(value: &str) -> Checked {
    ensure(value.chars().all(|char| char.is_ascii_graphic() || char == ' '), || {
        "Value must be one line of ASCII text".to_owned()
    })
}
