//! Lifecycle events: a change publishes exactly one, and a rejected request none.

use futures::FutureExt;
use lxd_member::events::Filter;
use shared_api::events::Kind;

use super::client::IMAGE;
use super::*;

#[test]
fn objects_of_the_cluster_publish_their_changes() -> Outcome {
    let [one] = cluster()?;
    let webhook = json!({"type": "webhook", "config": {"url": format!("http://{}", loopback())}});
    one.post("/1.0/network-zones", json!({"name": "example.net"}))?;

    for (entity, collection, name, mut body) in [
        ("ingress", "ingresses", "public", json!({})),
        ("network-zone", "network-zones", "example.org", json!({})),
        ("network-zone-record", "network-zones/example.net/records", "www", json!({})),
        ("notification-target", "notification-targets", "ops", webhook),
        ("protection-policy", "protection/policies", "plain", json!({})),
        ("storage-pool", "storage-pools", "third", json!({"driver": "dir"})),
    ] {
        body["name"] = name.into();
        let objects = Objects { member: &one, project: "default", entity, collection };
        objects.create(name, &body)?;
        objects.update("PUT", name, &body)?;
        objects.delete(name)?;
    }
    Ok(())
}

#[test]
fn objects_of_a_project_publish_their_changes_there() -> Outcome {
    let [one] = cluster()?;
    one.create_project("p", json!({"features.networks": "true"}))?;
    let alias = one.get(&format!("/1.0/images/aliases/{IMAGE}"))?;
    let spread = json!({"config": {"policy": "spread", "rigor": "strict"}});

    for (entity, collection, mut body) in [
        ("image-alias", "images/aliases", alias.clone()),
        ("network-acl", "network-acls", json!({})),
        ("placement-group", "placement-groups", spread),
        ("profile", "profiles", json!({})),
    ] {
        body["name"] = "old".into();
        let objects = Objects { member: &one, project: "p", entity, collection };
        objects.create("old", &body)?;
        objects.update("PUT", "old", &body)?;
        objects.rename("old", "new")?;
        objects.delete("new")?;
    }

    let images = Objects { member: &one, project: "p", entity: "image", collection: "images" };
    images.update("PATCH", alias["target"].as_str().unwrap(), &json!({}))
}

#[test]
fn routes_publish_their_changes_in_their_project() -> Outcome {
    let [one] = cluster()?;
    one.post("/1.0/ingresses", json!({"name": "public"}))?;
    one.create_project("p", json!({}))?.init("web", json!({}))?;

    let body = json!({"name": "a.org", "backends": [{"instance": "web", "port": 80}]});
    let collection = "ingresses/public/routes";
    let routes = Objects { member: &one, project: "p", entity: "ingress-route", collection };
    routes.create("a.org", &body)?;
    routes.update("PUT", "a.org", &body)?;
    routes.delete("a.org")
}

#[test]
fn objects_of_a_network_publish_their_changes_in_its_project() -> Outcome {
    let one = network_traffic::site()?;
    for (entity, collection, name) in [
        ("network-forward", "networks/lan/forwards", "203.0.113.1"),
        ("network-load-balancer", "networks/lan/load-balancers", "203.0.113.2"),
        ("network-peer", "networks/lan/peers", "other"),
    ] {
        let body = json!({"listen_address": name, "name": name, "target_network": "wan"});
        let objects = Objects { member: &one, project: "p", entity, collection };
        objects.create(name, &body)?;
        objects.update("PUT", name, &body)?;
        objects.update("PATCH", name, &body)?;
        objects.delete(name)?;
    }
    Ok(())
}

#[test]
fn renamed_networks_publish_their_names_instead_of_their_keys() -> Outcome {
    let [one] = network_rows::without_tasks()?;
    one.create_project("p", json!({"features.networks": "true"}))?;
    network_rows::add(&one, "p/old", "ovn", "network=UPLINK ipv4.address=10.0.0.1/24");

    let networks =
        Objects { member: &one, project: "p", entity: "network", collection: "networks" };
    networks.rename("old", "new")
}

