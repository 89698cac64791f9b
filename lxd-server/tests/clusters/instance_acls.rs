//! The ACLs that the console creates for one instance.

use super::network_rows::{add, without_tasks};
use super::*;

const WEB: &str = "/1.0/instances/web";

#[test]
fn the_rules_of_an_instance_follow_its_address_also_after_a_rename() -> Outcome {
    let [one] = without_tasks()?;
    add(&one, "br0", "bridge", "ipv4.address=10.9.0.1/24");
    let nic = |address: &str| json!({"devices": {"eth0": {"type": "nic", "network": "br0", "ipv4.address": address}}});
    let mut request = nic("10.9.0.5");
    (request["name"], request["source"]) = (json!("web"), json!({"type": "none"}));
    one.post("/1.0/instances", request)?;

    let rule = |source: &str, destination: &str| json!([{"action": "reject", "state": "enabled", "source": source, "destination": destination}]);
    for name in ["instance-web", "other"] {
        let acl = json!({
            "name": name, "description": "Rules for the instance web",
            "ingress": rule("10.9.0.5", "10.9.0.5,10.9.0.50"), "egress": rule("10.9.0.5", ""),
        });
        one.post("/1.0/network-acls", acl)?;
    }
    let addresses = |name: &str| -> Outcome<Value> {
        let mut task = lxd_resources::networks::instance_acls::Follower::new(one.ctx());
        one.block_on(lxd_member::tasks::Task::run(&mut task, one.ctx())).unwrap();

        let acl = one.get(&format!("/1.0/network-acls/{name}"))?;
        let ingress = &acl["ingress"][0];
        Ok(json!([ingress["source"], ingress["destination"], acl["egress"][0]["source"]]))
    };
    let original = json!(["10.9.0.5", "10.9.0.5,10.9.0.50", "10.9.0.5"]);
    assert_eq!(addresses("instance-web")?, original);

    one.post(WEB, json!({"name": "shop"}))?;
    one.patch("/1.0/instances/shop", nic("10.9.0.6"))?;
    assert_eq!(addresses("instance-web")?, json!(["10.9.0.5", "10.9.0.6,10.9.0.50", "10.9.0.6"]));
    assert_eq!(addresses("other")?, original);
    Ok(())
}
