//! Sends awkward text through every key and name that reaches liblxc, nft, dnsmasq or a path. A text that the API accepts
//! must arrive as text. Earlier releases may have stored any other one, so it must not become syntax either.

use std::path::Path;

use base::id::InstanceId;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use shared_api::config::{self, Devices, Map, usable};
use shared_api::instances::InstanceKind;
use shared_api::name::{InstanceName, NetworkName, PoolName, ProjectName, VolumeName};

use super::instance::{self, Instance, metadata};
use super::network::{self, Network, Traffic};
use super::path::is_entry;
use super::storage::volumes::Volume;

/// Values that some keys accept.
const VALID: [&str; 17] = [
    "",
    "1",
    "80",
    "true",
    "tcp",
    "allow",
    "enabled",
    "eth1",
    "nofile",
    "a.b",
    "1h",
    "8Mbit",
    "10.0.0.5",
    "fd42::5",
    "10.0.0.1/24",
    "00:16:3e:00:00:01",
    "tcp:10.0.0.5:80",
];
/// Pieces that have a meaning in some syntax.
const SYNTAX: [&str; 20] = [
    "\n", "\r", "\0", "\t", " ", "\"", "'", "\\", "#", ";", "{", "}", "$", "*", "=", "@", "\u{1b}",
    "\u{85}", "\u{2028}", "/../ ",
];
/// The text that follows a piece of syntax.
const MARK: &str = "marker";

/// Returns each valid value alone and with some pieces of syntax, all pieces with a word, and mixtures. The selection is
/// the same for the same key.
fn texts(key: &str) -> Vec<String> {
    let mut random = StdRng::seed_from_u64(key.bytes().map(u64::from).sum());
    let mut texts = Vec::from_iter(VALID.into_iter().chain([".", "..", "../a"]).map(str::to_owned));
    texts.extend(SYNTAX.map(|syntax| format!("a{syntax}{MARK}")));
    for valid in VALID {
        let [inner, outer] = [(); 2].map(|()| *SYNTAX.choose(&mut random).unwrap());
        texts.extend(["\n", inner].map(|syntax| format!("{valid}{syntax}{MARK}")));
        texts.push(format!("{outer}{valid}{outer}"));
    }
    let pieces = [&VALID[..], &SYNTAX, &[",", "-"]].concat();
    for _ in 0..20 {
        let count = random.random_range(2..6);
        texts.push(pieces.choose_multiple(&mut random, count).copied().collect());
    }
    texts
}

/// Returns the keys of the tables whose names begin with `object`, each with the rest of the table's name. Keys below
/// `raw.` are syntax by definition.
fn keys(object: &str) -> Vec<(String, &'static str)> {
    let mut keys = Vec::new();
    for table in config::tables() {
        let Some(kind) = table.object.strip_prefix(object) else { continue };
        let names = table.keys.iter().map(|key| key.name).filter(|name| !name.starts_with("raw."));
        keys.extend(names.map(|name| (kind.to_owned(), name)));
    }
    assert!(keys.len() > 10, "{object}");
    keys
}

/// Returns a key with each text as its value, and with each text in the place of its `*`.
fn pairs(key: &str, usual: &str) -> Vec<(String, String)> {
    let texts = texts(key);
    let values = texts.iter().map(|text| (key.replace('*', usual), text.clone()));
    let names = texts.iter().filter(|_| key.contains('*'));
    values.chain(names.map(|text| (key.replace('*', text), "1".to_owned()))).collect()
}

/// Checks the output for nft and dnsmasq, or the reason why there is no output.
#[track_caller]
fn check(case: impl std::fmt::Debug, is_accepted: bool, written: Result<String, String>) {
    match written {
        Ok(text) => {
            // Items of lists lose the spaces around them.
            let text = text.replace(&format!("{{ {MARK} }}"), "");
            let has_syntax = SYNTAX.iter().any(|syntax| text.contains(&format!("{syntax}{MARK}")));
            let has_command = text.contains(|char: char| char.is_control() && char != '\n');
            assert!(!has_syntax && !has_command, "{case:?} became syntax: {text}");
        }
        Err(reason) => assert!(!is_accepted, "{case:?} is accepted but unusable: {reason}"),
    }
}

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Returns an instance whose interface has rules.
fn filtered(config: Map) -> Instance {
    let nic = json!({
        "type": "nic", "nictype": "bridged", "parent": "br0", "security.mac_filtering": "true",
    });
    let hwaddr = ("volatile.eth0.hwaddr".to_owned(), "00:16:3e:00:00:02".to_owned());
    Instance {
        id: InstanceId::new(1),
        name: "web".to_owned(),
        architecture: "x86_64",
        kind: InstanceKind::Container,
        ephemeral: false,
        denies_subvolumes: false,
        volume: "/".into(),
        config: [hwaddr].into_iter().chain(config).collect(),
        devices: parse(json!({"eth0": nic})),
    }
}

