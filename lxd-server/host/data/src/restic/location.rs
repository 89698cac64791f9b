//! The URLs of repositories. Errors never repeat them, because they may contain a password.

use std::net::Ipv6Addr;

use super::Error;

const KINDS: &str = "use an absolute directory, or begin with sftp:, s3: or rest:";
const CREDENTIALS: &str = "it must not contain credentials; pass them as keys instead";
const SFTP: &str = "use sftp:USER@HOST:/PATH or sftp://USER@HOST:PORT//PATH";
const S3: &str = "use s3:HOST/BUCKET/PATH or s3:https://HOST:PORT/BUCKET/PATH";
const REST: &str = "use rest:https://HOST:PORT/PATH";

/// The parts of a URL that the command line of restic depends on.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Location<'a> {
    Directory,
    Sftp { user: Option<&'a str>, server: Server<'a> },
    S3,
    Rest { scheme: &'a str, rest: &'a str },
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Server<'a> {
    /// A name or an address, without brackets.
    pub(super) host: &'a str,
    pub(super) port: Option<u16>,
}

/// Accepts an absolute directory and restic's URLs for SFTP, S3 and REST, without a password.
pub fn check_url(url: &str) -> Result<(), Error> {
    Location::parse(url).map(drop)
}

/// Returns whether the URL of a repository is a directory of the hosts.
pub fn is_directory(url: &str) -> bool {
    matches!(Location::parse(url), Ok(Location::Directory))
}

impl<'a> Location<'a> {
    pub(super) fn parse(url: &'a str) -> Result<Self, Error> {
        let parsed = match url.split_once(':') {
            _ if url.contains(char::is_control) => Err("it contains a control character"),
            _ if url.starts_with('/') => Ok(Self::Directory),
            Some(("sftp", rest)) => sftp(rest),
            Some(("s3" | "rest", rest)) if rest.contains('@') => Err(CREDENTIALS),
            Some(("s3", rest)) => s3(rest).ok_or(S3),
            Some(("rest", rest)) => rest_server(rest).ok_or(REST),
            _ => Err(KINDS),
        };
        parsed.map_err(Error::InvalidUrl)
    }
}

impl<'a> Server<'a> {
    /// Parses `HOST` or `HOST:PORT`, with an IPv6 address in brackets.
    fn parse(text: &'a str) -> Option<Self> {
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse().ok().filter(|port| *port != 0)?)),
            None => (text, None),
        };

        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) => address.parse::<Ipv6Addr>().is_ok().then_some(address),
            None => is_name(host).then_some(host),
        };
        Some(Self { host: host?, port })
    }
}

/// Parses the part of a URL after `sftp:`. The error is the advice for the user.
fn sftp(text: &str) -> Result<Location<'_>, &'static str> {
    let parts = text.strip_prefix("//").map_or(text.split_once(':'), |url| url.split_once('/'));
    let (authority, path) = parts.ok_or(SFTP)?;
    let (user, server) = authority.rsplit_once('@').unzip();

    // In the short form, a password would be taken for the beginning of the path.
    let hides_password = user.is_none() && path.contains('@') && !path.starts_with('/');
    if hides_password || user.is_some_and(|user| user.contains(':')) {
        return Err(CREDENTIALS);
    }
    if path.is_empty() || path.starts_with('~') {
        return Err(SFTP);
    }

    let server = Server::parse(server.unwrap_or(authority));
    let server = server.filter(|_| user.is_none_or(|user| user.split('@').all(is_name)));
    Ok(Location::Sftp { user, server: server.ok_or("its user, host or port is invalid")? })
}

fn s3(text: &str) -> Option<Location<'_>> {
    let rest = ["https://", "http://", "//"].iter().find_map(|start| text.strip_prefix(start));
    let bucket = http_path(rest.unwrap_or(text))?.split('/').next()?;
    is_name(bucket).then_some(Location::S3)
}

fn rest_server(text: &str) -> Option<Location<'_>> {
    let (scheme, rest) = text.split_once("://")?;
    http_path(rest)?;
    ["http", "https"].contains(&scheme).then_some(Location::Rest { scheme, rest })
}

/// Returns the part after a valid server and its slash.
fn http_path(text: &str) -> Option<&str> {
    let (server, path) = text.split_once('/').unwrap_or((text, ""));
    Server::parse(server).filter(|_| !path.contains(['?', '#', ' '])).map(|_| path)
}

/// Returns whether a text is safe as a word in the command line of ssh.
fn is_name(text: &str) -> bool {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "._-".contains(char);
    !text.is_empty() && !text.starts_with('-') && text.chars().all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_urls_are_accepted() {
        for url in [
            "/srv/my backups",
            "s3:s3.example.com/bucket",
            "s3:http://[::1]:9000/bucket/lxd",
            "rest:https://example.com",
            "rest:http://10.0.0.1:8000/lxd/",
        ] {
            assert_eq!(check_url(url), Ok(()), "{url}");
        }
        for (url, user, host, port) in [
            ("sftp:backup@host:/lxd", Some("backup"), "host", None),
            ("sftp:alias:lxd", None, "alias", None),
            ("sftp:me@example.com@host:/a@b", Some("me@example.com"), "host", None),
            ("sftp://backup@[::1]:2222//lxd", Some("backup"), "::1", Some(2222)),
        ] {
            let server = Server { host, port };
            assert_eq!(Location::parse(url), Ok(Location::Sftp { user, server }));
        }
    }

    #[test]
    fn passwords_options_and_other_backends_are_rejected() {
        let urls = "relative local:/srv rclone:remote:lxd /srv\nx sftp:host sftp:host: sftp:host:~/lxd \
            sftp:-oProxyCommand=x:/lxd sftp:-l@host:/lxd sftp:a'b@host:/lxd sftp:a,b:/lxd sftp:@host:/lxd \
            sftp://host:0//lxd sftp://host:port//lxd sftp://[x]//lxd sftp://me:secret@host//lxd \
            sftp:me:secret@host:/lxd s3:host s3:https://host/ s3:https://me:secret@host/bucket \
            rest:host/lxd rest:ftp://host/ rest:https://me:secret@host/ rest:https://host/?secret ";
        for url in urls.split(' ') {
            let error = check_url(url).expect_err(url);
            assert!(matches!(error, Error::InvalidUrl(_)) && !error.to_string().contains("secret"));
        }
    }
}
