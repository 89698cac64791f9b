//! Adds the keys `cloud-init.ssh-keys.*` to the data for cloud-init.
//!
//! cloud-init does not merge lists: `users` in the user data replaces `users` in the vendor data, which replaces the default
//! user of the image. The keys are therefore added to the vendor data, and to user data that lists users.

use serde_yaml::{Mapping, Value};
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::instance::SshKey;
use std::collections::HashMap;

const HEADER: &str = "#cloud-config";
const USERS: &str = "users";
const IMPORTS: &str = "ssh_import_id";

/// Returns the configuration of an instance as cloud-init has to see it.
pub fn with_ssh_keys(mut config: Map) -> Map {
    let named = config.iter().filter(|(key, _)| key.starts_with("cloud-init.ssh-keys."));
    let keys = Vec::from_iter(named.filter_map(|(_, value)| value.parse::<SshKey>().ok()));
    if keys.is_empty() {
        return config;
    }
    // Images name their default user after their distribution.
    let default_user = get(&config, "image.os").unwrap_or_default().to_lowercase();
    let mut is_added = false;
    for kind in ["vendor-data", "user-data"] {
        let new = format!("cloud-init.{kind}");
        let old = format!("user.{kind}");
        let key =
            if get(&config, &new).is_none() && get(&config, &old).is_some() { old } else { new };
        let text = get(&config, &key).unwrap_or(HEADER);
        let Some(mut document) = parse(text) else { continue };
        if is_added && !document.contains_key(USERS) && !document.contains_key(IMPORTS) {
            continue;
        }
        let inherits_users = is_added && !document.contains_key(USERS);
        let mut users = positions(&document);
        keys.iter().for_each(|key| add(&mut document, &mut users, key, &default_user));
        if inherits_users {
            document.shift_remove(USERS);
        }
        let text = rewrite(text, &document);
        config.insert(key, text);
        is_added = true;
    }
    config
}

/// Parses data in the format `#cloud-config`. Scripts and archives have no place for users.
fn parse(text: &str) -> Option<Mapping> {
    text.lines().next().filter(|line| line.trim() == HEADER)?;
    match shared_api::yaml::from_str::<Value>(text).ok()? {
        Value::Null => Some(Mapping::new()),
        // Users in a map are deprecated.
        Value::Mapping(document) if !document.get(USERS).is_some_and(Value::is_mapping) => {
            Some(document)
        }
        _ => None,
    }
}

/// Returns the position of each user in the list of a document. A search for each key would let a client with thousands
/// of both occupy the daemon for minutes.
fn positions(document: &Mapping) -> HashMap<String, usize> {
    let entries = document.get(USERS).and_then(Value::as_sequence).map_or(&[][..], Vec::as_slice);
    let position =
        |(index, entry): (usize, &Value)| Some((entry.get("name")?.as_str()?.to_owned(), index));
    // The first entry with a name wins.
    entries.iter().enumerate().rev().filter_map(position).collect()
}

fn add(
    document: &mut Mapping,
    users: &mut HashMap<String, usize>,
    SshKey { user, key }: &SshKey,
    default_user: &str,
) {
    let is_import = key.starts_with("gh:") || key.starts_with("lp:");
    let is_renamed = document.contains_key("user") || document.contains_key("system_info");
    if is_import && user == default_user && !is_renamed {
        // cloud-init ignores the imports in the entry of the default user.
        push(document, IMPORTS, key.as_str().into());
    }
    if !document.contains_key(USERS) {
        push(document, USERS, "default".into());
    }
    let own = users.get(user).and_then(|index| document.get_mut(USERS)?.get_mut(*index));
    let list = if is_import { IMPORTS } else { "ssh_authorized_keys" };
    if let Some(entry) = own.and_then(Value::as_mapping_mut) {
        // cloud-init also reads the name with hyphens, which would replace the other.
        let old = list.replace('_', "-");
        let list = if entry.contains_key(old.as_str()) { old.as_str() } else { list };
        return push(entry, list, key.as_str().into());
    }
    let mut entry = Mapping::from_iter([("name".into(), user.as_str().into())]);
    push(&mut entry, list, key.as_str().into());
    push(document, USERS, entry.into());
    users.insert(user.clone(), document[USERS].as_sequence().map_or(0, |all| all.len() - 1));
}