fn rules(instance: &Instance) -> Result<String, String> {
    instance.leases().map_err(|error| error.to_string())?;
    let rules = instance.rules().map_err(|error| error.to_string())?;
    rules.text(instance.id).map_err(|error| error.to_string())
}

/// Reads a configuration like liblxc.
fn read_like_liblxc(text: &str) -> Vec<(String, String)> {
    let setting = |line: &str| {
        let (key, value) = line.split_once('=').expect("a line is a setting");
        let value = value.trim_ascii();
        let inner = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
        (key.trim_ascii().to_owned(), inner('"').or(inner('\'')).unwrap_or(value).to_owned())
    };
    text.split(['\n', '\r', '\0']).filter(|line| !line.is_empty()).map(setting).collect()
}

#[test]
fn keys_of_instances_stay_text() {
    let mut arrived = 0;
    for (_, pattern) in keys("instance") {
        let usual = if pattern.starts_with("limits.") { "nofile" } else { "eth0" };
        for (key, value) in pairs(pattern, usual) {
            let config = Map::from([(key.clone(), value.clone())]);
            let is_accepted =
                config::instance::validate(&config).and(usable::check_keys(&config)).is_ok();
            let rest = key.strip_prefix(pattern.trim_end_matches('*')).unwrap_or_default();
            let expected = match pattern {
                "environment.*" => Some(("lxc.environment".to_owned(), format!("{rest}={value}"))),
                _ if value.is_empty() => None,
                "limits.kernel.*" => Some((format!("lxc.prlimit.{rest}"), value)),
                "linux.sysctl.*" => Some((format!("lxc.sysctl.{rest}"), value)),
                _ => None,
            };
            match instance::settings(&config) {
                Ok(settings) => {
                    let text: String = settings.iter().map(containers::Setting::line).collect();
                    assert_eq!(read_like_liblxc(&text), Vec::from_iter(expected), "{config:?}");
                    arrived += settings.len();
                }
                Err(error) => assert!(!is_accepted, "{config:?} is accepted but unusable: {error}"),
            }
            if pattern.starts_with("volatile.") {
                check(&config, is_accepted, rules(&filtered(config.clone())));
            }
        }
    }
    assert!(arrived > 100, "{arrived}");
}

#[test]
fn keys_and_names_of_devices_stay_text() {
    let mut accepted = 0;
    let mut attach = |devices: Devices| {
        let checked = config::device::validate(&devices).and(usable::check_devices(&devices));
        accepted += usize::from(checked.is_ok());
        let instance = Instance { devices, ..filtered(Map::new()) };
        check(&instance.devices, checked.is_ok(), rules(&instance));
    };
    let bridged = filtered(Map::new()).devices["eth0"].clone();
    for (kind, key) in keys("device ") {
        let listen = "tcp:192.0.2.1:80";
        let connect = "tcp:10.0.0.5:80";
        let device: Map = match kind.as_str() {
            "bridged" => bridged.clone(),
            "p2p" | "routed" => {
                parse(json!({"type": "nic", "nictype": kind, "limits.max": "1Mbit"}))
            }
            "macvlan" | "physical" => {
                parse(json!({"type": "nic", "nictype": kind, "parent": "eth9"}))
            }
            "proxy" => {
                parse(json!({"type": kind, "nat": "true", "listen": listen, "connect": connect}))
            }
            _ => parse(json!({"type": kind, "source": "/dev/null", "path": "/a"})),
        };
        for text in texts(key) {
            let changed = device.clone().into_iter().chain([(key.to_owned(), text)]);
            attach(Devices::from([("eth0".to_owned(), changed.collect())]));
        }
    }
    for name in texts("") {
        attach(Devices::from([(name, bridged.clone())]));
    }
    assert!(accepted > 200, "{accepted}");
}

