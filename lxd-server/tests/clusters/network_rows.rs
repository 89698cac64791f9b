//! Networks that only exist in the database, because these tests must not change the networks of the machine.

use super::*;
use base::id::MemberId;
use lxd_member::db::new_id;
use lxd_member::db::tables::members;
use lxd_member::db::tables::objects::{NETWORKS, New, State};
use shared_api::config::Map;

/// Returns a cluster without background tasks, which would create its networks on this machine. Its northbound database
/// does not exist.
pub(super) fn without_tasks<const N: usize>() -> Outcome<[Member; N]> {
    let members = cluster()?;
    let socket = format!("unix:{}", members[0].path("northbound.sock").display());
    members[0].patch("/1.0", config("network.ovn.northbound_connection", &socket))?;
    members.iter().for_each(|member| member.block_on(member.ctx().tasks.abort()));
    Ok(members)
}

/// Stores a created network with this key.
pub(super) fn add(member: &Member, key: &str, kind: &str, keys: &str) -> i64 {
    add_in_state(member, key, kind, keys, State::Created)
}

pub(super) fn add_in_state(
    member: &Member,
    key: &str,
    kind: &str,
    keys: &str,
    state: State,
) -> i64 {
    let new = &New { id: new_id(), name: key, description: "", kind };
    let config = &map(keys);
    let written = member.ctx().db.write_idempotent(|tx| {
        NETWORKS.insert(tx, new)?;
        NETWORKS.set_config(tx, new.id, MemberId::NONE, config)?;
        for one in members::list(tx)? {
            NETWORKS.set_part(tx, new.id, one.id, state)?;
        }
        NETWORKS.set_state(tx, new.id, state)
    });
    member.block_on(written).unwrap();
    new.id
}

/// Parses `KEY=VALUE` words.
pub(super) fn map(words: &str) -> Map {
    let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns the part of a request that adds the interface `eth0` with these keys.
pub(super) fn nic(keys: &str) -> Value {
    json!({"devices": {"eth0": map(&format!("type=nic {keys}"))}})
}

/// Returns the IPv4 address that was chosen for `eth0`.
#[track_caller]
pub(super) fn address(client: &Client, instance: &str) -> String {
    client.key(instance, "volatile.eth0.ipv4.address").unwrap()
}

/// Returns some fields of each item of a list, such as `web 10.0.0.2`.
#[track_caller]
pub(super) fn rows(client: &Client, url: &str, fields: &[&str]) -> Vec<String> {
    let row = |item: &Value| {
        let texts = fields.iter().map(|field| item[field].as_str().unwrap());
        Vec::from_iter(texts.filter(|text| !text.is_empty())).join(" ")
    };
    client.get(url).unwrap().as_array().unwrap().iter().map(row).collect()
}
