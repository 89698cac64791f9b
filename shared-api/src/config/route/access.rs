//! The users and the service that decide who may use a route.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::config::Invalid;
use crate::config::check::ensure;
use crate::config::ingress::port;
use crate::name::{InstanceName, ProjectName};

const USERS_MAX: usize = 100;
const USER_BYTES_MAX: usize = 64;
const HASH_BYTES_MAX: usize = 128;
const PATH_BYTES_MAX: usize = 512;
/// The highest costs of hashes. The proxy computes one for each request, while the requests of all routes wait.
const BCRYPT_COST_MAX: u32 = 10;
const SHA_ROUNDS_MAX: u32 = 50_000;

/// A user with the hash of a password, as htpasswd or crypt(3) writes it.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    pub name: String,
    pub hash: String,
}

/// The URL of an instance that approves each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessService {
    pub instance: String,
    /// The instance's project, if the URL names one. The default is that of the route.
    pub project: Option<String>,
    pub port: u16,
    /// The path with its first slash, and the query.
    pub path: String,
}

impl User {
    /// Returns an estimate of the time that a present CPU needs to compute the hash.
    pub fn work(&self) -> Duration {
        const BCRYPT_ROUND: Duration = Duration::from_micros(60);
        const SHA_ROUND: Duration = Duration::from_nanos(600);
        const SHA_ROUNDS: u32 = 5000;

        match self.hash.split('$').collect::<Vec<_>>()[..] {
            ["", "2a" | "2b" | "2y", cost, _] => {
                BCRYPT_ROUND * 2_u32.saturating_pow(cost.parse().unwrap_or(BCRYPT_COST_MAX))
            }
            ["", "5" | "6", rounds, ..] => {
                let rounds = rounds.strip_prefix("rounds=").and_then(|count| count.parse().ok());
                SHA_ROUND * rounds.unwrap_or(SHA_ROUNDS)
            }
            _ => SHA_ROUND * 1000,
        }
    }
}

impl fmt::Debug for User {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.debug_struct("User").field("name", &self.name).finish_non_exhaustive()
    }
}

impl AccessService {
    /// The text that replaces the name of a deleted instance. It makes the key invalid, which closes the route.
    pub const DELETED: &str = "(deleted)";
}

impl FromStr for AccessService {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let invalid = || Invalid::new("Expected a URL of the form http://INSTANCE:PORT/PATH");
        let rest = text.strip_prefix("http://").ok_or_else(invalid)?;
        let (server, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, number) = server.split_once(':').unwrap_or((server, "80"));
        let (instance, project) = host.split_once('.').map_or((host, None), |(a, b)| (a, Some(b)));
        if instance == Self::DELETED {
            return Err(Invalid::new("Its instance was deleted or has left the project"));
        }

        let is_allowed =
            |char: char| char.is_ascii_alphanumeric() || "-._~@:+=,/?&%".contains(char);
        let is_valid = instance.parse::<InstanceName>().is_ok()
            && project.is_none_or(|name| name.parse::<ProjectName>().is_ok())
            && !server.contains('@')
            && path.len() <= PATH_BYTES_MAX
            && path.chars().all(is_allowed);
        if !is_valid {
            return Err(invalid());
        }

        Ok(Self {
            instance: instance.to_owned(),
            project: project.map(str::to_owned),
            port: port(number).map_err(Invalid::new)?,
            path: format!("/{path}"),
        })
    }
}

impl fmt::Display for AccessService {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        let project = self.project.as_ref().map(|name| format!(".{name}")).unwrap_or_default();
        write!(formatter, "http://{}{project}:{}{}", self.instance, self.port, self.path)
    }
}

/// Parses entries of the form `NAME:HASH`, separated by line breaks or commas. Only an empty text has an empty result, and
/// errors contain no part of the text.
pub fn users(text: &str) -> Result<Vec<User>, String> {
    let entries = text.split([',', '\n']).map(str::trim).filter(|entry| !entry.is_empty());
    let parse = |(entry, number)| user(entry).map_err(|why| format!("Entry {number}: {why}"));
    let all = entries.zip(1_usize..).map(parse).collect::<Result<Vec<_>, _>>()?;

    let names: BTreeSet<_> = all.iter().map(|user| &user.name).collect();
    ensure(names.len() == all.len(), || "A user appears twice".to_owned())?;
    ensure(text.is_empty() || (1..=USERS_MAX).contains(&all.len()), || {
        format!("Expected 1 to {USERS_MAX} users")
    })?;
    Ok(all)
}

fn user(entry: &str) -> Result<User, String> {
    let (name, hash) = entry.split_once(':').ok_or("Expected NAME:HASH")?;
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-._@+".contains(char);
    ensure((1..=USER_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed), || {
        format!("A name has 1 to {USER_BYTES_MAX} letters, digits and \"-._@+\"")
    })?;

    check_hash(hash)?;
    Ok(User { name: name.to_owned(), hash: hash.to_owned() })
}

/// Checks that a text is the hash of a password, and that the proxy can compute it for a request.
pub fn check_hash(hash: &str) -> Result<(), String> {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "./$=".contains(char);
    let is_plain = hash.len() <= HASH_BYTES_MAX && hash.chars().all(is_allowed);
    let is_digest = |id, digest: &str| {
        [("apr1", 22), ("1", 22), ("5", 43), ("6", 86)].contains(&(id, digest.len()))
            && !digest.contains('=')
    };

    let is_cheap = match hash.split('$').collect::<Vec<_>>()[..] {
        ["", "2a" | "2b" | "2y", cost, rest] if is_plain && rest.len() == 53 => {
            cost.parse().ok().map(|cost: u32| cost <= BCRYPT_COST_MAX)
        }
        ["", id, salt, digest] if is_plain && is_digest(id, digest) => {
            (!salt.contains('=')).then_some(true)
        }
        ["", id @ ("5" | "6"), rounds, _, digest] if is_plain && is_digest(id, digest) => {
            let rounds = rounds.strip_prefix("rounds=").and_then(|count| count.parse().ok());
            rounds.map(|rounds: u32| rounds <= SHA_ROUNDS_MAX)
        }
        [only] => only.strip_prefix("{SHA}").filter(|digest| is_sha1(digest)).map(|_| true),
        _ => None,
    };

    let remedy = "create one with \"htpasswd -nB NAME\"";
    match is_cheap {
        Some(true) => Ok(()),
        Some(false) => Err(format!("The hash is too slow to compute for each request; {remedy}")),
        None => Err(format!("Expected a hash instead of a password; {remedy}")),
    }
}

fn is_sha1(base64: &str) -> bool {
    STANDARD.decode(base64).is_ok_and(|digest| digest.len() == 20)
}
