//! The findings for the warnings that members have recorded.

use serde_json::{Value, json};

use super::remedy::in_project;
use super::{Code, Finding, Method, REMEDY, Remedy};
use crate::paths;
use crate::terminal::shell_word;
use crate::warnings::Warning;

/// Number of characters of a fingerprint that identify an image.
const FINGERPRINT_SHOWN: usize = 12;
/// The location of the warnings of a standalone server.
const STANDALONE: &str = "none";

impl Warning {
    pub fn code(&self) -> Code {
        Code::of_title(&self.kind)
    }

    /// Returns the problem with its remedies.
    pub fn finding(&self) -> Finding {
        let Self { kind, last_message: message, entity_url, .. } = self;
        let code = self.code();
        let host = self.host();

        let commands = message.split_once(REMEDY);
        let (problem, remedy) = match (code, commands) {
            (Code::FirewallBlocking | Code::DirectoryInaccessible, Some((problem, commands))) => {
                (problem.to_owned(), Remedy::on(host, commands))
            }
            _ if entity_url.is_empty() || entity_url.starts_with(paths::CLUSTER_MEMBERS) => {
                (message.clone(), self.remedy())
            }
            _ => (format!("{}: {message}", self.object()), self.remedy()),
        };

        let finding = Finding::new(code, format!("{kind} on {host}: {problem}"));
        Finding { severity: self.severity, ..finding }.about(entity_url.clone()).with([remedy])
    }

    /// Returns the name of the object, or an empty text.
    pub fn object(&self) -> String {
        let path = self.entity_url.split('?').next().unwrap_or_default();
        let mut name = paths::unescape(path.rsplit('/').next().unwrap_or_default());
        if path.starts_with(paths::IMAGES) {
            name = name.chars().take(FINGERPRINT_SHOWN).collect();
        }
        name
    }

    fn host(&self) -> &str {
        if self.location == STANDALONE { "this server" } else { &self.location }
    }

    fn remedy(&self) -> Remedy {
        let Self { project, location, .. } = self;
        let name = &self.object();
        let word = shell_word(name);

        match self.code() {
            Code::ClockSkewed => Remedy::set_clock(name),
            Code::CertificateExpiring => Remedy::replace_certificate(),
            Code::DatabaseDiskFull => Remedy::free_database_disk(self.host()),
            Code::UnknownData | Code::UnknownContainers => Remedy::on(self.host(), "lxd recover"),
            Code::PoolUnavailable => replace_disk(name, location),
            Code::PoolFull => {
                Remedy::command("Find what to delete", format!("lxc storage volume list {word}"))
            }
            Code::ImageUnavailable => {
                let purpose = "Start the offline members. If they are lost for good";
                let remedy = Remedy::command(purpose, format!("lxc image delete {word}"));
                remedy.sends(Method::Delete, &self.entity_url, Value::Null)
            }
            Code::InstanceStartFailed | Code::InstanceCrashed => start(name, project),
            Code::InstanceRestarted => {
                let command = format!("lxc info {} --show-log", in_project(name, project));
                Remedy::command("Find the cause", command)
            }
            Code::PlacementViolated => {
                Remedy::command("When enough members are available", "lxc cluster rebalance")
            }
            Code::InstanceNotProtected => Remedy::check_replicas(name, project),
            Code::FailoverSuspended => {
                let remedy = Remedy::command("When the work is done", "lxc protect resume");
                remedy.sends(Method::Post, paths::PROTECTION_RESUME, json!({}))
            }
            Code::BackupFailing => Remedy::check_backups(project),
            Code::BackupTargetFailing => Remedy::check_target(name),
            Code::NotificationFailing => {
                let command = format!("lxc notification target test {word}");
                let url = paths::of_target(paths::NOTIFICATION_TARGET_TEST, name);
                let remedy = Remedy::command("Repair the receiver or the keys, then", command);
                remedy.sends(Method::Post, url, json!({}))
            }
            _ => Remedy::command("See also", format!("lxc warning show {}", self.uuid)),
        }
    }
}

pub(super) fn start(name: &str, project: &str) -> Remedy {
    let url = paths::with_query(&paths::instance_state(name), &[("project", project)]);
    let remedy = Remedy::command("", format!("lxc start {}", in_project(name, project)));
    remedy.sends(Method::Put, url, json!({"action": "start"}))
}

fn replace_disk(pool: &str, member: &str) -> Remedy {
    let mut command = format!("lxc storage replace-disk {}", shell_word(pool));
    let mut url = paths::of_target(paths::STORAGE_POOL_DISK, pool);
    if member != STANDALONE {
        command += &format!(" --target {}", shell_word(member));
        url = paths::with_query(&url, &[("target", member)]);
    }

    let remedy = Remedy::command("Restore its source, or replace a local disk", command);
    remedy.sends(Method::Post, url, json!({}))
}