fn subnets() -> Map {
    parse(json!({
        "ipv4.address": "10.0.0.1/24", "ipv6.address": "fd42::1/64", "ipv6.dhcp.stateful": "true",
        "security.acls": "a",
    }))
}

fn written(config: Map, traffic: Traffic) -> Result<String, String> {
    let name = "br0".parse().unwrap();
    let root = "/lxd".into();
    let network = Network { name, config, root, tunnel: None, traffic };
    network::all_text(&network).map_err(|error| error.to_string())
}

#[test]
fn keys_of_networks_stay_text() {
    for (_, pattern) in keys("network bridge") {
        for pair in pairs(pattern, "a") {
            let config: Map = subnets().into_iter().chain([pair.clone()]).collect();
            let is_accepted = config::network::validate("br0", "bridge", &config).is_ok();
            check(pair, is_accepted, written(config, Traffic::default()));
        }
    }
}

#[test]
fn acls_forwards_and_load_balancers_stay_text() {
    let listen = "192.0.2.1".parse().unwrap();
    let target = "10.0.0.5";
    let objects = json!({
        "acl": {"ingress": [
            {"action": "allow", "state": "logged", "protocol": "tcp", "source": target,
                "destination": target, "source_port": "1", "destination_port": "2"},
            {"action": "drop", "state": "enabled", "protocol": "icmp4", "icmp_type": "8", "icmp_code": "0"},
        ]},
        "forward": {"listen_address": listen, "config": {"target_address": target}, "ports": [
            {"protocol": "tcp", "listen_port": "1", "target_port": "2", "target_address": target},
        ]},
        "balancer": {"listen_address": listen,
            "backends": [{"name": "a", "target_address": target, "target_port": "2"}],
            "ports": [{"protocol": "tcp", "listen_port": "1", "target_backend": ["a"]}]},
    });
    let mut accepted = 0;
    for (field, text) in fields(&objects)
        .iter()
        .flat_map(|field| texts(field).into_iter().map(move |text| (field, text)))
    {
        let mut changed = objects.clone();
        *changed.pointer_mut(field).unwrap() = json!(text);
        let [mut acl, forward, balancer] =
            ["acl", "forward", "balancer"].map(|key| changed[key].take());
        let mut normalized = parse(acl.clone());
        let is_accepted = !field.ends_with("listen_address")
            && config::acl::validate(&mut normalized, &|_| false).is_ok()
            && config::forward::validate(listen, &parse(forward.clone()), &subnets()).is_ok()
            && config::load_balancer::validate(listen, &parse(balancer.clone()), &subnets())
                .is_ok();
        if is_accepted {
            (acl, accepted) = (json!(normalized), accepted + 1);
        }
        let acls = vec![parse(acl)];
        let forwards = vec![parse(forward)];
        let load_balancers = vec![parse(balancer)];
        let traffic = Traffic { acls, forwards, load_balancers, ..Traffic::default() };
        check((field, text), is_accepted, written(subnets(), traffic));
    }
    assert!(accepted > 20, "{accepted}");
}

/// Returns the JSON pointers of all texts in a value.
fn fields(value: &Value) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(map) => map.iter().map(|(key, child)| (key.clone(), child)).collect(),
        Value::Array(list) => {
            list.iter().enumerate().map(|(at, child)| (at.to_string(), child)).collect()
        }
        _ => return vec![String::new()],
    };
    let below = |(key, child)| fields(child).into_iter().map(move |rest| format!("/{key}{rest}"));
    children.into_iter().flat_map(below).collect()
}

#[test]
fn names_stay_in_their_directories() {
    let pool = Path::new("/pool");
    for text in texts("") {
        let is_accepted = text.parse::<InstanceName>().is_ok()
            || text.parse::<NetworkName>().is_ok()
            || text.parse::<PoolName>().is_ok()
            || text.parse::<ProjectName>().is_ok()
            || text.parse::<VolumeName>().is_ok()
            || metadata::is_template_name(&text)
            || config::snapshot_names::check(&text).is_ok();
        assert!(!is_accepted || is_entry(&text), "{text:?}");
        for volume in [Volume::Instance(text.clone()), Volume::custom(&text, &text)] {
            for path in [volume.path(pool), volume.snapshots_path(pool)] {
                let parts = Vec::from_iter(path.to_str().unwrap().split('/'));
                assert!(matches!(parts[..], ["", "pool", _, name] if is_entry(name)), "{path:?}");
            }
        }
    }
}