#[test]
fn warnings_publish_their_status() -> Outcome {
    let [one] = cluster()?;
    std::fs::write(one.ctx().dir.join("database/patch.local.sql"), "SELECT 1;").unwrap();
    one.block_on(one.ctx().tasks.run_once("warnings")).unwrap();
    one.block_on(one.ctx().tasks.abort());
    let all = one.get("/1.0/warnings?recursion=1")?;
    let uuid = all[0]["uuid"].as_str().unwrap();

    let warnings =
        Objects { member: &one, project: "default", entity: "warning", collection: "warnings" };
    for (status, verb) in [("acknowledged", "acknowledged"), ("new", "reset")] {
        warnings.expect(verb, uuid, |client| {
            client.put(&warnings.path(uuid), json!({"status": status}))
        })?;
    }
    warnings.delete(uuid)?;

    let kind = all[0]["type"].as_str().unwrap();
    let entries = history::entries(&one, uuid);
    assert_eq!(entries.iter().filter(|entry| entry.contains(kind)).count(), 3, "{entries:?}");
    Ok(())
}

#[test]
fn members_publish_tokens_maintenance_and_renames() -> Outcome {
    let [one] = cluster()?;
    let collection = "cluster/members";
    let tokens = Objects { member: &one, project: "default", entity: "cluster-token", collection };
    tokens.create("node2", &json!({"server_name": "node2"}))?;

    let members = Objects { entity: "cluster-member", ..tokens };
    members.expect("restore-requested", "node1", |client| {
        client.post(&members.path("node1/state"), json!({"action": "restore"}))
    })?;
    members.rename("node1", "first")
}

/// The objects of one kind, with requests that check their events.
struct Objects<'a> {
    member: &'a Member,
    project: &'a str,
    /// The start of the actions.
    entity: &'a str,
    /// The path below `/1.0`.
    collection: &'a str,
}

impl Objects<'_> {
    fn create(&self, name: &str, body: &Value) -> Outcome {
        let url = format!("/1.0/{}", self.collection);
        self.expect("created", name, |client| client.post(&url, body.clone())).map(drop)
    }

    fn update(&self, method: &str, name: &str, body: &Value) -> Outcome {
        let url = self.path(name);
        self.expect("updated", name, |client| client.call(method, &url, body.clone())).map(drop)
    }

    fn rename(&self, old: &str, new: &str) -> Outcome {
        let body = json!({"name": new, "server_name": new});
        let context = self.expect("renamed", new, |client| client.post(&self.path(old), body))?;
        assert_eq!(context, json!({"old_name": old}));
        Ok(())
    }

    fn delete(&self, name: &str) -> Outcome {
        let requests = |client: &Client| {
            let failure = client.delete(&self.path("missing")).unwrap_err();
            assert_eq!(failure.status, 404, "{failure:?}");
            client.delete(&self.path(name))
        };
        self.expect("deleted", name, requests).map(drop)
    }

    /// Checks the only event that the requests publish, and returns its context.
    fn expect(
        &self,
        verb: &str,
        name: &str,
        requests: impl FnOnce(&Client) -> Outcome<Value>,
    ) -> Outcome<Value> {
        let filter = Filter { kinds: vec![Kind::Lifecycle], project: None };
        let mut events = self.member.ctx().events.subscribe(filter);
        requests(&self.member.project(self.project))?;

        let action = format!("{}-{verb}", self.entity);
        let source = match self.project {
            "default" => self.path(name),
            project => format!("{}?project={project}", self.path(name)),
        };
        let published = Vec::from_iter(std::iter::from_fn(|| events.next().now_or_never()?));
        let [event] = &published[..] else { panic!("{action}: {published:?}") };

        assert_eq!(event.metadata["action"], action);
        assert_eq!(event.metadata["source"], source);
        assert_eq!(event.metadata["requestor"]["protocol"], "unix", "{action}");
        assert_eq!(event.project, self.project, "{action}");
        Ok(event.metadata["context"].clone())
    }

    fn path(&self, name: &str) -> String {
        format!("/1.0/{}/{name}", self.collection)
    }
}
