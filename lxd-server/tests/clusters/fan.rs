//! The addresses of a Fan, which differ between the members.

use super::network_rows::*;
use super::replicas::{holders, replicated, status};
use super::*;
use lxd_member::db::tables::network_forwards::{self, StoredForward};
use lxd_member::db::tables::objects::{NETWORKS, State};
use lxd_member::db::tables::{instances, members};
use shared_api::config::Map;
use shared_api::config::fan::UNDERLAY_ADDRESS;
use shared_api::networks::NetworkForward;

const FAILOVER: &str = "/1.0/protection/failover";

/// Stores the Fan `fan0`, in which `nodeN` has the range 240.N.0.0/24. It stays pending, so no member creates it.
fn add_fan(member: &Member) {
    let keys = "bridge.mode=fan fan.underlay_subnet=192.0.2.0/24 dns.zone.forward=example.net";
    let id = add_in_state(member, "fan0", "bridge", keys, State::Pending);
    let written = member.ctx().db.write_idempotent(|tx| {
        for one in members::list(tx)? {
            let address = one.name.replace("node", "192.0.2.");
            NETWORKS.set_key(tx, id, one.id, UNDERLAY_ADDRESS, Some(address))?;
        }
        Ok(())
    });
    member.block_on(written).unwrap();
}

/// Gives the instance `filler` all addresses of `nodeN`.
fn fill(member: &Member, n: u8) {
    let key = |last| (format!("volatile.n{n}x{last}.ipv4.address"), format!("240.{n}.0.{last}"));
    let keys: &Map = &(2..=254).map(key).collect();
    let written = member.ctx().db.write_idempotent(|tx| {
        let filler = instances::by_name(tx, "default", "filler")?.unwrap();
        instances::add_keys(tx, filler.id, keys)
    });
    member.block_on(written).unwrap();
}

#[test]
fn leases_and_zones_have_the_gateway_of_each_member() -> Outcome {
    let [one, _two] = cluster()?;
    add_fan(&one);
    let leases =
        rows(&one, "/1.0/networks/fan0/leases", &["hostname", "address", "type", "location"]);
    assert_eq!(leases, ["fan0.gw 240.1.0.1 gateway node1", "fan0.gw 240.2.0.1 gateway node2"]);
    let zone = json!({"name": "example.net", "config": {"peers.a.address": "127.0.0.1"}});
    one.post("/1.0/network-zones", zone)?;
    let read = lxd_resources::networks::zones::readable_by(
        one.ctx(),
        "example.net",
        [127, 0, 0, 1].into(),
    );
    let entries = one.block_on(read).unwrap().entries;
    let entries =
        Vec::from_iter(entries.iter().map(|entry| format!("{} {}", entry.name, entry.value)));
    assert_eq!(entries, ["fan0.gw 240.1.0.1", "fan0.gw 240.2.0.1"]);
    Ok(())
}

#[test]
fn a_failover_avoids_a_full_range_or_reports_it() -> Outcome {
    let [mut one, two, _three] = cluster()?;
    add_fan(&one);
    two.on("node2").init("filler", json!({}))?;
    let mut request = replicated(2, "manual");
    request["devices"] = nic("nictype=bridged parent=fan0")["devices"].take();
    one.on("node1").init("web", request)?;
    assert!(address(&one, "web").starts_with("240.1.0."));
    wait_until_eq(|| holders(&one, "web"), ["node2", "node3"]);
    super::replicas::replicate(&one);
    fill(&one, 2);
    assert_eq!(rows(&two, &format!("{FAILOVER}?member=node1"), &["name", "target"]), ["web node3"]);

    fill(&one, 3);
    one.power_off();
    wait_until_eq(|| two.post(FAILOVER, json!({"instance": "web"})).map(drop), Ok(()));
    assert_eq!(address(&two, "web"), "");
    let problem = "The network of device \"eth0\" has no free IPv4 address on this member";
    assert_eq!(status(&two, "web")["last_failover"]["problem"], problem);
    let messages = || rows(&two, "/1.0/warnings?recursion=1", &["last_message"]);
    wait_until_eq(|| messages().iter().any(|message| message.ends_with(problem)), true);
    Ok(())
}

#[test]
fn the_target_of_a_forward_in_a_fan_does_not_survive_its_host() -> Outcome {
    let [one, _two, _three] = cluster()?;
    add_fan(&one);
    let mut request = replicated(1, "manual");
    request["devices"] = nic("nictype=bridged parent=fan0")["devices"].take();
    one.on("node1").init("web", request)?;
    let survives = || status(&one, "web")["assessment"]["survives"]["loss_of_host"].take();
    wait_until_eq(survives, "yes");

    let config = Map::from([("target_address".to_owned(), address(&one, "web"))]);
    let listen_address = "192.0.2.50".to_owned();
    let forward = NetworkForward { listen_address, config, ..NetworkForward::default() };
    let written = one.ctx().db.write_idempotent(|tx| {
        let network = NETWORKS.list(tx)?[0].id;
        network_forwards::save(
            tx,
            &StoredForward { id: 1, network, node: None, forward: forward.clone() },
        )
    });
    one.block_on(written).unwrap();

    assert_eq!(survives(), "no");
    assert!(status(&one, "web")["forward_problems"].to_string().contains("change in a failover"));
    Ok(())
}

#[test]
fn a_forward_on_several_members_of_a_plain_bridge_is_not_checked() -> Outcome {
    let [one, two, _three] = cluster()?;
    let network = add_in_state(&one, "br0", "bridge", "ipv4.address=10.9.8.1/24", State::Pending);
    let mut request = replicated(1, "manual");
    request["devices"] = nic("nictype=bridged parent=br0")["devices"].take();
    one.on("node1").init("web", request)?;
    let survives = || status(&one, "web")["assessment"]["survives"]["loss_of_host"].take();
    wait_until_eq(survives, "yes");

    let config = Map::from([("target_address".to_owned(), address(&one, "web"))]);
    let listen_address = "192.0.2.50".to_owned();
    let forward = NetworkForward { listen_address, config, ..NetworkForward::default() };
    for (id, member, expected) in [(1, &one, "no"), (2, &two, "not-checked")] {
        let node = Some(member.ctx().node.id());
        let stored = StoredForward { id, network, node, forward: forward.clone() };
        let written = one.ctx().db.write_idempotent(|tx| network_forwards::save(tx, &stored));
        one.block_on(written).unwrap();

        assert_eq!(survives(), expected);
    }
    Ok(())
}
