//! Peerings.

use super::*;
use lxd_resources::networks::peers::check_subnets;

const BLUE: &str = "/1.0/networks/blue/peers";
const GREEN: &str = "/1.0/networks/green/peers";
const LAN: &str = "/1.0/networks/lan/peers";

/// Returns a peer whose target is `[PROJECT/]NETWORK`.
fn peer(name: &str, target: &str) -> Value {
    let (project, network) = target.split_once('/').unwrap_or(("", target));
    json!({"name": name, "target_project": project, "target_network": network})
}

#[test]
fn peerings_are_pending_unless_they_are_mutual() -> Outcome {
    let one = site()?;
    let p = one.tenant("p")?;
    let q = one.tenant("q")?;
    let url = format!("{LAN}/other");
    p.post(LAN, peer("other", "q/lan"))?;
    assert_eq!(p.get(LAN)?, json!([format!("{url}?project=p")]));
    assert_eq!(p.get(&url)?["status"], "Pending");
    assert_eq!(q.get(LAN)?, json!([]));

    q.post(LAN, peer("other", "p/lan"))?;
    p.patch(&url, json!({"description": "Text", "config": {"user.a": "1"}}))?;
    let expected = json!({
        "description": "Text", "config": {"user.a": "1"}, "name": "other", "target_project": "q",
        "target_network": "lan", "status": "Created", "used_by": [],
    });
    assert_eq!(p.get(&url)?, expected);
    assert_eq!(
        one.project("p").get("/1.0/networks/lan")?["used_by"],
        json!(["/1.0/networks/lan?project=q"])
    );
    rejected(one.project("p").delete("/1.0/networks/lan"), "in use");

    q.delete(&url)?;
    assert_eq!(p.get(&url)?["status"], "Pending");
    Ok(())
}

#[test]
fn peers_reveal_nothing_about_their_targets() -> Outcome {
    let one = site()?;
    add_network(&one, "q/same", "ovn", "ipv4.address=10.2.0.1/24");
    let tenant = one.tenant("p")?;
    let targets = ["q/lan", "q/same", "q/nope", "nope/lan", "default/br0"];
    for (number, target) in targets.into_iter().enumerate() {
        tenant.post(LAN, peer(&format!("n{number}"), target))?;
        assert_eq!(tenant.get(&format!("{LAN}/n{number}"))?["status"], "Pending");
    }
    Ok(())
}

#[test]
fn invalid_peers_are_rejected() -> Outcome {
    let one = site()?;
    one.post(BLUE, peer("first", "green"))?;
    for (request, status, text) in [
        (peer("", "red"), 400, "Name is required"),
        (peer("a b", "red"), 400, "alphanumeric and hyphen characters"),
        (peer("internal", "red"), 400, "reserved network subjects: [internal external]"),
        (peer("a", ""), 400, "Target network is required"),
        (peer("a", "default/p/lan"), 400, "Network interface contains invalid characters"),
        (peer("a", "a b/lan"), 400, "Project names may not contain spaces"),
        (peer("a", "default/blue"), 400, "A network cannot be its own peer"),
        (peer("first", "red"), 409, "A peer for that name already exists"),
        (peer("a", "default/green"), 409, "A peer for that target network already exists"),
    ] {
        fails(one.post(BLUE, request), status, text);
    }
    fails(one.put(&format!("{BLUE}/first"), config("a", "b")), 400, "Invalid option \"a\"");
    fails(one.delete(&format!("{GREEN}/first")), 404, "Network peer not found");
    fails(one.get("/1.0/networks/br0/peers"), 400, "\"bridge\" does not support peering");
    fails(one.get("/1.0/networks/nope/peers"), 404, "Network not found");
    assert_eq!(one.get(BLUE)?, json!([format!("{BLUE}/first")]));
    Ok(())
}

#[test]
fn routers_have_one_route_to_each_subnet() -> Outcome {
    let one = site()?;
    one.post(BLUE, peer("green", "green"))?;
    one.post(GREEN, peer("blue", "blue"))?;
    add_network(&one, "wide", "ovn", "ipv4.address=10.0.0.1/16");
    let wide = "/1.0/networks/wide/peers";
    one.post(BLUE, peer("wide", "wide"))?;
    fails(one.post(wide, peer("blue", "blue")), 400, "the subnets of the two networks overlap");
    one.post(GREEN, peer("wide", "wide"))?;
    fails(one.post(wide, peer("green", "green")), 400, "overlaps with that of this network");
    assert_eq!(one.get(wide)?, json!([]));

    one.post(GREEN, peer("lan", "p/lan"))?;
    one.project("p").post(LAN, peer("green", "default/green"))?;
    let changed = |subnet| problem(&one, "blue", &format!("ipv4.address={subnet}"), check_subnets);
    assert_eq!(changed("10.3.0.1/24"), "");
    assert!(changed("10.1.0.129/25").ends_with("the subnets of the two networks overlap"));
    assert!(changed("10.2.0.1/24").ends_with("overlaps with that of this network"));
    Ok(())
}

#[test]
fn selected_peers_are_in_use() -> Outcome {
    let one = site()?;
    let url = format!("{BLUE}/green");
    one.post(BLUE, peer("green", "green"))?;
    one.post(ACLS, acl("web", "@blue/green"))?;
    one.project("p").post(ACLS, acl("other", "@blue/green"))?;
    assert_eq!(one.get(&url)?["used_by"], json!(["/1.0/network-acls/web"]));
    fails(one.delete(&url), 400, "Cannot delete a Peer that is in use");
    one.delete("/1.0/network-acls/web")?;
    one.delete(&url).map(drop)
}
