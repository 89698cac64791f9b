//! The ports that release 0.5 has connected to the loopback of an instance.

use super::*;
use lxd_member::db::new_id;
use lxd_member::db::tables::instances;
use lxd_workloads::instances::LoopbackPorts;

const WEB: &str = "/1.0/instances/web";
/// A name that the console has given to a port.
const PORT: &str = "tcp-8080";
const PUBLISHED: &str = "tcp:0.0.0.0:80";

fn port(number: u16) -> Value {
    json!({"type": "proxy", "listen": format!("tcp:0.0.0.0:{number}"), "connect": "tcp:127.0.0.1:80"})
}

/// Returns a member with the stopped instance `web`, which has a NIC.
fn with_instance() -> Outcome<Member> {
    let [one] = cluster()?;
    one.init("web", json!({"devices": {"eth0": {"type": "nic", "nictype": "p2p"}}}))?;
    Ok(one)
}

/// Gives `web` the port without a request. No earlier run of the conversion is left that could find it.
fn store_port(one: &Member) {
    one.block_on(one.ctx().tasks.run_once(LoopbackPorts::NAME)).unwrap();

    let device_id = new_id();
    let written = one.ctx().db.write_idempotent(|tx| {
        let mut row = instances::by_name(tx, "default", "web")?.unwrap();
        row.devices.insert(PORT.to_owned(), serde_json::from_value(port(8080)).unwrap());
        instances::set_devices(tx, device_id, &row)
    });
    one.block_on(written).unwrap();
}

fn published() -> Value {
    json!({"type": "proxy", "listen": "tcp:0.0.0.0:8080", "connect": PUBLISHED, "publish": "true"})
}

/// Returns the port of an instance or a snapshot in the database.
fn stored(one: &Member, name: &str) -> Value {
    one.get(&format!("/1.0/instances/{name}")).unwrap()["devices"][PORT].take()
}

/// Returns the target of the port in the running container.
fn applied(one: &Member) -> Option<String> {
    one.containers.instance("web")?.devices.get(PORT)?.get("connect").cloned()
}

#[test]
fn an_opened_database_is_converted_while_its_instances_keep_running() -> Outcome {
    let mut one = with_instance()?;
    one.act("web", "start")?;
    store_port(&one);
    one.containers.take_calls();

    one.restart();
    wait_until_eq(|| stored(&one, "web"), published());
    wait_until_eq(|| applied(&one), Some(PUBLISHED.to_owned()));
    assert_eq!(one.containers.take_calls(), Vec::<String>::new());
    Ok(())
}

#[test]
fn an_instance_starts_with_converted_ports() -> Outcome {
    let one = with_instance()?;
    store_port(&one);

    one.act("web", "start")?;
    assert_eq!(applied(&one).as_deref(), Some(PUBLISHED));
    Ok(())
}

#[test]
fn imports_copies_and_restored_snapshots_are_converted() -> Outcome {
    let one = with_instance()?;
    store_port(&one);
    one.snapshot(WEB, "first")?;
    let file = one.export(WEB, "backup")?;

    one.import("/1.0/instances", "imported", &file)?;
    one.copy("web/first", "copy", json!({}))?;
    assert_eq!(stored(&one, "web"), port(8080));
    one.put(WEB, json!({"restore": "first"}))?;

    for name in ["imported", "copy", "web"] {
        assert_eq!(stored(&one, name), published(), "{name}");
    }
    Ok(())
}

#[test]
fn a_change_only_converts_generated_ports_that_can_lead_to_a_nic() -> Outcome {
    let one = with_instance()?;
    one.act("web", "start")?;
    one.init("offline", json!({}))?;

    one.patch(WEB, json!({"devices": {PORT: port(8080), "own": port(8081)}}))?;
    assert_eq!(stored(&one, "web"), published());
    assert_eq!(applied(&one).as_deref(), Some(PUBLISHED));
    assert_eq!(one.get(WEB)?["devices"]["own"], port(8081));

    // A published port would prevent the start of an instance without a NIC.
    one.patch("/1.0/instances/offline", json!({"devices": {PORT: port(8080)}}))?;
    assert_eq!(stored(&one, "offline"), port(8080));
    Ok(())
}
