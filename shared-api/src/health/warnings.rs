//! The findings for the warnings that members have recorded.

use serde_json::{Value, json};

use super::remedy::{DATA_DIRECTORY, in_project};
use super::{Code, Finding, Method, REMEDY, Remedy, ingress};
use crate::cluster::STANDALONE;
use crate::paths;
use crate::projects::DEFAULT;
use crate::terminal::shell_word;
use crate::warnings::Warning;

/// Number of characters of a fingerprint that identify an image.
const FINGERPRINT_SHOWN: usize = 12;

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
        let (problem, remedies) = match (code, commands) {
            (Code::FirewallBlocking | Code::DirectoryInaccessible, Some((problem, commands))) => {
                (problem.to_owned(), vec![Remedy::on(host, commands)])
            }
            _ if entity_url.is_empty() || entity_url.starts_with(paths::CLUSTER_MEMBERS) => {
                (message.clone(), self.remedies())
            }
            _ => {
                let remedies = ingress::remedies(self, host).unwrap_or_else(|| self.remedies());
                (format!("{}: {message}", self.object()), remedies)
            }
        };

        let finding = Finding::new(code, format!("{kind} on {host}: {problem}"));
        Finding { severity: self.severity, ..finding }.about(entity_url.clone()).with(remedies)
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

    fn remedies(&self) -> Vec<Remedy> {
        let Self { project, location, entity_url, uuid, .. } = self;
        let name = &self.object();
        let word = shell_word(name);
        let host = self.host();
        let instance = in_project(name, project);
        let volumes = format!("lxc storage volume list {word} --all-projects");

        let only = match self.code() {
            Code::ClockSkewed => Remedy::set_clock(name),
            Code::CertificateExpiring => Remedy::replace_certificate(location != STANDALONE),
            Code::DomainCertificateFailing => return renew_or_upload(),
            Code::DatabaseDiskFull => Remedy::free_database_disk(host),
            Code::DatabasePatchIgnored => return delete_patches(host),

            Code::UnknownData | Code::UnknownContainers => Remedy::on(host, "lxd recover"),
            Code::PoolUnavailable if entity_url != paths::STORAGE_POOLS => {
                replace_disk(name, location)
            }
            Code::PoolFull => pool_usage(name, location),
            Code::SizeNotEnforced => Remedy::command(
                "Move the volumes with a size to another pool, or unset it",
                volumes,
            ),
            Code::ImageUnavailable => {
                let purpose = "Start the offline members. If they are lost for good";
                let image = in_project(name, &project_of(entity_url));
                let remedy = Remedy::command(purpose, format!("lxc image delete {image}"));
                remedy.sends(Method::Delete, entity_url, Value::Null)
            }

            Code::NetworkUnavailable if entity_url.starts_with(paths::INSTANCES) => {
                restart("", name, &project_of(entity_url), Stop::Clean)
            }
            Code::NetworkUnavailable | Code::PoolUnavailable => {
                Remedy::log(format!("Remove the cause; the daemon keeps trying. On {host}"))
            }
            Code::NetworkNotEncrypted => Remedy::command("On these members", "systemctl start lxd"),
            Code::OvnUnavailable => Remedy::command(
                "Start the service ovn-central at this address, or correct the address",
                "lxc config get network.ovn.northbound_connection",
            ),
            Code::FloatingAddressUnavailable => {
                Remedy::command("On the members, check the interfaces", "ip -brief address")
            }
            Code::AddressWithoutDhcp => Remedy::command(
                "Find the network of the device, and set its ipv4.dhcp to true",
                format!("lxc config show {instance} --expanded"),
            ),

            Code::InstanceStartFailed | Code::InstanceCrashed => start(name, project),
            Code::InstanceRestarted => {
                Remedy::command("Find the cause", format!("lxc info {instance} --show-log"))
            }
            Code::InstanceUnhealthy => {
                let log = format!("lxc console {instance} --show-log");
                let purpose = "If it does not recover";
                let restart = restart(purpose, name, project, Stop::Clean);
                return vec![Remedy::command("Find the cause", log), restart];
            }
            Code::ScheduledRunFailed => {
                let log = Remedy::command("Find the cause", format!("lxc logs {instance}"));
                return vec![log, start(name, project)];
            }
            Code::InstancePaused => {
                let purpose =
                    "Free space in its pool. If it stays paused, give up its unwritten data";
                restart(purpose, name, project, Stop::Forced)
            }
            Code::InstanceNotConfined => restart("", name, project, Stop::Clean),
            Code::HypervisorMissing => list_machines(location),
            Code::PlacementViolated => {
                Remedy::command("When enough members are available", "lxc cluster rebalance")
            }
            Code::PlacementGroupMissing => {
                let command = format!("lxc config unset {instance} placement.group");
                let remedy = Remedy::command("Create the group, or remove the key", command);
                remedy.sends(Method::Patch, entity_url, json!({"config": {"placement.group": ""}}))
            }

            Code::InstanceNotProtected => Remedy::check_replicas(name, project),
            Code::OriginalKept => discard_originals(name, &project_of(entity_url), location),
            Code::FailoverSuspended => {
                let remedy = Remedy::command("When the work is done", "lxc protect resume");
                remedy.sends(Method::Post, paths::PROTECTION_RESUME, json!({}))
            }
            Code::ReplicationFailing => Remedy::check_replication(name),
            Code::BackupFailing => Remedy::check_backups(project),
            Code::BackupTargetFailing => Remedy::check_target(name),

            Code::NotificationFailing => {
                let command = format!("lxc notification target test {word}");
                let url = paths::of_target(paths::NOTIFICATION_TARGET_TEST, name);
                let remedy = Remedy::command("Repair the receiver or the keys, then", command);
                remedy.sends(Method::Post, url, json!({}))
            }
            Code::TrafficDropped => Remedy::acknowledge(
                "Publish the port, allow it in an ACL, or set ipv4.routing=true for the LAN. If the drops are right",
                uuid,
            ),
            Code::KeyWithoutEffect => Remedy::acknowledge("Unset the keys, or accept them", uuid),
            Code::ApparmorDisabled => {
                Remedy::acknowledge("Install and enable AppArmor, or accept the risk", uuid)
            }
            _ => Remedy::command("See also", format!("lxc warning show {uuid}")),
        };
        vec![only]
    }
}

