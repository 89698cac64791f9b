//! The kind of value that each argument of each command takes.

use clap::Arg;
use shared_api::paths;

use super::line::bare_name;

/// A source of candidates. The parameters in a path of the API are the first arguments of the command.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Text without candidates, such as a number or a new name.
    Free,
    Words(&'static [&'static str]),
    /// A field of each object of a collection.
    List {
        path: &'static str,
        field: &'static str,
    },
    /// A field of each item of a list in an object.
    Items {
        path: &'static str,
        list: &'static str,
        field: &'static str,
    },
    Alias,
    BackupCluster,
    BackupFile,
    BackupId,
    BackupInstance,
    BackupVolume,
    ClientToken,
    Device,
    DeviceKey,
    /// `device,key=value`.
    DeviceOverride,
    DevicePair,
    DeviceType,
    Directory,
    Driver,
    EntityType,
    File,
    /// `method/name`.
    Identity,
    Image,
    ImageAlias,
    ImageProperty,
    /// `instance[/snapshot]`.
    Instance,
    /// `instance/path`.
    InstanceFile,
    InterfaceType,
    JoinToken,
    Key,
    /// `entity.name.key=value`.
    MemberConfig,
    /// `member:key=value`.
    MemberPair,
    NetworkType,
    Operation,
    Pair,
    /// A path in the instance that an earlier argument names.
    Path,
    /// `[project/]network`.
    PeerNetwork,
    /// The name, entitlement or key that follows an entity type.
    Permission,
    /// `pool/volume[/snapshot]`.
    PoolVolume,
    Remote,
    /// `field=value` of an ACL's rule.
    RulePair,
    /// `remote:`.
    Server,
    Template,
    /// `[type/]volume[/snapshot]`.
    Volume,
    VolumeSnapshot,
}

pub(super) const MEMBER: Kind = list(paths::CLUSTER_MEMBERS, "server_name");
const BACKEND: Kind = items(paths::NETWORK_LOAD_BALANCER, "backends", "name");
const DOMAIN: Kind = list(paths::CLUSTER_MEMBERS, "failure_domain");

