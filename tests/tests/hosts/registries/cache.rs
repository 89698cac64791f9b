//! The requests that stored images save, and their updates.

use std::thread;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::{
    api::Api,
    cluster::Cluster,
    flavour::Flavour,
    host::Host,
    program,
    proxy::Proxy,
    rack::Rack,
    registry::{Application, Layer, Registry},
};

use super::{copy, fails, finish, init};

use crate::commands::refused;

#[test]
fn members_that_launch_at_once_pull_once() -> Result<()> {
    let rack = Rack::new("registry-once", Flavour::Ours, 3)?;
    let _cluster = Cluster::form(&rack)?;
    let registry = Registry::start(&rack)?;
    let source = registry.source("busybox");

    thread::scope(|scope| {
        let launches = [0, 1, 2, 0, 1].into_iter().enumerate().map(|(number, index)| {
            let host = &rack.hosts[index];
            let source = &source;
            scope.spawn(move || init(host, &format!("web{number}"), source))
        });
        Vec::from_iter(launches).into_iter().try_for_each(|launch| launch.join().unwrap().map(drop))
    })?;

    assert_eq!(registry.requests("HEAD /v2/busybox/manifests/latest"), 5);
    assert_eq!(registry.requests("GET /v2/busybox/manifests/"), 1);
    assert_eq!(registry.requests("GET /v2/busybox/blobs/"), 2);
    rack.finish()
}

#[test]
fn a_tag_is_followed_and_only_an_outage_uses_its_last_image() -> Result<()> {
    let rack = Rack::new("registry-cache", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let mut registry = Registry::start(&rack)?;
    let host = &rack.hosts[0];
    let source = registry.source("app");

    // The tag returns to its first image, which is not the newest one.
    let first = registry.push("app", &version(1))?;
    for (name, number) in [("a", 1), ("b", 2), ("c", 1)] {
        let digest = registry.push("app", &version(number))?;
        assert_eq!(init(host, name, &source)?["warnings"], Value::Null);
        assert_eq!(digest_of(host, name)?, digest);
    }
    assert_eq!(registry.requests("GET /v2/app/manifests/"), 2);

    registry.untag("app", "latest")?;
    fails(init(host, "d", &source), "does not have the image")?;

    registry.stop()?;
    let warning = init(host, "d", &source)?["warnings"].to_string();
    ensure!(warning.contains("s ago. The registry is unavailable"), "{warning}");
    assert_eq!(digest_of(host, "d")?, first);

    assert_eq!(
        init(host, "e", &registry.source(&format!("app@{first}")))?["warnings"],
        Value::Null
    );
    fails(init(host, "f", &registry.source("app:other")), "The registry is unavailable")?;
    rack.finish()
}

#[test]
fn a_silent_registry_does_not_block_a_launch() -> Result<()> {
    let rack = Rack::new("registry-silence", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let registry = Registry::start(&rack)?;
    let host = &rack.hosts[0];
    registry.push("app", &version(1))?;
    copy(host, "default", &registry.source("app"))?;

    let rules = "add table ip silence; add chain ip silence in { type filter hook input priority 0; }; \
        add rule ip silence in tcp dport 5000 drop";
    rack.switch().enter(|| program::stdout(program::command("nft").arg(rules), ""))?;
    let warning = init(host, "web", &registry.source("app"))?["warnings"].to_string();
    ensure!(warning.contains("no answer within 5 seconds"), "{warning}");
    rack.finish()
}

#[test]
fn copies_are_refreshed_and_updated_and_instances_rebuilt() -> Result<()> {
    let rack = Rack::new("registry-updates", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let mut registry = Registry::start(&rack)?;
    let host = &rack.hosts[0];
    let api = Api::of(host);
    let stored = || host.lxc(&["image", "get-property", "web", "oci.digest"]);

    // Another tag brings the image first.
    registry.push("app:old", &version(1))?;
    registry.push("app", &version(1))?;
    init(host, "web", &registry.source("app:old"))?;
    let request = json!({"source": registry.source("app"), "auto_update": true, "aliases": [{"name": "web"}]});
    finish(&api, "/1.0/images", &request)?;
    ensure!(host.lxc(&["image", "refresh", "web"])?.contains("already up to date"));

    let second = registry.push("app", &version(2))?;
    host.lxc(&["image", "refresh", "web"])?;
    assert_eq!(stored()?.trim(), second);

    let third = registry.push("app", &version(3))?;
    api.post("/internal/test/images?time=2026-01-01T00:00:00Z", &json!({}))?;
    assert_eq!(stored()?.trim(), third);
    assert_eq!(host.lxc(&["image", "list", "--format=csv"])?.lines().count(), 1);

    finish(&api, "/1.0/instances/web/rebuild", &json!({"source": registry.source("app")}))?;
    assert_eq!(digest_of(host, "web")?, third);

    registry.stop()?;
    fails(host.lxc(&["image", "refresh", "web"]), "The registry is unavailable")?;
    rack.finish()
}

#[test]
fn the_update_of_a_cached_image_leaves_a_pinned_copy_unchanged() -> Result<()> {
    let rack = Rack::new("registry-pinned", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let registry = Registry::start(&rack)?;
    let host = &rack.hosts[0];
    let api = Api::of(host);

    registry.push("app", &version(1))?;
    init(host, "web", &registry.source("app"))?;
    let pinned = format!("app@{}", registry.push("app", &version(2))?);
    let fingerprint = copy(host, "default", &registry.source(&pinned))?;

    api.post("/internal/test/images?time=2026-01-01T00:00:00Z", &json!({}))?;
    assert_eq!(api.get("/1.0/images")?, json!([format!("/1.0/images/{fingerprint}")]));
    let image = api.get(&format!("/1.0/images/{fingerprint}"))?;
    assert_eq!([&image["cached"], &image["auto_update"]], [false, false]);
    assert_eq!(image["update_source"]["alias"], pinned);
    rack.finish()
}

#[test]
fn pulls_use_the_proxy_of_the_cluster() -> Result<()> {
    let rack = Rack::new("registry-proxy", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let registry = Registry::start(&rack)?;
    let proxy = Proxy::start(rack.switch())?;
    let host = &rack.hosts[0];

    // The proxy records a request without TLS, and rejects it.
    host.lxc(&["config", "set", "core.proxy_http", &Proxy::url()])?;
    refused(init(host, "web", &registry.source("busybox")), "Failed to pull")?;
    ensure!(
        proxy.take_targets().contains(&format!("{}/v2/busybox/manifests/latest", registry.url()))
    );
    assert_eq!(registry.requests("/v2/"), 0);
    rack.finish()
}

fn version(number: u32) -> Application {
    Application::empty(json!({})).with(&Layer::new().file("version", number.to_string()))
}

fn digest_of(host: &Host, instance: &str) -> Result<String> {
    Ok(host.lxc(&["config", "get", instance, "image.oci.digest"])?.trim().to_owned())
}