/// The way in which a restart ends an instance.
#[derive(Clone, Copy, PartialEq)]
enum Stop {
    Clean,
    Forced,
}

pub(super) fn start(name: &str, project: &str) -> Remedy {
    let url = paths::with_query(&paths::instance_state(name), &[("project", project)]);
    let remedy = Remedy::command("", format!("lxc start {}", in_project(name, project)));
    remedy.sends(Method::Put, url, json!({"action": "start"}))
}

fn restart(purpose: &str, name: &str, project: &str, stop: Stop) -> Remedy {
    let force = stop == Stop::Forced;
    let flag = if force { " --force" } else { "" };
    let command = format!("lxc restart {}{flag}", in_project(name, project));

    let url = paths::with_query(&paths::instance_state(name), &[("project", project)]);
    let body = json!({"action": "restart", "force": force, "timeout": -1});
    Remedy::command(purpose, command).sends(Method::Put, url, body)
}

fn pool_usage(pool: &str, member: &str) -> Remedy {
    let mut command = format!("lxc storage info {} --usage", shell_word(pool));
    if member != STANDALONE {
        command += &format!(" --target {}", shell_word(member));
    }

    Remedy::command("Find what to delete", command)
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

fn renew_or_upload() -> Vec<Remedy> {
    let renew = Remedy::command("Remove the cause, then", "lxc cluster domain-certificate renew");
    let upload = "lxc cluster domain-certificate upload domain.crt domain.key";
    vec![renew, Remedy::command("If you have a certificate in these files", upload)]
}

fn delete_patches(host: &str) -> Vec<Remedy> {
    let files = format!("{DATA_DIRECTORY}/database/patch.*.sql");
    vec![
        Remedy::command(format!("On {host}, read the statements"), format!("cat {files}")),
        Remedy::command(format!("When you no longer need them, on {host}"), format!("rm {files}")),
    ]
}

fn list_machines(member: &str) -> Remedy {
    let mut command = "lxc list --all-projects type=virtual-machine".to_owned();
    if member != STANDALONE {
        command += &format!(" location={}", shell_word(member));
    }

    Remedy::command("Install QEMU and enable KVM, or move these machines", command)
}

fn discard_originals(name: &str, project: &str, member: &str) -> Remedy {
    let purpose = format!(
        "On {member}, copy the files that you need with \"tar --xattrs\". Then, to delete the originals"
    );
    let command = format!(
        "lxc protect discard {} --member {}",
        in_project(name, project),
        shell_word(member)
    );
    let query = [("instance", name), ("member", member), ("project", project)];
    let url = paths::with_query(paths::PROTECTION_ORIGINALS, &query);
    Remedy::command(purpose, command).sends(Method::Delete, url, Value::Null)
}

/// Returns the project in the URL of an object.
fn project_of(url: &str) -> String {
    url.split_once("?project=").map_or(DEFAULT.to_owned(), |(_, name)| paths::unescape(name))
}
