//! Writes the reference of configuration keys from the tables in shared-api.

use std::path::Path;
use std::{fmt::Write, fs};

use shared_api::config::{Key, Scope, Type, Usage};
use shared_api::config::{
    effect, forward, ingress, load_balancer, network, notification, placement, pool, project,
    restrictions, route, server, sites, target, volume, zone,
};

use crate::render::is_update;

/// The file name of the page in `man/guide`.
const PAGE: &str = "configuration.md";

const INTRODUCTION: &str = "\
# Configuration keys

An empty value unsets a key. Keys that begin with `user.` hold free text. \
Member-specific keys have a separate value on each member: set them with `--target MEMBER`. \
Keys that are marked as having no effect are accepted for compatibility with LXD, and `lxc warning list` reports them.

Keys that count seconds, minutes, hours or days also accept a duration such as `30s`, `5m`, `12h` or `7d`. \
The lifetimes of snapshots, tokens and sessions have LXD's units instead: `S`, `M` (minutes), `H`, `d`, `w`, `m` (months) and `y`.
";

/// Keys with a heading and the text below it.
struct Section {
    heading: String,
    text: &'static str,
    keys: Vec<&'static Key>,
}

impl Section {
    fn new(heading: &str, text: &'static str, keys: &'static [Key]) -> Self {
        Self { heading: heading.to_owned(), text, keys: keys.iter().collect() }
    }
}

fn sections() -> Vec<Section> {
    let mut sections = vec![
        Section::new("Server", "Set them with `lxc config set KEY=VALUE`.", server::KEYS),
        Section {
            heading: "Instances and profiles".to_owned(),
            text: "Set them with `lxc config set INSTANCE KEY=VALUE` or `lxc profile set PROFILE KEY=VALUE`.",
            keys: effect::instance_keys().collect(),
        },
    ];
    sections.extend(effect::device_keys().filter(|(_, keys)| !keys.is_empty()).map(
        |(kind, keys)| match keys.iter().any(|key| matches!(key.name, "network" | "nictype")) {
            true => Section {
                heading: format!("NICs of type {kind}"),
                text: "Devices with `type=nic`.",
                keys,
            },
            false => Section { heading: format!("Devices of type {kind}"), text: "", keys },
        },
    ));
    sections.extend(storage_and_networks());
    sections.extend([
        Section::new("Ingresses", "Set them with `lxc ingress set NAME KEY=VALUE`. An unset `acme.*` key has the server's value. See [Ingress](ingress.md).", ingress::KEYS),
        Section::new("Routes", "Set them with `lxc ingress route set INGRESS ROUTE KEY=VALUE`.", route::KEYS),
        Section::new("Placement groups", "Set them with `lxc placement-group set NAME KEY=VALUE`. See [Placement groups](placement.md#keep-instances-apart).", placement::KEYS),
        Section::new("Cluster links", "Set them with `lxc cluster link set NAME KEY=VALUE`.", sites::LINK_KEYS),
        Section::new("Replicators", "Set them with `lxc replicator set NAME KEY=VALUE`. See [A second site](sites.md).", sites::REPLICATOR_KEYS),
        Section::new("Projects", "Set them with `lxc project set NAME KEY=VALUE`.", project::KEYS),
        Section::new(
            "Restrictions of projects",
            "They limit the instances, profiles and volumes of a project for restricted clients, and with `restricted=true` for everybody. See [Projects](projects.md#the-boundary-of-a-restricted-project).",
            restrictions::KEYS,
        ),
        Section::new(
            "Backup targets",
            "Set them with `lxc backup target add` or `lxc backup target set NAME KEY=VALUE`.",
            target::KEYS,
        ),
        Section {
            heading: "Notification targets".to_owned(),
            text: "Set them with `lxc notification target create` or `lxc notification target set NAME KEY=VALUE`. See [Notifications](notifications.md) for the keys of each type.",
            keys: notification::ALL.iter().copied().flatten().collect(),
        },
    ]);
    sections
}

fn storage_and_networks() -> Vec<Section> {
    let of_type =
        |noun: &str, name: &str, keys| Section::new(&format!("{noun} of type {name}"), "", keys);
    let mut drivers = pool::DRIVERS.to_vec();
    drivers.sort_by_key(|driver| driver.name);
    let mut sections = vec![Section::new(
        "Storage pools",
        "Set them with `lxc storage create` or `lxc storage set POOL KEY=VALUE`. Keys that begin with `volume.` apply to custom volumes that are created later.",
        pool::COMMON,
    )];
    sections
        .extend(drivers.iter().map(|driver| of_type("Storage pools", driver.name, driver.keys)));
    sections.extend([
        Section::new(
            "Storage volumes",
            "Set them with `lxc storage volume create` or `lxc storage volume set POOL VOLUME KEY=VALUE`.",
            volume::KEYS,
        ),
        Section::new("Storage volumes in LVM, ZFS and Ceph", "", volume::TUNING),
        Section::new(
            "Networks",
            "Set them with `lxc network create` or `lxc network set NETWORK KEY=VALUE`.",
            network::BRIDGE,
        ),
    ]);
    let others = network::TYPES.iter().filter(|kind| kind.name != network::DEFAULT_TYPE);
    sections.extend(others.map(|kind| of_type("Networks", kind.name, kind.keys)));
    sections.extend([
        Section::new(
            "Forwards",
            "Set them with `lxc network forward create` or `lxc network forward set NETWORK ADDRESS KEY=VALUE`.",
            forward::KEYS,
        ),
        Section::new(
            "Load balancers",
            "Set them with `lxc network load-balancer create` or `lxc network load-balancer set NETWORK ADDRESS KEY=VALUE`.",
            load_balancer::KEYS,
        ),
        Section::new(
            "DNS zones",
            "Set them with `lxc network zone create` or `lxc network zone set ZONE KEY=VALUE`.",
            zone::KEYS,
        ),
    ]);
    sections
}

/// Returns the page.
fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for Section { heading, text, keys } in sections() {
        let _ = write!(page, "\n## {heading}\n\n");
        if !text.is_empty() {
            let _ = write!(page, "{text}\n\n");
        }
        page.push_str("| Key | Default | Meaning |\n| --- | --- | --- |\n");
        for key in keys {
            if key.usage != Usage::Unsupported && key.name != "user.*" {
                let _ = writeln!(page, "| `{}` | {} | {} |", key.name, default(key), meaning(key));
            }
        }
    }
    page
}

fn default(key: &Key) -> String {
    if key.default.is_empty() { "none".to_owned() } else { format!("`{}`", key.default) }
}

fn meaning(key: &Key) -> String {
    let mut meaning = key.description.to_owned();
    if let Type::OneOf(words) = key.kind {
        let words: Vec<_> = words.iter().map(|word| format!("`{word}`")).collect();
        let _ = write!(meaning, ": {}", words.join(", "));
    }
    if key.scope == Scope::Local {
        meaning.push_str(" (member-specific)");
    }
    if key.usage == Usage::Ignored {
        meaning.push_str(" (**no effect**)");
    }
    meaning
}

#[test]
fn configuration_reference_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../man/guide").join(PAGE);
    if is_update() {
        fs::write(&path, page()).expect("the page is written");
    }
    let kept = fs::read_to_string(&path).expect("the page exists");
    assert!(kept == page(), "{PAGE} is stale: run with UPDATE=1");
}
