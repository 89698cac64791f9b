//! The forwards and load balancers of OVN networks.

use super::*;

const FORWARDS: &str = "/1.0/networks/blue/forwards";
const BALANCERS: &str = "/1.0/networks/blue/load-balancers";

fn at(address: &str) -> Value {
    json!({"listen_address": address})
}

#[test]
fn ovn_forwards_belong_to_no_member() -> Outcome {
    let one = site()?;
    let tenant = one.tenant("p")?;
    let url = "/1.0/networks/lan/forwards/203.0.113.1";
    tenant.on("node1").post("/1.0/networks/lan/forwards", at("203.0.113.1"))?;
    assert_eq!(tenant.get("/1.0/networks/lan/forwards")?, json!([format!("{url}?project=p")]));
    tenant.patch(url, config("target_address", "10.2.0.5"))?;
    let shown = tenant.on("node1").get(url)?;
    assert_eq!([&shown["location"], &shown["config"]["target_address"]], ["", "10.2.0.5"]);
    fails(tenant.patch(url, config("target_address", "10.0.0.5")), 400, "the network subnet");
    fails(one.project("q").delete(url), 404, "Network forward not found");
    tenant.delete(url)?;
    fails(tenant.get(url), 404, "Network forward not found");
    Ok(())
}

#[test]
fn listen_addresses_come_from_the_uplink_and_have_one_user() -> Outcome {
    let one = site()?;
    one.post(FORWARDS, at("203.0.113.1"))?;
    one.post(BALANCERS, at("203.0.113.2"))?;
    one.post("/1.0/networks/br0/forwards", at("203.0.113.3"))?;
    fails(one.post(FORWARDS, at("203.0.113.1")), 409, "already exists");
    fails(one.post(BALANCERS, at("203.0.113.2")), 409, "already exists");
    for (url, address, text) in [
        (FORWARDS, "192.0.2.1", "in its routes"),
        (BALANCERS, "198.51.100.1", "in its routes"),
        (FORWARDS, "203.0.113.2", "overlaps"),
        (FORWARDS, "203.0.113.3", "overlaps"),
        (BALANCERS, "203.0.113.1", "overlaps"),
        ("/1.0/networks/green/forwards", "203.0.113.1", "overlaps"),
        ("/1.0/networks/br0/forwards", "203.0.113.1", "overlaps"),
        ("/1.0/networks/br0/forwards", "0.0.0.0", "Only OVN networks can allocate"),
        ("/1.0/networks/br0/load-balancers", "::", "Only OVN networks can allocate"),
    ] {
        rejected(one.post(url, at(address)), text);
    }
    assert_eq!(one.get(FORWARDS)?, json!([format!("{FORWARDS}/203.0.113.1")]));
    assert_eq!(one.get(BALANCERS)?, json!([format!("{BALANCERS}/203.0.113.2")]));
    Ok(())
}

#[test]
fn routers_cannot_take_the_address_of_a_member() -> Outcome {
    let one = site()?;
    add_network(&one, "wide", "physical", "ipv4.gateway=192.0.2.1/24 ipv4.routes=127.0.0.0/8");
    add_network(&one, "red", "ovn", "network=wide");
    let url = one.get("/1.0/cluster/members/node1")?["url"].take();
    let (address, _) = url.as_str().unwrap()["https://".len()..].split_once(':').unwrap();
    fails(one.post("/1.0/networks/red/forwards", at(address)), 400, "to reach a member");
    Ok(())
}

#[test]
fn unspecified_addresses_are_allocated_from_the_routes() -> Outcome {
    let one = site()?;
    one.post(BALANCERS, at("203.0.113.2"))?;
    for address in ["0.0.0.0", "0.0.0.0", "::"] {
        one.post(FORWARDS, at(address))?;
    }
    let all = one.get(&format!("{FORWARDS}?recursion=1"))?;
    let addresses = [0, 1, 2].map(|index| &all[index]["listen_address"]);
    assert_eq!(addresses, ["2001:db8:1::1", "203.0.113.1", "203.0.113.3"]);
    fails(one.post(BALANCERS, at("0.0.0.0")), 400, "no free address in \"ipv4.routes\"");
    Ok(())
}

#[test]
fn ovn_rejects_health_checks_and_huge_ranges() -> Outcome {
    let one = site()?;
    let balancer = format!("{BALANCERS}/203.0.113.1");
    let forward = format!("{FORWARDS}/203.0.113.2");
    one.post(BALANCERS, at("203.0.113.1"))?;
    one.post(FORWARDS, at("203.0.113.2"))?;
    for (key, value) in [("healthcheck", "true"), ("healthcheck.interval", "5")] {
        let text = format!("Option \"{key}\" is not supported in OVN networks");
        fails(one.patch(&balancer, config(key, value)), 400, &text);
    }
    let ports = |list| json!({"ports": [{"protocol": "udp", "listen_port": list, "target_address": "10.0.0.5"}]});
    one.put(&forward, ports("1-10000"))?;
    fails(one.put(&forward, ports("1-10001")), 400, "10000 for all ports of an address");
    let names = Vec::from_iter((0..=500).map(|number| format!("b{number}")));
    let backends = names.iter().map(|name| json!({"name": name, "target_address": "10.0.0.5"}));
    let port = json!({"protocol": "tcp", "listen_port": "80", "target_backend": names});
    let request = json!({"backends": Vec::from_iter(backends), "ports": [port]});
    rejected(one.put(&balancer, request), "at most 500 targets for each port");
    Ok(())
}
