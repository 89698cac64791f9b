//! Orders certificates with the program `lego`, which knows the interfaces of DNS providers.

use std::cmp::Reverse;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::process::Stdio;

use shared_api::address::Address;
use shared_api::config::acme::Variable;
use shared_api::download::Proxies;
use shared_api::notifications::HIDDEN;
use tempfile::NamedTempFile;

use crate::path::Directory;
use crate::programs::{Failed, Program};

/// The exit status of a worker whose program is missing.
const NOT_FOUND: i32 = 127;
/// The problem after which the next order needs a new account.
const UNKNOWN_ACCOUNT: &str = "urn:ietf:params:acme:error:accountDoesNotExist";
/// The form of the time at the beginning of each message.
const TIME: &str = "0000/00/00 00:00:00 ";
/// The length from which values are hidden in errors. Shorter ones are numbers and switches.
const SECRET_MIN: usize = 6;

/// An order with the challenge DNS-01.
pub struct Order<'a> {
    pub ca_url: &'a str,
    pub email: &'a str,
    pub domain: &'a str,
    pub provider: &'a str,
    pub variables: Vec<Variable>,
    pub resolvers: Vec<Address>,
    pub proxies: Proxies,
}

/// A certificate with its chain, and its private key, as PEM.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

/// The failure of an order.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("DNS-01 needs the program \"lego\"; install it on all members")]
    Missing,
    #[error("lego: {0}")]
    Reported(String),
    #[error(transparent)]
    Program(#[from] Failed),
    #[error("Failed to use the files of lego: {0}")]
    Files(#[from] io::Error),
}

impl Order<'_> {
    /// Runs lego, which keeps its accounts below `folder`. Dropping the future kills the program.
    pub async fn run(&self, folder: &Path) -> Result<Issued, Error> {
        // lego itself would take all directories of one server for the same authority.
        let authority = blake3::hash(self.ca_url.as_bytes()).to_string();
        let folder = folder.entry(&authority);
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;

        // The cause of a failure is at the end of an output of any length.
        let log = NamedTempFile::new_in(&folder)?;
        let files = [Stdio::null(), Stdio::null(), log.reopen()?.into()];
        let status = self.program(&folder).attach(files)?.wait().await?;
        if status.code() == Some(NOT_FOUND) {
            return Err(Error::Missing);
        }
        if !status.success() {
            let output = self.hide_secrets(&fs::read(log.path())?);
            if output.contains(UNKNOWN_ACCOUNT) {
                fs::remove_dir_all(folder.join("accounts"))?;
            }
            return Err(Error::Reported(format!("{} ({status})", last_message(&output))));
        }

        let certificates = folder.join("certificates");
        let read = |kind: &str| {
            let name = format!("{}.{kind}", self.domain);
            fs::read_to_string(certificates.entry(&name))
        };
        let issued = Issued { certificate: read("crt")?, key: read("key")? };

        fs::remove_dir_all(certificates)?;
        Ok(issued)
    }

    fn program(&self, folder: &Path) -> Program {
        let program = Program::worker("lego")
            .args(["--accept-tos", "--server", self.ca_url, "--email", self.email])
            .args(["--domains", self.domain, "--dns", self.provider])
            .args(self.resolvers.iter().map(|resolver| format!("--dns.resolvers={resolver}")))
            .arg("--path")
            .arg(folder)
            .arg("run")
            .env("HTTP_PROXY", self.proxies.http.clone().unwrap_or_default())
            .env("HTTPS_PROXY", self.proxies.https.clone().unwrap_or_default())
            .env("NO_PROXY", self.proxies.exceptions());

        self.variables
            .iter()
            .fold(program, |program, one| program.env(&one.name, one.value.clone()))
    }

    /// Removes the values of the variables, which some providers repeat in their errors.
    fn hide_secrets(&self, log: &[u8]) -> String {
        let mut secrets = Vec::from_iter(self.variables.iter().map(|one| one.value.as_str()));
        secrets.retain(|secret| secret.len() >= SECRET_MIN);
        // One value can contain another.
        secrets.sort_by_key(|secret| Reverse(secret.len()));

        let log = String::from_utf8_lossy(log).into_owned();
        secrets.into_iter().fold(log, |log, secret| log.replace(secret, HIDDEN))
    }
}

/// Returns the last message of a log as one line, without its time.
fn last_message(log: &str) -> String {
    let mut lines = Vec::new();
    for line in log.lines() {
        match line.split_at_checked(TIME.len()) {
            Some((time, text)) if time.replace(char::is_numeric, "0") == TIME => lines = vec![text],
            _ => lines.push(line.trim()),
        }
    }
    lines.join(" ").trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::acme::variables;

    #[test]
    fn the_cause_is_the_last_message_without_secrets() {
        let order = Order {
            ca_url: "",
            email: "",
            domain: "",
            provider: "",
            variables: variables("USER=sekret\nTOKEN=sekret-token\nTTL=40").unwrap(),
            resolvers: Vec::new(),
            proxies: Proxies::default(),
        };
        let log = b"2026/01/02 03:04:05 [INFO] Waiting\n\
            2026/01/02 03:04:06 No certificate:\n\t403 for sekret-token\n\n";

        assert_eq!(last_message(&order.hide_secrets(log)), "No certificate: 403 for (hidden)");
    }
}