/// Adds an item to a list, which may be missing or written as a single value.
fn push(map: &mut Mapping, key: &str, item: Value) {
    let list = map.entry(key.into()).or_insert(Value::Null);
    let mut items = match std::mem::take(list) {
        Value::Null => Vec::new(),
        Value::Sequence(items) => items,
        single => vec![single],
    };
    items.push(item);
    *list = Value::Sequence(items);
}

/// Returns the text of a changed document. The other keys stay as they are written if possible, because cloud-init's
/// version of YAML reads values such as `0644` and `12:30` as numbers unless they are quoted.
fn rewrite(text: &str, document: &Mapping) -> String {
    let mut is_replaced = false;
    let kept = text.lines().filter(|line| {
        if !line.is_empty() && !line.starts_with([' ', '#']) && !line.starts_with("- ") {
            is_replaced =
                line.split_once(':').is_some_and(|(key, _)| [USERS, IMPORTS].contains(&key));
        }
        !is_replaced
    });
    let kept = Vec::from_iter(kept).join("\n");
    let mut changed = document.clone();
    changed.retain(|key, _| key.as_str().is_some_and(|key| [USERS, IMPORTS].contains(&key)));
    let write = |map: &Mapping| serde_yaml::to_string(map).unwrap_or_default();
    let spliced = format!("{kept}\n{}", write(&changed));
    match parse(&spliced).as_ref() == Some(document) {
        true => spliced,
        false => format!("{HEADER}\n{}", write(document)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: (&str, &str) = ("cloud-init.ssh-keys.a", "ann:ssh-ed25519 AAAA a: b");
    const ANN: &str = "- name: ann\n  ssh_authorized_keys:\n  - 'ssh-ed25519 AAAA a: b'\n";

    fn served(pairs: &[(&str, &str)]) -> Map {
        with_ssh_keys(pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect())
    }

    #[test]
    fn keys_are_vendor_data_beside_the_default_user() {
        let import = ("cloud-init.ssh-keys.b", "ubuntu:gh:octocat");
        let config =
            served(&[KEY, import, ("cloud-init.ssh-keys.c", "none"), ("image.os", "Ubuntu")]);
        let ubuntu =
            "- name: ubuntu\n  ssh_import_id:\n  - gh:octocat\nssh_import_id:\n- gh:octocat\n";
        let expected = format!("#cloud-config\nusers:\n- default\n{ANN}{ubuntu}");
        assert_eq!(config["cloud-init.vendor-data"], expected);
        assert!(!config.contains_key("cloud-init.user-data"));
        assert_eq!(served(&[("cloud-init.ssh-keys.c", "none")]).len(), 1);
    }

    #[test]
    fn user_data_with_users_gets_the_keys_and_keeps_its_other_text() {
        let rest = "write_files:\n- {path: /a, permissions: 0644} # octal\n";
        let own = format!("#cloud-config\nusers:\n  - name: ann\n    lock_passwd: no\n{rest}");
        let config = served(&[KEY, ("user.user-data", &own)]);
        let ann = ANN.replace("ann\n", "ann\n  lock_passwd: no\n");
        assert_eq!(config["user.user-data"], format!("#cloud-config\n{rest}users:\n{ann}"));
        let plain = "#cloud-config\npackages: [git]";
        assert_eq!(served(&[KEY, ("cloud-init.user-data", plain)])["cloud-init.user-data"], plain);
    }

    #[test]
    fn thousands_of_keys_reach_their_users() {
        let key = |n: u32| (format!("cloud-init.ssh-keys.{n}"), format!("u{}:k", n % 5000));
        let config = with_ssh_keys((0..10_000).map(key).collect());
        let entries = config["cloud-init.vendor-data"].matches("keys:\n  - k\n  - k\n");
        assert_eq!(entries.count(), 5000);
    }

    #[test]
    fn scripts_stay_and_documents_in_flow_style_are_rewritten() {
        let script = ("cloud-init.vendor-data", "#!/bin/sh\ntrue");
        let config = served(&[KEY, script, ("cloud-init.user-data", "#cloud-config\n{\"a\": 1}")]);
        assert_eq!(config[script.0], script.1);
        assert_eq!(
            config["cloud-init.user-data"],
            format!("#cloud-config\na: 1\nusers:\n- default\n{ANN}")
        );
    }
}
