//! The names of routes, and their backends.

use std::fmt;
use std::str::FromStr;

use crate::config::{Invalid, acme, ingress};
use crate::ingress::Backend;
use crate::name::InstanceName;

const PATH_BYTES_MAX: usize = 255;
/// The characters of a path besides letters and digits.
const PATH_CHARS: &str = "-._~@:+=,";
/// The path at which a CA checks the control over a host name.
const CHALLENGES: &str = "/.well-known/acme-challenge/";

/// The name of a route: a host name or a wildcard in lower case, and an optional path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouteName {
    host: String,
    path: String,
}

impl RouteName {
    /// Parses a name as people type it, also as a URL, with capitals, or with a dot or slash at the end.
    pub fn from_input(text: &str) -> Result<Self, Invalid> {
        let text = text.trim();
        let is_web = |scheme: &str| ["http", "https"].contains(&&*scheme.to_ascii_lowercase());
        let url = text.split_once("://").filter(|(scheme, _)| is_web(scheme));

        let (host, path) = split_name(url.map_or(text, |(_, rest)| rest));
        let host = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
        format!("{host}{}", path.trim_end_matches('/')).parse()
    }

    /// Returns the host name, or the wildcard with its `*.`.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the path with its first slash and without a last one. It is empty for the whole host.
    pub fn path(&self) -> &str {
        &self.path
    }

    pub fn is_wildcard(&self) -> bool {
        self.host.starts_with("*.")
    }

    /// Returns whether the host is a domain or one of its subdomains.
    pub fn is_within(&self, domain: &str) -> bool {
        is_within(&self.host, domain)
    }
}

impl FromStr for RouteName {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let (host, path) = split_name(text);
        let checked = check_domain(host.strip_prefix("*.").unwrap_or(host)).and(check_path(path));
        checked.map_err(|why| Invalid::new(format_args!("Invalid route name {text:?}: {why}")))?;
        Ok(Self { host: host.to_owned(), path: path.to_owned() })
    }
}

impl fmt::Display for RouteName {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{}{}", self.host, self.path)
    }
}

impl FromStr for Backend {
    type Err = Invalid;

    /// Parses `INSTANCE:PORT`.
    fn from_str(text: &str) -> Result<Self, Invalid> {
        let invalid =
            |why: &dyn fmt::Display| Invalid::new(format_args!("Invalid backend {text:?}: {why}"));
        let missing = || invalid(&"Expected INSTANCE:PORT, such as wiki:80");

        let (instance, port) = text.split_once(':').ok_or_else(missing)?;
        let instance: InstanceName = instance.parse().map_err(|error| invalid(&error))?;
        let port = ingress::port(port).map_err(|error| invalid(&error))?;
        Ok(Self { instance: instance.into(), port })
    }
}

impl fmt::Display for Backend {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{}:{}", self.instance, self.port)
    }
}

/// Returns the host and the path in the name of a route.
pub fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find('/').unwrap_or(text.len()))
}

/// Returns whether a host name or a wildcard is a domain or one of its subdomains.
pub fn is_within(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Checks a DNS name in lower case.
pub(super) fn check_domain(name: &str) -> Result<(), String> {
    let is_number = |label: &str| label.parse::<u64>().is_ok();
    let reason = if name.contains('*') {
        "A wildcard can only be the first label of a route, as in *.example.com"
    } else if !name.is_ascii() {
        "Write an international name in its ASCII form, which begins with xn--"
    } else if name.contains(':') {
        "Expected a host name without a scheme or port"
    } else if name.rsplit('.').next().is_some_and(is_number) {
        "Expected a host name instead of an IP address"
    } else if acme::domain(name).is_err() {
        "Expected a host name, such as wiki.example.com"
    } else if name.contains(|char: char| char.is_ascii_uppercase()) {
        "The host name must be in lower case"
    } else {
        return Ok(());
    };
    Err(reason.to_owned())
}

fn check_path(path: &str) -> Result<(), String> {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || PATH_CHARS.contains(char);
    let segments = || path.split('/').skip(1);

    if path.len() > PATH_BYTES_MAX {
        return Err(format!("The path exceeds {PATH_BYTES_MAX} bytes"));
    }
    if !segments().all(|segment| segment.chars().all(is_allowed)) {
        return Err(format!("The path can only contain letters, digits and {PATH_CHARS:?}"));
    }
    if segments().any(|segment| ["", ".", ".."].contains(&segment)) {
        return Err("The path cannot end with a slash, or contain //, /./ or /../".to_owned());
    }
    if format!("{path}/").starts_with(CHALLENGES) {
        return Err("The ingress needs this path to order certificates".to_owned());
    }
    Ok(())
}