/// The first words of commands, a value name or `--option`, and its kind. The first matching row applies.
const RULES: &[(&str, &str, Kind)] = &[
    ("alias add", "alias", Kind::Free),
    ("alias add", "target", Kind::Free),
    ("alias", "alias", Kind::Alias),
    ("auth identity create", "method/name", Kind::Words(&["bearer/", "tls/"])),
    ("auth", "colleague", named(paths::BEARER_IDENTITIES)),
    ("auth", "entity-type", Kind::EntityType),
    ("auth", "filter", Kind::Words(&["entity_type=", "project="])),
    ("auth", "group", named(paths::AUTH_GROUPS)),
    ("auth", "permission", Kind::Permission),
    ("auth", "provider-group", named(paths::PROVIDER_GROUPS)),
    ("auth", "session", list(paths::OIDC_SESSIONS, "uuid")),
    ("backup create", "instance", Kind::Instance),
    ("backup create", "pool/volume", Kind::PoolVolume),
    ("backup", "--cluster", Kind::BackupCluster),
    ("backup", "id", Kind::BackupId),
    ("backup", "instance", Kind::BackupInstance),
    ("backup", "path", Kind::BackupFile),
    ("backup", "pool/volume", Kind::BackupVolume),
    ("backup", "target", named(paths::BACKUP_TARGETS)),
    ("cluster", "--backup-target", named(paths::BACKUP_TARGETS)),
    ("cluster", "--failure-domain", DOMAIN),
    ("cluster", "--member-config", Kind::MemberConfig),
    ("cluster", "domain", DOMAIN),
    ("cluster", "role", Kind::Words(&["event-hub", "ovn-chassis"])),
    ("cluster", "token", Kind::JoinToken),
    ("compose", "--copy-limit", Kind::Free),
    ("compose", "--signal", Kind::Free),
    ("compose", "--tail", Kind::Free),
    ("compose", "--user", Kind::Free),
    ("compose", "[service:]path", Kind::File),
    ("compose", "profile", Kind::Free),
    ("compose", "service", Kind::Free),
    ("compose", "snapshot", Kind::Free),
    ("config device", "type", Kind::DeviceType),
    ("config template create", "template", Kind::Free),
    ("config template", "template", Kind::Template),
    ("config trust", "--type", Kind::Words(&["client", "metrics"])),
    ("config trust", "fingerprint", list(paths::CERTIFICATES, "fingerprint")),
    ("config trust", "token", Kind::ClientToken),
    ("console", "--type", Kind::Words(&["console"])),
    ("file mount", "target", Kind::Directory),
    ("image alias", "fingerprint", list(paths::IMAGES, "fingerprint")),
    ("image alias", "image", Kind::ImageAlias),
    ("image", "property", Kind::ImageProperty),
    ("ingress certificate", "host", named(paths::INGRESS_CERTIFICATES)),
    ("ingress certificate", "key-file", Kind::File),
    ("ingress route add", "route", Kind::Free),
    ("ingress", "ingress", named(paths::INGRESSES)),
    ("ingress", "instance:port", Kind::Free),
    ("ingress", "route", named(paths::INGRESS_ROUTES)),
    ("init", "--type", Kind::Free),
    ("launch", "--type", Kind::Free),
    ("move", "[instance[/snapshot]]", Kind::Instance),
    ("network acl", "direction", Kind::Words(&["ingress", "egress"])),
    ("network acl", "field=value", Kind::RulePair),
    ("logs", "--tail", Kind::Free),
    ("network attach", "device-name", Kind::Free),
    ("network create", "--type", Kind::NetworkType),
    ("network forward create", "listen-address", Kind::Free),
    (
        "network forward port remove",
        "listen-ports",
        items(paths::NETWORK_FORWARD, "ports", "listen_port"),
    ),
    ("network forward", "listen-address", list(paths::NETWORK_FORWARDS, "listen_address")),
    ("network load-balancer backend add", "backend-name", Kind::Free),
    ("network load-balancer create", "listen-address", Kind::Free),
    (
        "network load-balancer port remove",
        "listen-ports",
        items(paths::NETWORK_LOAD_BALANCER, "ports", "listen_port"),
    ),
    ("network load-balancer", "backend-name", BACKEND),
    ("network load-balancer", "backend-names", BACKEND),
    (
        "network load-balancer",
        "listen-address",
        list(paths::NETWORK_LOAD_BALANCERS, "listen_address"),
    ),
    ("network peer create", "peer", Kind::Free),
    ("network peer", "[project/]target-network", Kind::PeerNetwork),
    ("network peer", "peer", named(paths::NETWORK_PEERS)),
    ("network zone record create", "record", Kind::Free),
    (
        "network zone record entry remove",
        "type",
        items(paths::NETWORK_ZONE_RECORD, "entries", "type"),
    ),
    (
        "network zone record entry remove",
        "value",
        items(paths::NETWORK_ZONE_RECORD, "entries", "value"),
    ),
    ("network zone", "record", named(paths::NETWORK_ZONE_RECORDS)),
    ("network zone", "type", Kind::Words(&["A", "AAAA", "CNAME", "MX", "NS", "PTR", "SRV", "TXT"])),
    ("notification", "target", named(paths::NOTIFICATION_TARGETS)),
    ("network", "protocol", Kind::Words(&["tcp", "udp"])),
    ("profile device", "type", Kind::DeviceType),
    ("publish", "key=value", Kind::Server),
    ("query", "--request", Kind::Words(&["GET", "POST", "PUT", "PATCH", "DELETE"])),
    ("query", "path", Kind::Free),
    ("remote", "--auth-type", Kind::Words(&["tls", "oidc", "bearer"])),
    ("remote", "--protocol", Kind::Words(&["lxd", "oci", "simplestreams"])),
    ("restore", "snapshot", named(paths::INSTANCE_SNAPSHOTS)),
    ("storage volume attach", "device-name", Kind::Free),
    ("storage volume attach", "path", Kind::Path),
    ("storage volume", "--type", Kind::Words(&["filesystem", "block"])),
    ("storage volume", "snapshot", Kind::VolumeSnapshot),
    ("storage volume", "volume", Kind::Volume),
    ("", "--alias", Kind::ImageAlias),
    ("", "--compression", Kind::Words(&["bzip2", "gzip", "none", "xz", "zstd"])),
    ("", "--console", Kind::Words(&["console"])),
    ("", "--cwd", Kind::Path),
    ("", "ACL", named(paths::NETWORK_ACLS)),
    ("", "cert", Kind::File),
    ("", "device", Kind::Device),
    ("", "device,key=value", Kind::DeviceOverride),
    ("", "device-name", Kind::Device),
    ("", "directory", Kind::Directory),
    ("", "driver", Kind::Driver),
    ("", "file", Kind::File),
    ("", "group", named(paths::CLUSTER_GROUPS)),
    ("", "image", Kind::Image),
    ("", "instance", Kind::Instance),
    ("", "instance/path", Kind::InstanceFile),
    ("", "key", Kind::Key),
    ("", "key=value", Kind::Pair),
    ("", "link", named(paths::CLUSTER_LINKS)),
    ("", "link-target", Kind::Path),
    ("", "member", MEMBER),
    ("", "member:key=value", Kind::MemberPair),
    ("", "method/name", Kind::Identity),
    ("", "network", named(paths::NETWORKS)),
    ("", "operation", Kind::Operation),
    ("", "option", Kind::DeviceKey),
    ("", "option=value", Kind::DevicePair),
    ("", "placement-group", named(paths::PLACEMENT_GROUPS)),
    ("", "policy", named(paths::PROTECTION_POLICIES)),
    ("", "pool", named(paths::STORAGE_POOLS)),
    ("", "pool/volume", Kind::PoolVolume),
    ("", "profile", named(paths::PROFILES)),
    ("", "project", named(paths::PROJECTS)),
    ("", "remote", Kind::Remote),
    ("", "remote:", Kind::Server),
    ("", "replicator", named(paths::REPLICATORS)),
    ("", "warning", list(paths::WARNINGS, "uuid")),
    ("", "zone", named(paths::NETWORK_ZONES)),
];

