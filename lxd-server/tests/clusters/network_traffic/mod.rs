//! ACLs, forwards, load balancers and peers. The networks are pending rows, so neither the host nor OVN receives them.

mod acls;
mod listeners;
mod peers;

use base::id::MemberId;
use shared_api::config::Map;

use super::*;
use lxd_member::db::tables::objects::{NETWORKS, New, Object};
use lxd_member::db::{Tx, new_id};
use lxd_member::error::Result;

const ACLS: &str = "/1.0/network-acls";

/// Returns a member with an uplink, the bridge `br0`, the OVN networks `blue` and `green`, and the projects `p` and `q`, each
/// with its own OVN network `lan`. Its northbound database is missing.
pub(super) fn site() -> Outcome<Member> {
    let [one] = cluster()?;
    let socket = format!("unix:{}", one.ctx().dir.join("missing.sock").display());
    one.patch("/1.0", config("network.ovn.northbound_connection", &socket))?;
    for name in ["p", "q"] {
        one.create_project(name, json!({"features.networks": "true"}))?;
    }
    let routes = "ipv4.routes=203.0.113.0/30 ipv6.routes=2001:db8:1::/64";
    add_network(&one, "UPLINK", "physical", &format!("ipv4.gateway=198.51.100.1/24 {routes}"));
    add_network(&one, "br0", "bridge", "ipv4.address=10.9.0.1/24");
    for (number, key) in ["blue", "green", "p/lan", "q/lan"].into_iter().enumerate() {
        let keys = format!("network=UPLINK ipv4.address=10.{number}.0.1/24 ipv4.nat=true");
        add_network(&one, key, "ovn", &keys);
    }
    Ok(one)
}

fn add_network(member: &Member, key: &str, kind: &str, keys: &str) {
    let id = new_id();
    write(member, |tx| {
        NETWORKS.insert(tx, &New { id, name: key, description: "", kind })?;
        NETWORKS.set_config(tx, id, MemberId::NONE, &map(keys))
    });
}

/// Returns the error of a check for a network with further keys, or an empty text.
fn problem(
    member: &Member,
    key: &str,
    keys: &str,
    check: fn(&mut Tx<'_>, &Object) -> Result<()>,
) -> String {
    let read = member.ctx().db.read(|tx| {
        let mut network = NETWORKS.by_name(tx, key)?.unwrap();
        network.config.extend(map(keys));
        check(tx, &network)
    });
    member.block_on(read).err().map(|error| error.message).unwrap_or_default()
}

fn write(member: &Member, work: impl Fn(&mut Tx<'_>) -> Result<()> + Send + Sync) {
    member.block_on(member.ctx().db.write_idempotent(work)).unwrap();
}

fn map(words: &str) -> Map {
    let pairs = words.split(' ').map(|word| word.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns an ACL with one ingress rule.
fn acl(name: &str, source: &str) -> Value {
    json!({"name": name, "ingress": [{"action": "allow", "state": "enabled", "source": source}]})
}

/// Checks the status and the end of the error of a request.
#[track_caller]
fn fails(outcome: Outcome<Value>, status: u64, text: &str) {
    let failure = outcome.unwrap_err();
    assert!(failure.status == status && failure.text.ends_with(text), "{failure:?}");
}
