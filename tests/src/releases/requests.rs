//! The requests of the releases, which must succeed at every member during an upgrade. They use the objects of
//! [`super::objects`], and leave them unchanged.

use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::json;

use super::lxc;
use crate::{
    api::{Api, block_on},
    flavour::Flavour,
    host::Host,
};

/// Requests that only need a quorum.
const SHARED: &str = r#"
    info
    config show
    config set user.round=1
    config unset user.round
    query /1.0?target=node2
    query /1.0/operations?recursion=1
    cluster list
    cluster show node2
    cluster set node1 user.round=1
    cluster unset node1 user.round
    cluster add round --group gpu
    cluster list-tokens
    cluster revoke-token round
    cluster group create round
    cluster group rename round renamed
    cluster group list
    cluster group delete renamed
    config trust add --name round
    config trust list
    config trust revoke-token round
    project create round
    project set round user.a=1
    project rename round renamed
    project list
    project delete renamed
    profile create round
    profile set round limits.cpu=2
    query -X POST /1.0/profiles/round -d {"name":"renamed"}
    profile list
    profile delete renamed
"#;

/// Requests for all hosts. NUMBER is that of the round.
const CREATE: &str = r#"
    storage create roundNUMBER dir --target MEMBER
    storage create roundNUMBER dir
    query -X PATCH /1.0/storage-pools/roundNUMBER -d {"description":"changed"}
    storage list
    network create roundNUMBER --target MEMBER
    network create roundNUMBER ipv4.address=10.160.NUMBER.1/24 ipv6.address=none
    query -X PATCH /1.0/networks/roundNUMBER -d {"config":{"dns.domain":"changed"}}
    network list
"#;

const DELETE: &str = "
    storage delete roundNUMBER
    network delete roundNUMBER
";

/// Requests about instances and volumes on all members.
const INSTANCES: &str = "
    list
    info running-MEMBER
    exec running-MEMBER -- true
    snapshot running-MEMBER round
    delete running-MEMBER/round
    init tiny round --target node3
    delete round
    image list
    storage volume list local
    network list-leases lxdbr0
    warning list
    cluster history
    cluster upgrade status
";

/// The number in the names of a pool and a network.
#[derive(Debug)]
pub struct Round(String);

/// Sends the requests that only need a quorum, and creates a pool and a network on the members that respond.
pub fn begin_round(host: &Host, client: Flavour) -> Result<Round> {
    static ROUNDS: AtomicU8 = AtomicU8::new(0);
    let number = ROUNDS.fetch_add(1, Ordering::Relaxed).to_string();
    lxc(host, client, SHARED)?;
    Api::of(host).text("/1.0/metrics")?;
    lxc(host, client, &CREATE.replace("NUMBER", &number))?;
    Ok(Round(number))
}

/// Deletes the pool and the network of [`begin_round`], which needs all members.
pub fn end_round(host: &Host, client: Flavour, round: Round) -> Result<()> {
    lxc(host, client, &DELETE.replace("NUMBER", &round.0)).map(drop)
}

/// Uses the instances of all members.
pub fn use_instances(host: &Host, client: Flavour) -> Result<()> {
    lxc(host, client, INSTANCES).map(drop)
}

/// Checks that a request takes effect once if it is repeated with its `Idempotency-Key` at every member.
pub fn repeat_everywhere(hosts: &[Host], key: &str) -> Result<()> {
    let body = json!({"name": key});
    let headers = [("Idempotency-Key", key)];
    for host in hosts {
        let api = Api::of(host);
        let reply = block_on(api.send_with(Method::POST, "/1.0/profiles", Some(&body), &headers))?;
        reply.metadata().with_context(|| format!("repeat a request at {}", host.name))?;
    }
    Ok(())
}

/// Moves a running instance and a volume through all members, and copies the instance to the next one each time.
pub fn move_around(first: &Host, client: Flavour) -> Result<()> {
    for (from, to) in [("node1", "node2"), ("node2", "node3"), ("node3", "node1")] {
        let lines = format!(
            "copy mover copied --stateless --target {to}
            copy mover copied --stateless --refresh
            delete copied
            storage volume move local/moved local/moved --target {from} --destination-target {to}
            storage volume show local moved/first --target {to}
            move mover --stateless --target {to}
            config show mover/first
            exec mover -- cat /etc/marker"
        );
        let marker = lxc(first, client, &lines).with_context(|| format!("from {from} to {to}"))?;
        ensure!(marker == "kept\n", "the instance on {to} contains {marker:?}");
    }
    Ok(())
}