/// The value names that are free text, unless one of [`RULES`] applies. `name` is always the name of a new object.
const FREE: &[&str] = &[
    "IP|FQDN|URL|token",
    "URL",
    "[name]",
    "address",
    "columns",
    "command",
    "data",
    "filter",
    "gid",
    "interface-name",
    "listen-ports",
    "mode",
    "name",
    "name=value",
    "new-alias",
    "new-name",
    "number",
    "password",
    "seconds",
    "target-address",
    "target-ports",
    "text",
    "time",
    "uid",
    "url",
    "value",
];

/// Returns the kind of an argument of a command, if it is declared.
pub(super) fn find(command: &str, argument: &Arg) -> Option<Kind> {
    let name = bare_name(argument);
    let flag = format!("--{}", argument.get_long().unwrap_or_default());
    let rule = RULES.iter().find(|(start, word, _)| {
        command.starts_with(*start) && [name, flag.as_str()].contains(word)
    });
    match rule {
        Some((_, _, kind)) => Some(*kind),
        None => FREE.contains(&name).then_some(Kind::Free),
    }
}

/// Returns the kind for the names of the objects in a collection.
pub(super) const fn named(path: &'static str) -> Kind {
    list(path, "name")
}

pub(super) const fn list(path: &'static str, field: &'static str) -> Kind {
    Kind::List { path, field }
}

const fn items(path: &'static str, list: &'static str, field: &'static str) -> Kind {
    Kind::Items { path, list, field }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::cli;
    use crate::complete::keys::KeyedType;
    use crate::complete::line::{Line, full_name, positionals, value_name};

    #[test]
    fn every_argument_completes_or_is_declared_free_text() {
        let root = cli::command();
        let mut missing = Vec::new();
        let mut pending = vec![(&root, vec![OsString::from("lxc")])];
        while let Some((command, path)) = pending.pop() {
            for inner in command.get_subcommands() {
                pending.push((inner, with(&path, inner.get_name())));
            }

            let name = full_name(&root, &path);
            let mut check = |words: &[OsString], argument: &Arg| {
                let line = Line::parse(&root, words, "").unwrap_or_default();
                let is_reached =
                    line.expected.iter().any(|expected| expected.get_id() == argument.get_id());
                if !is_reached || !is_declared(&name, argument) {
                    missing.push(format!("{words:?}: {}", value_name(argument)));
                }
            };

            let mut words = path.clone();
            for argument in positionals(&name, command) {
                check(&words, &argument);
                words.push("far:".into());
            }
            for option in
                command.get_arguments().filter(|option| option.get_action().takes_values())
            {
                let Some(long) = option.get_long() else { continue };
                if option.is_require_equals_set() {
                    assert!(is_declared(&name, option), "{name} --{long}");
                    continue;
                }
                check(&with(&path, &format!("--{long}")), option);
                check(&with(&words, &format!("--{long}")), option);
            }
        }
        assert!(missing.is_empty(), "add to RULES or FREE:\n{}", missing.join("\n"));
    }

    fn with(words: &[OsString], last: &str) -> Vec<OsString> {
        let mut words = words.to_vec();
        words.push(last.into());
        words
    }

    fn is_declared(command: &str, argument: &Arg) -> bool {
        match find(command, argument) {
            Some(Kind::Key | Kind::Pair | Kind::MemberPair) => KeyedType::of(command).is_some(),
            Some(_) => true,
            None => argument.get_value_parser().possible_values().is_some(),
        }
    }
}
