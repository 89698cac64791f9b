//! The steps that solve problems, for people and for programs.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::paths;
use crate::terminal::shell_word;

/// The data directory of a daemon, as a word for the shell.
pub(super) const DATA_DIRECTORY: &str = "${LXD_DIR:-/var/lib/lxd}";

/// A step that solves a problem, or finds its cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Remedy {
    /// The effect of the step, the condition for taking it, or the host on which to take it.
    pub purpose: String,
    /// A line for the shell. It is empty if no command can take the step.
    pub command: String,
    /// The request that has the effect of the command, if the API has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<RemedyRequest>,
}

/// A request to the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct RemedyRequest {
    pub method: Method,
    /// The path with its query.
    pub url: String,
    #[cfg_attr(test, ts(type = "unknown"))]
    pub body: Value,
}

/// The method of a request that changes something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Method {
    Post,
    Put,
    Patch,
    Delete,
}

impl Remedy {
    pub fn command(purpose: impl Into<String>, command: impl Into<String>) -> Self {
        Self { purpose: purpose.into(), command: command.into(), request: None }
    }

    /// Returns a step that has no command.
    pub fn advice(text: impl Into<String>) -> Self {
        Self::command(text, "")
    }

    /// Returns a command for the shell of a member's host.
    pub fn on(member: &str, command: impl Into<String>) -> Self {
        Self::command(format!("On {member}"), command)
    }

    /// Returns the command that shows the recent log of a member.
    pub fn log(purpose: impl Into<String>) -> Self {
        Self::command(purpose, "journalctl -u lxd --since -1h")
    }

    /// Adds the request that the command sends.
    pub fn sends(self, method: Method, url: impl Into<String>, body: Value) -> Self {
        Self { request: Some(RemedyRequest { method, url: url.into(), body }), ..self }
    }

    pub fn acknowledge(purpose: &str, uuid: &str) -> Self {
        let body = json!({"status": "acknowledged"});
        let remedy = Self::command(purpose, format!("lxc warning acknowledge {uuid}"));
        remedy.sends(Method::Put, paths::warning(uuid), body)
    }

    pub fn free_database_disk(member: &str) -> Self {
        let purpose = format!("On {member}, find what to delete");
        let disk = format!("$(stat -c %m {DATA_DIRECTORY}/database/)");
        Self::command(purpose, format!("du -xh --max-depth=3 {disk} | sort -h | tail"))
    }

    pub fn set_clock(member: &str) -> Self {
        Self::on(member, "timedatectl set-ntp true")
    }

    pub fn replace_certificate(is_clustered: bool) -> Self {
        let purpose = "Create a new one, and accept it on the clients";
        if !is_clustered {
            let command = format!("rm {DATA_DIRECTORY}/server.crt && systemctl restart lxd");
            return Self::command(purpose, command);
        }

        Self::command(
            purpose,
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -days 3650 -subj /CN=lxd \
             -addext subjectAltName=DNS:lxd -keyout new.key -out new.crt \
             && lxc cluster update-certificate new.crt new.key",
        )
    }

    pub fn check_replicas(name: &str, project: &str) -> Self {
        let command = format!("lxc protect status {}", in_project(name, project));
        Self::command("Check its replicas", command)
    }

    pub fn check_backups(project: &str) -> Self {
        let command = format!("lxc protect status --project {}", shell_word(project));
        Self::command("Check its policy and backups", command)
    }

    pub fn check_replication(project: &str) -> Self {
        let command = format!("lxc project replica-status {}", shell_word(project));
        Self::command("Find the cause, on both sites", command)
    }

    pub fn check_target(name: &str) -> Self {
        Self::command("Check the target", format!("lxc backup target check {}", shell_word(name)))
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { purpose, command, .. } = self;
        let separator = if purpose.is_empty() || command.is_empty() { "" } else { ": " };
        write!(formatter, "{purpose}{separator}{command}")
    }
}

/// Returns the arguments of `lxc` for an object of a project.
pub fn in_project(name: &str, project: &str) -> String {
    format!("{} --project {}", shell_word(name), shell_word(project))
}
