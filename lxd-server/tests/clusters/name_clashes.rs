//! The warnings about instances of different projects with the same name on one bridge.

use super::network_rows::add;
use super::*;

/// Returns the warnings of an operation that has succeeded.
fn warnings(outcome: Outcome<Value>) -> Outcome<Vec<String>> {
    Ok(serde_json::from_value(outcome?["metadata"]["warnings"].take()).unwrap_or_default())
}

fn create(client: &Client, name: &str, network: &str) -> Outcome<Vec<String>> {
    let devices = json!({"eth0": {"type": "nic", "network": network}});
    let request = json!({"name": name, "source": {"type": "none"}, "devices": devices});
    warnings(client.post("/1.0/instances", request))
}

fn clash(name: &str) -> [String; 1] {
    [format!(
        "On network \"br0\", the name \"{name}\" resolves to the instance of project \"default\"; \
         use \"{name}.shop.lxd\" for that of project \"shop\""
    )]
}

#[test]
fn a_client_learns_that_a_short_name_resolves_to_another_project() -> Outcome {
    let [one] = cluster()?;
    let shop = one.create_project("shop", json!({}))?;
    let blog = one.create_project("blog", json!({}))?;

    // A task would create the networks on this machine.
    one.block_on(one.ctx().tasks.abort());
    add(&one, "br0", "bridge", "ipv4.address=10.9.0.1/24");
    add(&one, "silent", "bridge", "ipv4.address=10.8.0.1/24 dns.mode=none");
    for name in ["db", "cache", "mail", "apart"] {
        assert!(create(&one, name, "br0")?.is_empty());
    }

    assert_eq!(create(&one.tenant("shop")?, "db", "br0")?, clash("db"));
    assert!(create(&shop, "old", "br0")?.is_empty());
    assert_eq!(
        warnings(shop.post("/1.0/instances/old", json!({"name": "cache"})))?,
        clash("cache")
    );
    create(&blog, "mail", "br0")?;
    let to_shop = json!({"migration": true, "project": "shop"});
    assert_eq!(warnings(blog.post("/1.0/instances/mail", to_shop))?, clash("mail"));

    // The instance of `default` can be the newer one. Its operator does not learn about other projects.
    for name in ["web", "secret"] {
        create(&shop, name, "br0")?;
    }
    assert_eq!(create(&one, "web", "br0")?, clash("web"));
    assert!(create(&one.tenant("default")?, "secret", "br0")?.is_empty());

    create(&one, "unnamed", "silent")?;
    for name in ["apart", "unnamed"] {
        assert!(create(&shop, name, "silent")?.is_empty(), "{name}");
    }
    Ok(())
}
